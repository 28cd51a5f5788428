/** Releases before 0.8.0: their replicas are refused, but their data and their clients still work. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { FORMAT } from "../../../src/config/agreed.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { requiredInCi } from "../../harness/abilities.ts";
import { ClusterClient } from "../../harness/cluster_client.ts";
import {
  Installation,
  LAST_REFUSED,
  OLDER_RELEASE,
  RELEASE_0_4,
  whyNoRelease,
} from "../../harness/last_release.ts";
import { type CommandResult, LocalCluster, runQuartet, withLogs } from "../../harness/processes.ts";

const KEYSPACES = {
  items: { keys: "text", partitioner: "consistent-hash", replication: 3 },
  ledger: { keys: "text", mode: "strong" },
};

const TWO_WAYS = /before 0\.8\.0.*0\.12\.0 first.* or .*stop all replicas/;

/** Defines a test with a cluster that is not started yet, and whose program is the release. */
async function releaseTest(
  release: typeof OLDER_RELEASE,
  name: string,
  body: (cluster: LocalCluster, installation: Installation) => Promise<void>,
): Promise<void> {
  Deno.test(requiredInCi(await whyNoRelease(release), name), async () => {
    await using installation = await Installation.make(release);
    const { launcher } = installation;
    await using cluster = await LocalCluster.create({ replicas: 3, keyspaces: KEYSPACES, launcher });
    await withLogs(cluster, () => body(cluster, installation));
  });
}

/** Runs lines with the command line of the release, since the present one refuses its replicas. */
async function runOld(
  cluster: LocalCluster,
  installation: Installation,
  ...lines: string[]
): Promise<string> {
  let output = "";
  for (const line of lines) {
    const { code, stdout, stderr } = await installation.client(cluster.config, line.split(" "));
    assertEquals(code, 0, `${line}: ${stderr}`);
    output += stdout;
  }
  return output;
}

function checkR1(cluster: LocalCluster): Promise<CommandResult> {
  const replica = ["--config", cluster.config, "--id", "r1", "--data", cluster.dataDirectory("r1")];
  return runQuartet(["replica", "--check", ...replica]);
}

/** Waits until the log of r1 gives this reason for refusing r2, and checks that r1 has no peer. */
async function assertR1Refuses(cluster: LocalCluster, reason: RegExp): Promise<void> {
  await eventually(
    async () =>
      (await cluster.log("r1")).split("\n").some((line) => line.includes("r2 runs") && reason.test(line)),
    { withinMs: 20_000, what: "r1 says why it refuses r2" },
  );
  using client = new ClusterClient(cluster, 10_000);
  assertEquals((await client.status("r1")).peers.map(({ alive }) => alive), [false, false]);
}

const WAIT_UP = "wait up --timeout 60s";

await releaseTest(
  LAST_REFUSED,
  "Replicas of 0.7.0 are refused before the stop, before the start and after it, and may all stop once",
  async (cluster, installation) => {
    const old = (...lines: string[]) => runOld(cluster, installation, ...lines);
    await Promise.all(cluster.ids.map((id) => cluster.start(id)));
    await old(WAIT_UP, "setting hints_per_second 100", "put old kept ALL", "--keyspace ledger put old paid");
    assertMatch((await cluster.expectExit("wait safe-to-stop r2", 8)).stderr, TWO_WAYS);
    await cluster.stop("r1");
    assertMatch((await cluster.expectExit("wait safe-to-stop r2", 8)).stderr, TWO_WAYS);
    const checked = await checkR1(cluster);
    assertEquals(checked.code, 64, checked.stdout);
    assertMatch(checked.stdout, TWO_WAYS);
    const joiner = ["--config", cluster.config, "--id", "r4", "--data", join(cluster.directory, "r4")];
    assertMatch((await runQuartet(["replica", ...joiner])).stderr, TWO_WAYS);

    await installation.install("present");
    await cluster.start("r1");
    await assertR1Refuses(cluster, TWO_WAYS);
    assertMatch((await cluster.expectExit("wait safe-to-stop r2", 8)).stderr, TWO_WAYS);
    await old("--coordinator r2 put missed meanwhile TWO");

    // The refused replica leaves a directory that the old release can use.
    await cluster.stop("r1");
    await installation.install("last");
    await cluster.start("r1");
    assertEquals(await old(WAIT_UP, "--coordinator r1 get old ONE", "get missed ALL"), "kept\nmeanwhile\n");

    for (const id of cluster.ids) await cluster.stop(id);
    await installation.install("present");
    await cluster.startAll();
    await cluster.expectExit("upgrade finish");
    assertEquals((await cluster.expectExit("get old ALL")).stdout, "kept\n");
    assertEquals((await cluster.expectExit("--keyspace ledger get old")).stdout, "paid\n");
    await installation.assertClientWorks(cluster.config);

    // A last old replica among new ones needs only its own restart.
    await cluster.stop("r3");
    await installation.install("last");
    await cluster.start("r3");
    assertMatch((await cluster.expectExit("wait safe-to-stop r2", 8)).stderr, TWO_WAYS);
    await cluster.expectExit("wait safe-to-stop r3");
    await cluster.stop("r3");
    await installation.install("present");
    await cluster.startAll();
    assertEquals(cluster.deaths, []);
  },
);

await releaseTest(
  OLDER_RELEASE,
  "Replicas of 0.1.0 are refused and must all stop once, and its client keeps working",
  async (cluster, installation) => {
    await Promise.all(cluster.ids.map((id) => cluster.start(id)));
    await runOld(cluster, installation, WAIT_UP, "put old kept");
    assertStringIncludes((await cluster.expectExit("wait safe-to-stop r1", 8)).stderr, "must stop once");
    await cluster.stop("r1");
    const early = await checkR1(cluster);
    assertEquals(early.code, 64, early.stdout);
    assertMatch(early.stdout, /warn +data +the directory was last used by quartet 0\.1\.0.*must stop once/);
    assertMatch(early.stdout, /FAIL +peer +r2 .*all replicas must stop once/);
    await installation.install("present");
    await cluster.start("r1");
    await assertR1Refuses(cluster, /all replicas must stop once/);
    for (const id of cluster.ids) await cluster.stop(id);
    assertEquals((await checkR1(cluster)).stdout.match(/0\.1\.0/), null);
    await cluster.startAll();
    const finished = await cluster.client("upgrade", "finish");
    assertEquals(finished.stdout, `the cluster gets format ${FORMAT}\n`);
    assertStringIncludes(finished.stderr, "makes the upgrade final");
    assertEquals((await cluster.client("get", "old")).stdout, "kept\n");
    await installation.assertClientWorks(cluster.config);
  },
);

for (const release of [RELEASE_0_4, LAST_REFUSED]) {
  await releaseTest(
    release,
    `The library of ${release.version} works with replicas of the present code`,
    async (cluster, installation) => {
      await installation.install("present");
      await cluster.startAll();
      const { connect } = await installation.library();
      await using client = await connect({ config: cluster.config, timeout_ms: 30_000 });
      for (const name of Object.keys(KEYSPACES)) {
        const kv = client.keyspace(name);
        await Promise.all([
          kv.put("a/1", "one"),
          kv.put("a/2", "two", { ttl: "1h" }),
          kv.put("a/3", "three"),
        ]);
        await kv.delete("a/3");
        assertEquals(await Promise.all(["a/1", "a/2", "a/3"].map((key) => kv.get(key))), [
          "one",
          "two",
          undefined,
        ]);
        assertEquals(await Array.fromAsync(kv.keys("a/")), ["a/1", "a/2"]);
        const watch = kv.watch({ key: "a/1", after: "0" });
        assertEquals((await watch.next()).value?.value, "one");
        await kv.put("a/1", "again");
        assertEquals((await watch.next()).value?.value, "again");
        await watch.return();
      }
      const ledger = client.keyspace("ledger");
      const { succeeded } = await ledger.transaction({ then: [{ op: "put", key: "n", value: "1" }] });
      assertEquals([succeeded, await ledger.increment("n")], [true, 2]);
      const lock = await ledger.lock("job");
      assertEquals(await ledger.tryLock("job"), undefined);
      await lock.release();
      await installation.assertClientWorks(cluster.config);
    },
  );
}
