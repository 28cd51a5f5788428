/** The verbs that change the configuration and do not run in simulated time, while r1 is cut off. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { clusterTest, type CommandResult } from "../../harness/processes.ts";

async function expectOk(command: Promise<CommandResult>): Promise<void> {
  const { code, stderr } = await command;
  assertEquals(code, 0, stderr);
}

clusterTest("Tokens, the secret and a restore need only a majority, even if it lacks the first replica", {
  replicas: 3,
  inProcess: true,
  top: { secret: generateSecret(), faults: true },
  keyspaces: { main: { keys: "text" } },
}, async (cluster) => {
  const backup = `${cluster.directory}/backup.ndjson`;
  await expectOk(cluster.client("put", "k", "v"));
  await expectOk(cluster.client("backup", backup));
  await expectOk(cluster.client("token", "create", "leaked", "--monitor"));
  await expectOk(cluster.client("fault", "isolate", "r1", "--for", "10m"));

  const revoked = await cluster.client("token", "revoke", "leaked", "--timeout", "5s");
  assertMatch(revoked.stderr, /r1 could not be reached, and may accept the token leaked/);
  await expectOk(cluster.client("token", "create", "next", "--monitor"));
  const { tokens } = JSON.parse((await cluster.client("token", "list", "--json")).stdout);
  assertEquals(tokens.map(({ name }: { name: string }) => name), ["next"]);
  await expectOk(cluster.client("secret"));
  await expectOk(cluster.client("restore", backup, "--into", "copy"));
  const copied = await cluster.client("get", "k", "--keyspace", "copy", "--coordinator", "r2");
  assertEquals(copied.stdout, "v\n");
});
