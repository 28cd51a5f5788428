/** Calls of the library that could succeed without doing what was asked, in simulated clusters. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { Buffer } from "node:buffer";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const keyspace = { carts: { keys: "text", siblings: true }, ledger: { keys: "text", mode: "strong" } };

Deno.test("With siblings, resolve merges and delete removes what a get shows", async () => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace });
  const kv = await cluster.connect({ keyspace: "carts", level: "QUORUM" });
  await kv.resolve("ann", (values) => [...values, "bread"].join());
  await kv.put("ann", "milk");
  await kv.resolve("ann", (values) => values.sort().join());
  const { value, siblings } = await kv.read("ann");
  assertEquals([value, siblings], ["bread,milk", undefined]);
  await kv.put("ann", "tea");
  await kv.delete("ann");
  assertEquals(await kv.get("ann"), undefined);
  await Promise.all([kv.delete("ann"), kv.put("ann", "later")]);
  assertEquals(await kv.get("ann"), "later");
  await assertRejects(() => kv.keyspace("ledger").resolve("ann", () => ""), QuartetError, "no siblings");
});

Deno.test("putJson refuses what would come back as something else", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace });
  const kv = await cluster.connect();
  for (const value of [NaN, -Infinity, Buffer.from("a"), new Date(NaN), [undefined], /a/]) {
    await assertRejects(() => kv.putJson("a", { value }), TypeError, "JSON cannot hold");
  }
  await kv.putJson("a", { at: new Date(0), none: null, unset: undefined });
  assertEquals(await kv.get("a"), '{"at":"1970-01-01T00:00:00.000Z","none":null}');
});

for (const name of Object.keys(keyspace)) {
  Deno.test(`A watch of ${name} leaves a replica that has lost the others`, async () => {
    await using cluster = await SimCluster.start({ replicas: 3, keyspace });
    const kv = await cluster.connect({ keyspace: name, level: "QUORUM" });
    const { coordinator } = await kv.keyspace("carts").put("other", "");
    const seen = Array.fromAsync(kv.watch({ key: "mode", after: "0" }), ({ value }) => value);
    await cluster.advance(500);
    cluster.fault({ kind: "partition", replicas: [coordinator], forMs: 60_000 });
    await cluster.advance(5000);
    await kv.put("mode", "new");
    await cluster.advance(5000);
    kv.close();
    assertEquals(await seen, ["new"]);
  });
}
