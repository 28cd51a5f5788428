/** With byte keys, "007" and 7 are the same key. With text keys, "007" and "7" are not. @module */
import { assertEquals, assertRejects } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

Deno.test("H35 an aborted put does not undo a later put that spells its byte key differently", async () => {
  for (const [first, second] of [["007", 7], [7, "07"], ["00", "0"]] as const) {
    await using cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { keys: "byte" } } });
    const kv = await cluster.connect();
    cluster.fault({ kind: "pause", replicas: [(await kv.put(second, "start")).coordinator] });
    const giveUp = new AbortController();
    cluster.advance(100).then(() => giveUp.abort());
    await assertRejects(() => kv.put(first, "first", { signal: giveUp.signal }));
    // This put makes the client leave the frozen replica, whether it fails or not.
    await kv.put(8, "x", { timeout_ms: 300 }).catch(() => {});
    await kv.put(second, "second");
    cluster.heal();
    await cluster.advance(3000);
    assertEquals(await kv.get(second, { level: "ALL" }), "second", `${first}, then ${second}`);
  }
});

Deno.test("Text keys that differ in their leading zeros keep their own values", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: { main: { keys: "text" } } });
  const kv = await cluster.connect();
  await kv.batch(["007", "7"].map((key) => ({ op: "put", key, value: key })));
  assertEquals([await kv.get("007"), await kv.get("7")], ["007", "7"]);
});
