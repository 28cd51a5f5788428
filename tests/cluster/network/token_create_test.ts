/** The keyspaces that `token create` accepts. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { generateSecret } from "../../../src/transport/secret_proof.ts";
import { clusterTest, runQuartet } from "../../harness/processes.ts";

clusterTest("A token may be created before its keyspace, but not for a name that no keyspace can have", {
  inProcess: true,
  replicas: 1,
  keyspaces: { main: { keys: "text" } },
  top: { secret: generateSecret() },
}, async (cluster) => {
  const { stdout, stderr } = await cluster.expectExit("token create shop --write carts --read main,carts");
  assertStringIncludes(stderr, "there is no keyspace carts yet");
  await cluster.expectExit("keyspace create carts");
  const { host, port } = cluster.places[0]!;
  const words = ["client", "--connect", `${host}:${port}`, "put", "a", "1", "--keyspace", "carts"];
  const put = await runQuartet(words, "", { QUARTET_TOKEN: stdout.trim() });
  assertEquals(put.code, 0, put.stderr);

  for (const names of ["*", "main,", "main;carts"]) {
    const refused = await cluster.expectExit(`token create other --read ${names}`, 2);
    assertStringIncludes(refused.stderr, "is no name for a keyspace");
  }
});
