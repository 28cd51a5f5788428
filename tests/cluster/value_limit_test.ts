/** Tests of a change of `value_bytes_max` on running replicas. @module */
import { assertEquals } from "@std/assert";
import { connect } from "../../src/client/library/connect.ts";
import { LocalCluster } from "../harness/processes.ts";

Deno.test("Large values go between replicas after value_bytes_max was raised, and after it was lowered again", async () => {
  await using cluster = await LocalCluster.start({
    replicas: 2,
    keyspaces: { main: { keys: "byte", partitioner: "byte-ordered", replication: 1 } },
    settings: { value_bytes_max: 1024 },
    http: true,
  });
  const changed = await cluster.client("setting", "value_bytes_max", "1048576");
  assertEquals(changed.code, 0, changed.stderr);
  await cluster.waitUp();
  const value = "x".repeat(300_000);
  // Key 200 is only on r2, and key 7 only on r1. So each get needs the other replica.
  for (const [index, key] of [[0, 200], [1, 7]] as const) {
    const [there, here] = [cluster.places[1 - index]!, cluster.places[index]!];
    const response = await fetch(`http://${there.host}:${there.httpPort}/v1/keyspaces/main/keys/${key}`, {
      method: "PUT",
      body: value,
      headers: { "content-type": "text/plain" },
    });
    assertEquals(response.status, 200, await response.text());
    await using kv = await connect({ addresses: `${here.host}:${here.port}`, keyspace: "main" });
    assertEquals((await kv.get(key))?.length, value.length);
  }
  assertEquals((await cluster.client("setting", "value_bytes_max", "1024")).code, 0);
  await cluster.waitUp();
  for (const { host, port } of cluster.places) {
    await using kv = await connect({ addresses: `${host}:${port}`, keyspace: "main" });
    for (const key of [7, 200]) assertEquals((await kv.get(key))?.length, value.length);
  }
  assertEquals(cluster.deaths, []);
});
