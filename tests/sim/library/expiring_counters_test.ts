/** Tests of increments that give a new counter a time to live, on whole replicas. @module */
import { assertEquals } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

Deno.test("The ttl of an increment in a transaction or a batch applies only to a new counter", async () => {
  await using cluster = await SimCluster.start({
    replicas: 1,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  const kv = await cluster.connect();
  const add = (key: string) => ({ op: "increment", key, by: 1, ttl: "10s" }) as const;
  const values = (): Promise<unknown> => Promise.all(["new", "batched", "lasting"].map((key) => kv.get(key)));
  await kv.put("lasting", "5");
  for (let round = 0; round < 2; round++) {
    await kv.transaction({ then: [add("new"), add("lasting")] });
    await kv.batch([add("batched")]);
    await cluster.advance(4000);
  }
  assertEquals(await values(), ["2", "2", "7"]);
  await cluster.advance(4000);
  assertEquals(await values(), [undefined, undefined, "7"]);
});
