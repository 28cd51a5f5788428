/** Tests of the client library in simulated clusters: many calls, options, batches and watches. @module */
import { assert, assertEquals, assertMatch, assertRejects, assertThrows } from "@std/assert";
import { getEventListeners } from "node:events";
import type { Operation } from "../../../src/client/library/kv_types.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { Application } from "../../../src/sim/clients/application.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { resultsOfFailed } from "../../harness/batches.ts";

const ALL = ["r1", "r2", "r3"];

function start(): Promise<SimCluster> {
  const keyspace = { ledger: { keys: "text", mode: "strong" }, items: { keys: "text" } };
  return SimCluster.start({ replicas: 3, keyspace });
}

function puts(count: number): Operation[] {
  return Array.from({ length: count }, (_, at) => ({ op: "put", key: `k${at}`, value: "v" }));
}

Deno.test("Calls that wait behind others do not time out, and the first ones share requests", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ timeout_ms: 1500 });
  await kv.get("elected", { timeout_ms: 5000 });
  cluster.fault({ kind: "slow_disk", replicas: ALL, firstMs: 150, lastMs: 150 });
  for (const keyspace of ["ledger", "items"]) {
    const beginMs = cluster.nowMs;
    const results = await kv.keyspace(keyspace).batch(puts(5000));
    assertEquals(results.find(({ error }) => error)?.error, undefined);
    if (keyspace === "items") continue;
    assert(cluster.nowMs - beginMs > 1500, "the queue was not longer than the time limit");
    const entryCount = new Set(results.map(({ version }) => version!.stamp)).size;
    assert(entryCount < 250, `${entryCount} entries`);
  }
});

Deno.test("When the cluster is down, all waiting calls fail after one time limit", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  cluster.fault({ kind: "pause", replicas: ALL });
  const beginMs = cluster.nowMs;
  const all = resultsOfFailed(kv.batch([...puts(5000), ...Array.from({ length: 50 }, () => puts(1)).flat()]));
  const hasty = await assertRejects(
    () => kv.put("k", "v", { timeout_ms: 300 }),
    QuartetError,
    "was not sent",
  );
  assert(hasty.definite && cluster.nowMs - beginMs < 400);
  const results = await all;
  assert(cluster.nowMs - beginMs < 5200, `${cluster.nowMs - beginMs} ms`);
  assert(results.every(({ error }) => error?.definite));
  assertMatch(
    results.at(-1)!.error!.message,
    /^not sent, because an earlier operation on this key has failed: no /,
  );
});

Deno.test("One signal serves any number of calls, also those that wait", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "items" });
  const end = new AbortController();
  const all = resultsOfFailed(kv.batch(puts(500), { signal: end.signal }));
  await cluster.advance(1);
  assertEquals(getEventListeners(end.signal, "abort").length, 1);
  end.abort();
  const unsent = (await all).filter(({ error }) => error!.definite);
  await cluster.advance(1000);
  const stored = new Set(await Array.fromAsync(kv.keys()));
  assert(unsent.length > 400 && unsent.every(({ key }) => !stored.has(key)));
});

Deno.test("A batch keeps the order of the operations on one key", async () => {
  await using cluster = await start();
  for (const keyspace of ["ledger", "items"]) {
    const kv = await cluster.connect({ keyspace });
    const key = "k";
    const get = { op: "get", key } as const;
    const operations = ["a", "b"].flatMap((
      value,
    ): Operation[] => [{ op: "put", key, value }, get, { op: "delete", key }, get]);
    const values = (await kv.batch(operations)).filter((_, at) => at % 2 === 1).map(({ value }) => value);
    assertEquals(values, ["a", undefined, "b", undefined]);
  }
});

Deno.test("An option that no call knows is refused, and the right one is named", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const wrong: [unknown, string][] = [
    [{ singal: 5 }, "did you mean signal?"],
    [{ ifAbsent: true }, 'no option "ifAbsent"'],
    [{ keyspace: "items" }, "use kv.keyspace(name)"],
    [60_000, "must be a plain object"],
  ];
  for (const [given, advice] of wrong) {
    const options = given as never;
    const calls = [
      () => kv.put("k", "1", options),
      () => kv.get("k", options),
      () => kv.delete("k", options),
      () => kv.cas("k", undefined, "1", options),
      () => kv.expire("k", 5, options),
      () => kv.increment("k", 1, options),
      () => kv.transaction({}, options),
      () => kv.batch([], options),
      () => kv.lock("k", options),
      () => kv.keepAlive("k", "1", options),
      () => kv.scan(options).next(),
    ];
    for (const call of calls) await assertRejects(call, QuartetError, advice);
    assertThrows(() => kv.watch(options), QuartetError, advice);
  }
  const forPuts = {
    ttlMs: "did you mean ttl_ms?",
    timeout: "did you mean timeout_ms?",
    ifAbsent: "put takes timeout_ms, signal, level, ttl, ttl_ms, context",
  };
  for (const [name, advice] of Object.entries(forPuts)) {
    await assertRejects(() => kv.put("k", "1", { [name]: 5 }), QuartetError, advice);
  }
  const misspelt = { op: "put", key: "k", value: "1", ttlMs: 5 } as Operation;
  await assertRejects(() => kv.batch([misspelt]), QuartetError, 'unknown field "ttlMs"');
});

Deno.test("Values are stored whole or refused, and a sum is never rounded", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const numbers = new Uint16Array([1, 258, 3, 4]);
  await kv.putBytes("k", numbers.subarray(1, 3));
  assertEquals(await kv.getBytes("k"), new Uint8Array([2, 1, 3, 0]));
  await kv.putBytes("k", numbers.buffer);
  assertEquals((await kv.getBytes("k"))!.length, 8);
  await assertRejects(() => kv.putBytes("k", "text" as never), TypeError, "type String");
  for (const value of [numbers, { deep: [new Map([[1, 2]])] }, numbers.buffer]) {
    await assertRejects(() => kv.putJson("k", value), TypeError, "JSON cannot hold");
  }
  assertEquals(await kv.increment("n", Number.MAX_SAFE_INTEGER), Number.MAX_SAFE_INTEGER);
  await assertRejects(
    () => kv.increment("n", 2),
    RangeError,
    "was applied, but a number cannot hold its sum 9007199254740993",
  );
});

Deno.test("A new counter can expire, an entry can be compared, and a scan can be limited", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.get("elected");
  const counts = [];
  for (let count = 0; count < 4; count++) {
    counts.push(await kv.increment("rate", 2, { ttl_ms: 1000 }));
    await cluster.advance(400);
  }
  assertEquals(counts, [2, 4, 6, 2]);
  assert(await kv.cas("c", await kv.read("c"), "same"));
  const entry = (await kv.entry("c"))!;
  assert(await kv.cas("c", entry, "same"));
  assertEquals(await kv.cas("c", entry, "lost"), undefined);
  const [written] = await kv.batch([{ op: "put", key: "c", value: "batch" }]);
  assert(await kv.cas("c", written, "expires", { ttl_ms: 10 }));
  await cluster.advance(15);
  assert(await kv.cas("c", await kv.read("c"), null));
  assert(await kv.cas("c", await kv.read("c"), "again"));
  await kv.batch(puts(300));
  for (const [limit, count] of [[0, 0], [3, 3], [257, 257], [1000, 300]]) {
    assertEquals((await Array.fromAsync(kv.keys({ prefix: "k", limit }))).length, count);
  }
  await assertRejects(() => kv.scan({ limit: -1 }).next(), QuartetError, "limit");
});

Deno.test("A watch tells deleted keys from expired ones, and return ends it while it waits", async () => {
  await using cluster = await start();
  for (const keyspace of ["ledger", "items"]) {
    const kv = await cluster.connect({ keyspace });
    await kv.put("gone", "v", { ttl: "1h" });
    await kv.put("old", "v", { ttl_ms: 1000 });
    const watch = kv.watch();
    await cluster.advance(200);
    await kv.delete("gone");
    const changes = [(await watch.next()).value!, (await watch.next()).value!];
    assertEquals(changes.map(({ key, removed }) => [key, removed]), [
      ["gone", "deleted"],
      ["old", "expired"],
    ]);
    const [waiting, beginMs] = [watch.next(), cluster.nowMs];
    await watch.return();
    assertEquals([(await waiting).done, cluster.nowMs - beginMs], [true, 0]);
  }
});

Deno.test("The same seed gives an application the same run", async () => {
  const run = async (): Promise<unknown> => {
    await using cluster = await start();
    const kv = await cluster.connect();
    cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 500 });
    await using lock = await kv.lock("a");
    return [await kv.batch(puts(100)), lock.key, lock.fencing, cluster.nowMs];
  };
  assertEquals(await run(), await run());
});

Deno.test("An invalid request is refused as by a real replica, and is no fault of the simulation", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const calls = [() => kv.put("k", 5 as never), () => kv.put("k", 5n as never), () => kv.increment("k", 1.5)];
  for (const call of calls) assertEquals((await assertRejects(call, QuartetError)).code, "malformed_request");
});

Deno.test("The simulation does not slow down while a watch waits", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  void kv.watch().next();
  const original = Object.getOwnPropertyDescriptor(Application.prototype, "isBusy")!;
  let count = 0;
  Object.defineProperty(Application.prototype, "isBusy", {
    get(): boolean {
      count++;
      return original.get!.call(this);
    },
  });
  try {
    await cluster.advance(3000);
    const first = count;
    await cluster.advance(3000);
    assert(first > 0 && count - first < 2 * first, `${first} checks, and then ${count - first}`);
  } finally {
    Object.defineProperty(Application.prototype, "isBusy", original);
  }
});

Deno.test("cas does not take the condition that a key exists for its opposite", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const lock = await kv.lock("a");
  await lock.release();
  await assertRejects(() => kv.cas(lock.key, lock.condition as never, "v"), QuartetError, "expect");
  assertEquals(await kv.get(lock.key), undefined);
});

Deno.test("When the coordinator stops answering, only the calls that it has got fail", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "items" });
  const { coordinator } = await kv.put("first", "v");
  cluster.fault({ kind: "pause", replicas: [coordinator] });
  const failed = (await resultsOfFailed(kv.batch(puts(2000)))).filter(({ error }) => error !== undefined);
  assert(failed.length < 100 && failed.every(({ error }) => !error!.definite), `${failed.length} failed`);
});

Deno.test("Puts that share a request each keep their own expiry time", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "items" });
  await kv.put("first", "v");
  const ttls = [1000, 1000, undefined, undefined, 60_000];
  const receipts = await Promise.all(ttls.map((ttl_ms, at) => kv.put(`k${at}`, "v", { ttl_ms })));
  for (const [at, { version }] of receipts.entries()) {
    assertEquals((await kv.entry(`k${at}`))!.version, version);
  }
  await cluster.advance(2000);
  assertEquals(await Array.fromAsync(kv.keys("k")), ["k2", "k3", "k4"]);
});

Deno.test("One request finds the first key behind 500 deleted ones", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "items" });
  await Promise.all([kv.put("y", "v"), kv.put("z", "v"), ...puts(500).map(({ key }) => kv.delete(key))]);
  const result = await cluster.request({ op: "scan", keyspace: "items", limit: 1 });
  assert(result.ok && result.value.kind === "page");
  const { entries, more, last } = result.value.page;
  assertEquals([entries.map(({ key }) => key), more, last], [["y"], true, "y"]);
  // More than any page holds.
  await Promise.all(puts(1500).map(({ key }) => kv.delete(key)));
  assertEquals(await Array.fromAsync(kv.keys({ limit: 1 })), ["y"]);
});
