/** Tests of `src/client/library/cache.ts`. @module */
import { assert, assertEquals, assertRejects, assertStrictEquals, assertThrows } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SETUP = {
  replicas: 1,
  keyspace: { main: { keys: "text", mode: "strong" }, carts: { keys: "text", siblings: true } },
};

Deno.test("A cache is loaded when it resolves, follows puts and deletes, and ends with its client", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  for (const key of ["flag/a", "flag/b", "other"]) await kv.put(key, "1");
  const flags = await kv.cache("flag/");
  assertEquals([...flags], [["flag/a", "1"], ["flag/b", "1"]]);
  assertStrictEquals(await kv.keyspace("main").cache("flag/").then(() => kv.cache("flag/")), flags);
  await kv.transaction({ then: [{ op: "delete", key: "flag/a" }, { op: "put", key: "flag/b", value: "" }] });
  await cluster.advance(100);
  assertEquals([flags.size, flags.has("flag/a"), flags.get("flag/b")], [1, false, ""]);
  kv.close();
  assertThrows(() => flags.get("flag/b"), QuartetError, "closed");
});

const THREE = { replicas: 3, keyspace: { main: SETUP.keyspace.main } };

Deno.test("A new cache has every acknowledged write, also beside a replica that lags or is cut off", async () => {
  await using cluster = await SimCluster.start(THREE);
  // Each client begins at a random replica.
  const connectSome = (): Promise<KvClient[]> =>
    Promise.all(Array.from({ length: 6 }, () => cluster.connect()));
  const assertLoaded = async (kv: KvClient, value: string): Promise<void> => {
    await cluster.put("flag/pay", value, { through: "r2" });
    assertEquals((await kv.cache("flag/", { timeout_ms: 1000 })).get("flag/pay"), value);
  };
  for (const [at, kv] of (await connectSome()).entries()) await assertLoaded(kv, `lags ${at}`);
  const clients = await connectSome();
  cluster.partition(["r1"]);
  await cluster.advance(3000);
  for (const [at, kv] of clients.entries()) await assertLoaded(kv, `cut off ${at}`);
});

Deno.test("Without a majority, a new cache loads the last known values within its time limit", async () => {
  await using cluster = await SimCluster.start(THREE);
  await cluster.put("flag/pay", "on");
  await cluster.advance(1000);
  cluster.fault({ kind: "kill", replicas: ["r2", "r3"], forMs: 60_000 });
  for (const timeout_ms of [undefined, 300]) {
    const kv = await cluster.connect();
    assertEquals((await kv.cache("flag/", { timeout_ms })).get("flag/pay"), "on");
  }
});

Deno.test("While its watch starts over, a cache never shows a part of the keys", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  const keys = Array.from({ length: 3000 }, (_, at) => `k/${at}`);
  await kv.batch(keys.map((key) => ({ op: "put", key, value: "v" })));
  const cache = await kv.cache("k/");
  cluster.pauseClient(kv, 3000);
  await cluster.advance(100);
  await cluster.delete("k/0");
  await cluster.delete("k/1");
  await cluster.advance(1500);
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 100 });
  const sizes = new Set<number>();
  for (let ms = 0; ms < 5000; ms++) {
    await cluster.advance(1);
    sizes.add(cache.size);
  }
  assertEquals([Math.min(...sizes), cache.size], [2998, 2998]);
});

Deno.test("In an outage a cache answers, but not with values that have expired", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  await kv.put("lasting", "v");
  await kv.put("brief", "v", { ttl: "2s" });
  await kv.put("long", "v", { ttl: "20s" });
  const cache = await kv.cache();
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 60_000 });
  await cluster.advance(7000);
  assertEquals([[...cache.keys()], cache.size, cache.get("brief")], [["lasting", "long"], 2, undefined]);
  await cluster.advance(14_000);
  assertEquals([...cache.keys()], ["lasting"]);
  await assertRejects(() => kv.cache("other/", { timeout_ms: 500 }), QuartetError);
});

Deno.test("A cache reports a lasting error at once, and siblings when they are read", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  await assertRejects(() => kv.keyspace("none").cache(), QuartetError, "none");
  await assertRejects(() => kv.cache({ prefix: "a" } as never), QuartetError, "prefix");
  for (const value of ["salt", "milk"]) await (await cluster.connect()).keyspace("carts").put("ann", value);
  const carts = await kv.keyspace("carts").cache();
  assert(carts.has("ann"));
  assertThrows(() => carts.get("ann"), QuartetError, "siblings");
});

Deno.test("A cache never shows a range delete half done", async () => {
  await using cluster = await SimCluster.start(SETUP);
  const kv = await cluster.connect();
  await Promise.all(Array.from({ length: 3000 }, (_, at) => kv.put(`flag/${at}`, "1")));
  const flags = await kv.cache("flag/");
  const sizes = new Set([flags.size]);
  const deletion = kv.deletePrefix("flag/");
  await cluster.until(() => sizes.add(flags.size).has(0));
  assertEquals([await deletion, [...sizes]], [3000, [3000, 0]]);
});
