/** Commands whose cluster file has another address for a member than the agreed configuration. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { gunzipSync } from "node:zlib";
import { answered, clusterTest, runQuartet } from "../../harness/processes.ts";
import { freePorts } from "../../transport/fake_replica.ts";
import { PATIENT_PEERS } from "../../harness/cluster_file.ts";

clusterTest("A member is reached at its agreed address, although the file has that of a dead machine", {
  inProcess: true,
  replicas: 3,
  keyspaces: { main: { keys: "text", replication: 3 } },
  settings: PATIENT_PEERS,
}, async (cluster) => {
  await cluster.expectExit("setting hints_per_second 77 --timeout 30s");
  await cluster.expectExit("put a 1 ALL");
  const { host, port } = cluster.places[2]!;
  const file = `${cluster.directory}/outdated.toml`;
  using silent = Deno.listen({ hostname: host, port: 0 });
  for (const formerPort of [silent.addr.port, freePorts("closed").closed]) {
    const text = Deno.readTextFileSync(cluster.config).replace(`${host}:${port}`, `${host}:${formerPort}`);
    Deno.writeTextFileSync(file, text, { mode: 0o600 });
    const run = async (line: string): Promise<string> => {
      const { code, stdout, stderr } = await answered(["client", "--config", file, ...line.split(" ")]);
      assertEquals(code, 0, `${line}: ${stdout}${stderr}`);
      return stdout;
    };
    const { replicas } = JSON.parse(await run("status --json"));
    assertEquals(replicas[2].status?.id, "r3", JSON.stringify(replicas[2]));
    assertEquals(await run("--coordinator r3 get a"), "1\n");
    assertStringIncludes(await run("--coordinator r3 count"), "1");
    const script = await runQuartet(["client", "--config", file, "--coordinator", "r3"], "get a\n");
    assertEquals(script.stdout, "1\n", script.stderr);
    const backup = `${cluster.directory}/backup`;
    await run(`backup ${backup}`);
    const { provenance } = JSON.parse(gunzipSync(Deno.readFileSync(backup)).toString().split("\n")[0]!);
    assertEquals(provenance.epochs.length, 3, "the backup has heard from all replicas");
  }
});
