/** Upgrades a cluster that this release refuses to start as it is, with only the edits that `--check` names. @module */
import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { requiredInCi } from "../../harness/abilities.ts";
import { Installation, LAST_RELEASE, whyNoRelease } from "../../harness/last_release.ts";
import { pickPort } from "../../harness/ports.ts";
import { LocalCluster, runCommand, runQuartetProcess, withLogs } from "../../harness/processes.ts";
import { untilMoreWritten, WorkloadProcess } from "../../harness/workload_process.ts";
import { removeReplicas } from "../../harness/cluster_file.ts";

const MODELS = { items: "quorum", ledger: "linearizable" };

/** Carries out the fix that `--check` prints, and returns its kind. */
async function follow(mend: string, path: string): Promise<string> {
  const append = (text: string): Promise<void> => Deno.writeTextFile(path, `\n${text}\n`, { append: true });
  const [, command] = /^run (chmod 600 [^,]+)/.exec(mend) ?? [];
  if (command !== undefined) {
    assertEquals((await runCommand("sh", ["-c", command])).code, 0);
    return "mode";
  }
  const [, setting] = /^add (tls = "\w+") under \[settings\]/.exec(mend) ?? [];
  if (setting !== undefined) {
    await Deno.writeTextFile(path, (await Deno.readTextFile(path)).replace("[settings]", `$&\n${setting}`));
    return "tls";
  }
  const tables = mend.split("a [[replica]] table with the lines").slice(1);
  assert(tables.length > 0, mend);
  for (const table of tables) await append(["[[replica]]", ...table.match(/\w+ = "[^"]*"/g)!].join("\n"));
  return "members";
}

Deno.test(
  requiredInCi(
    await whyNoRelease(LAST_RELEASE),
    "A cluster with a readable secret, no tls and a founder's file is upgraded under writes, and then gets TLS",
  ),
  async () => {
    await using installation = await Installation.make(LAST_RELEASE);
    await using cluster = await LocalCluster.create({
      replicas: 3,
      http: true,
      top: { secret: generateSecret() },
      keyspaces: {
        items: { keys: "text", partitioner: "consistent-hash", replication: 1 },
        ledger: { keys: "text", mode: "strong", replication: 1 },
      },
      launcher: installation.launcher,
    });
    const fileOf = (id: string): string => join(cluster.directory, `${id}.toml`);
    const reachable = new Map(cluster.ids.map((id) => [id, `0.0.0.0:${pickPort("0.0.0.0")}`]));
    const flagsOf = (id: string): string[] => ["--config", fileOf(id), "--listen-http", reachable.get(id)!];
    const runOld = async (line: string): Promise<void> => {
      const { code, stderr } = await installation.client(fileOf("r1"), [
        "--timeout",
        "60s",
        ...line.split(" "),
      ]);
      assertEquals(code, 0, stderr);
    };
    for (const id of cluster.ids) {
      await Deno.writeTextFile(fileOf(id), await Deno.readTextFile(cluster.config), { mode: 0o644 });
    }
    await removeReplicas(fileOf("r1"), "r2", "r3");
    await withLogs(cluster, async () => {
      await cluster.start("r1", ...flagsOf("r1"));
      for (const { id, host, port, httpPort } of cluster.places.slice(1)) {
        await Promise.all([
          runOld(`member add ${id} ${host}:${port} --http ${host}:${httpPort} --yes`),
          cluster.start(id, ...flagsOf(id)),
        ]);
      }
      for (const keyspace of Object.keys(MODELS)) await runOld(`setting ${keyspace}.replication 3`);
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
      await installation.install("present");
      for (const id of cluster.ids) {
        await work();
        const check = ["replica", "--id", id, "--data", cluster.dataDirectory(id), ...flagsOf(id), "--check"];
        const { stdout } = await runQuartetProcess([...check, "--json"]);
        const findings: { level: string; topic: string; mend: string }[] = JSON.parse(stdout).findings;
        const edits: string[] = [];
        for (const { level, topic, mend } of findings) {
          const isRefusal = level === "fail" && ["secret", "tls", "config"].includes(topic);
          if (isRefusal) edits.push(await follow(mend, fileOf(id)));
        }
        assertEquals(edits, ["mode", "tls", ...id === "r1" ? ["members"] : []]);
        await cluster.expectExit(`wait safe-to-stop ${id} --timeout 60s`);
        await cluster.stop(id);
        await work();
        await cluster.start(id, ...flagsOf(id));
        await cluster.waitUp();
      }
      await cluster.expectExit("upgrade finish");
      for (const value of ["preferred", "required"]) {
        await cluster.expectExit(`setting tls ${value} --timeout 60s`);
      }
      // The files still say "off", which must not cut a restarted replica off.
      await cluster.stop("r2");
      await cluster.start("r2", ...flagsOf("r2"));
      await cluster.waitUp();
      await work();
      for (const { model, process } of workloads) await process.assertJudged(model);
      assertEquals(cluster.deaths, []);
    });
  },
);
