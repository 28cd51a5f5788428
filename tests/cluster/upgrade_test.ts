/** Upgrades a cluster of the last release to the present code while clients use it. @module */
import { assertEquals, assertMatch, assertRejects, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { QUARTET_VERSION } from "../../src/base/quartet_version.ts";
import { StartError } from "../../src/cli/local/replica_process.ts";
import { FORMAT } from "../../src/config/agreed.ts";
import { requiredInCi } from "../harness/abilities.ts";
import { ClusterClient } from "../harness/cluster_client.ts";
import { removeReplicas } from "../harness/cluster_toml.ts";
import { Installation, LAST_RELEASE, whyNoLastRelease } from "../harness/last_release.ts";
import { LocalCluster, runCommand, withLogs } from "../harness/processes.ts";
import { untilMoreWritten, WorkloadProcess } from "../harness/workload_process.ts";

const KEYSPACES = {
  items: { keys: "text", partitioner: "consistent-hash", replication: 3 },
  ledger: { keys: "text", mode: "strong" },
};
const MODELS = { items: "quorum", ledger: "linearizable" };

/** r1 also goes back once, as after an upgrade that the operator regrets. */
const STEPS = [["r1", "present"], ["r1", "last"], ["r1", "present"], ["r2", "present"], [
  "r3",
  "present",
]] as const;

Deno.test(
  requiredInCi(
    await whyNoLastRelease(),
    "A cluster of the last release is upgraded replica by replica, grows, and loses nothing",
  ),
  async () => {
    await using installation = await Installation.make();
    await using cluster = await LocalCluster.create({
      replicas: 4,
      keyspaces: KEYSPACES,
      launcher: installation.launcher,
    });
    await withLogs(cluster, async () => {
      await removeReplicas(cluster.config, "r4");
      await Promise.all(["r1", "r2", "r3"].map((id) => cluster.start(id)));
      await cluster.waitUp();
      using client = new ClusterClient(cluster, 10_000);
      await using running = new AsyncDisposableStack();
      const workloads = Object.entries(MODELS).map(([keyspace, model]) => {
        const history = join(cluster.directory, `${keyspace}.ndjson`);
        const flags = ["--keyspace", keyspace, "--rate", "100", "--clients", "4"];
        return {
          model,
          history,
          process: running.use(new WorkloadProcess(cluster.config, history, ...flags)),
        };
      });
      const work = (): Promise<unknown> =>
        Promise.all(workloads.map(({ history }) => untilMoreWritten(history, 30)));
      await work();
      for (const [id, code] of STEPS) {
        if (id === "r3") {
          const early = await cluster.client("upgrade", "finish");
          assertEquals(early.code, 5, early.stderr);
          assertStringIncludes(early.stderr, "nothing has changed: r3 still ran an earlier release");
        }
        await installation.install(code);
        assertEquals(await cluster.stop(id), "ended with exit code 0");
        await work();
        await cluster.start(id);
        // Only replicas that accept each other are up, and have a vote in the strong keyspace.
        await cluster.waitUp();
        assertEquals(
          (await client.status(id)).version,
          code === "last" ? LAST_RELEASE.version : QUARTET_VERSION,
        );
        await work();
      }
      const finished = await cluster.client("upgrade", "finish");
      assertEquals(
        [finished.code, finished.stdout],
        [0, `the cluster gets format ${FORMAT}\n`],
        finished.stderr,
      );
      const { host, port } = cluster.places[3]!;
      const [added] = await Promise.all([
        cluster.client("--timeout", "60s", "member", "add", "r4", `${host}:${port}`, "--yes"),
        cluster.start("r4"),
      ]);
      assertEquals(added.code, 0, added.stderr);
      await work();
      for (const { model, process } of workloads) await process.assertJudged(model);
      const [deno, ...args] = installation.last;
      const old = await runCommand(
        deno,
        [...args, "client", "--config", cluster.config],
        "put k v\nget k\nstatus\n",
      );
      assertMatch(old.stdout, /^v\n[^]*r3/, `the client of the last release fails: ${old.stderr}`);
      assertEquals(cluster.deaths, []);
      await cluster.stop("r1");
      await installation.install("last");
      await assertRejects(() => cluster.start("r1"), StartError, "newer version of quartet");
    });
  },
);
