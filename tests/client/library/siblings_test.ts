/** No read of the library shows one of several values as if it were the only one. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { KeyvStore } from "../../../src/adapters/keyv.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SETUP = { replicas: 1, keyspace: { carts: { keys: "text", siblings: true } } };

Deno.test("A get of several values fails with conflict, also if it shares a request", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  for (const value of ["1111", "2222"]) await kv.put("ann", value);
  await kv.put("bob", "tea");
  for (const method of ["get", "getJson", "getBytes"] as const) {
    const alone = await assertRejects(() => kv[method]("ann"), QuartetError, "entry");
    const [shared, other] = await Promise.all([
      assertRejects(() => kv[method]("ann"), QuartetError, "entry"),
      kv.get("bob"),
    ]);
    assertEquals([alone.code, shared.code, other], ["conflict", "conflict", "tea"]);
  }
  const batch = (): Promise<unknown> => kv.batch([{ op: "get", key: "ann" }, { op: "get", key: "bob" }]);
  const { code, definite, results } = await assertRejects(batch, QuartetError, "entry");
  assertEquals([code, definite], ["conflict", true]);
  assertEquals(
    results!.map(({ value, siblings, error }) => [value, siblings?.length, error?.code]),
    [[undefined, 2, "conflict"], ["tea", undefined, undefined]],
  );
});

Deno.test("A get returns a value whose siblings are equal to it, or deleted", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const { context } = await kv.read("ann");
  for (const key of ["ann", "bob", "bob"]) await kv.put(key, "tea");
  await kv.delete("ann", { context });
  assertEquals(await Promise.all([kv.get("ann"), kv.get("bob")]), ["tea", "tea"]);
  assertEquals(await kv.get("ann"), "tea");
});

Deno.test("For Keyv the last write wins, also while a key has siblings", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const client = await cluster.connect();
  for (const value of ["old", "new"]) await client.put("keyv//k", value);
  assertEquals(await new KeyvStore({ client }).get("k"), "new");
});
