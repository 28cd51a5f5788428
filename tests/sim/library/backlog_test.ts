/** When a call ends: behind a backlog, in a busy process, and after a large upload. In simulated time. @module */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const ALL = ["r1", "r2", "r3"];
const KEYSPACE = {
  main: { keys: "text" },
  ledger: { keys: "text", mode: "strong" },
  carts: { keys: "text", siblings: true },
};

function start(): Promise<SimCluster> {
  return SimCluster.start({ replicas: 3, keyspace: KEYSPACE });
}

function slowDown(cluster: SimCluster, syncMs: number): void {
  cluster.fault({ kind: "slow_disk", replicas: ALL, firstMs: syncMs, lastMs: syncMs });
}

function times<T>(count: number, call: (index: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => call(index)));
}

Deno.test("A lock and a kept key are renewed behind the transactions that they guard", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger" });
  const leases = [
    await kv.lock("import", { ttl_ms: 3000 }),
    await kv.keepAlive("me", "up", { ttl_ms: 3000 }),
  ];
  slowDown(cluster, 350);
  const guarded = {
    if: leases.map(({ condition }) => condition),
    then: [{ op: "put", key: "k", value: "v" }],
  } as const;
  const results = await times(600, () => kv.transaction(guarded));
  assert(results.every(({ succeeded }) => succeeded));
  assertEquals(leases.map(({ signal }) => signal.aborted), [false, false]);
});

Deno.test("With timeout_ms, writes of few keys wait for as long as the earlier ones are answered", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger", timeout_ms: 1000 });
  slowDown(cluster, 100);
  assertEquals(Math.max(...await times(800, (index) => kv.increment(`k${index % 2}`))), 400);
  await times(12, () => kv.keyspace("carts").delete("k"));
});

Deno.test("A write behind a stuck one keeps its timeout_ms, although other keys are answered", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "main" });
  const { coordinator } = await kv.put("k", "old");
  cluster.fault({ kind: "pause", replicas: ALL.filter((id) => id !== coordinator).slice(1), forMs: 1900 });
  const abort = new AbortController();
  const stuck = kv.put("k", "stuck", { level: "ALL", signal: abort.signal }).catch(() => {});
  await cluster.advance(20);
  abort.abort();
  await stuck;
  const beginMs = cluster.nowMs;
  let endMs = Infinity;
  const next = kv.put("k", "next", { timeout_ms: 200 }).catch(() => {}).finally(() => endMs = cluster.nowMs);
  while (endMs === Infinity) await kv.put("other", "v");
  await next;
  assert(endMs - beginMs <= 260, `${endMs - beginMs} ms`);
});

Deno.test("After a crash, a large put holds up its key no longer than its time limit", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "main" });
  const { coordinator } = await kv.put("k", "first");
  const upload = assertRejects(() => kv.put("k", "x".repeat(500_000)), QuartetError);
  await cluster.advance(1);
  cluster.fault({ kind: "kill", replicas: [coordinator] });
  assert(!(await upload).definite);
  await kv.put("k", "small");
  assertEquals(await kv.get("k"), "small");
});

for (const busyMs of [60, 250, 1000]) {
  Deno.test(`In a process that keeps working for ${busyMs} ms, an outage ends calls in time, and they name it`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace: "main" });
    await kv.put("k", "old");
    cluster.fault({ kind: "kill", replicas: ALL });
    await cluster.advance(10);
    const beginMs = cluster.nowMs;
    let errors: QuartetError[] | undefined;
    const failing = times(100, () => assertRejects(() => kv.put("k", "v"), QuartetError));
    void failing.then((all) => errors = all);
    while (errors === undefined && cluster.nowMs < beginMs + 20_000) {
      await cluster.advance(1);
      cluster.pauseClient(kv, busyMs);
      await cluster.advance(busyMs);
    }
    assert(cluster.nowMs - beginMs < 5100 + 3 * busyMs, `${cluster.nowMs - beginMs} ms`);
    for (const { message } of await failing) assertMatch(message, /refused|reached|running/);
  });
}

Deno.test("With the default limit, a put that is in flight survives a long freeze, but not with timeout_ms", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "main" });
  const { coordinator } = await kv.put("k", "old");
  cluster.fault({ kind: "pause", replicas: [coordinator], forMs: 8500 });
  const limited = assertRejects(() => kv.put("b", "v", { timeout_ms: 5000 }), QuartetError);
  const usual = kv.put("a", "v");
  await cluster.advance(5);
  cluster.pauseClient(kv, 8000);
  await Promise.all([limited, usual]);
});

Deno.test("close ends the calls that wait for a connection", async () => {
  await using cluster = await start();
  cluster.fault({ kind: "pause", replicas: ALL });
  const kv = await cluster.connect({ lazy: true });
  const call = assertRejects(() => kv.get("k"), QuartetError, "closed");
  await cluster.advance(100);
  kv.close();
  await call;
});

for (const [kind, count] of [["keepAlive", 400], ["lock", 10]] as const) {
  Deno.test(`The release of a ${kind} waits for the ${count} transactions that it guards`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace: "ledger" });
    const ttl_ms = 3000;
    const lease = await (kind === "lock" ? kv.lock("me", { ttl_ms }) : kv.keepAlive("me", "up", { ttl_ms }));
    slowDown(cluster, 350);
    const guarded = { if: [lease.condition], then: [{ op: "put", key: "k", value: "v" }] } as const;
    const results = times(count, () => kv.transaction(guarded));
    const released = lease.release();
    assert(lease.signal.aborted);
    assertEquals([await released, (await results).filter(({ succeeded }) => !succeeded).length], [true, 0]);
  });
}

for (const kind of ["lock", "register"] as const) {
  Deno.test(`After ${kind}, the release waits for all guarded transactions, even if the last one ends first`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace: "ledger" });
    const lease = await (kind === "lock" ? kv.lock("me") : kv.register("me", "up"));
    slowDown(cluster, 350);
    const guarded = {
      if: [{ key: lease.key, exists: true }],
      then: [{ op: "put", key: "k", value: "v" }],
    } as const;
    const results = times(1200, () => kv.transaction(guarded));
    const abort = new AbortController();
    const last = assertRejects(() => kv.transaction(guarded, { signal: abort.signal }));
    const released = lease.release();
    await cluster.advance(1);
    abort.abort();
    await last;
    assertEquals([await released, (await results).filter(({ succeeded }) => !succeeded).length], [true, 0]);
  });
}

Deno.test("A release does not overtake guarded transactions that are retried at a new leader", async () => {
  for (let seed = 1; seed <= 4; seed++) {
    await using cluster = await SimCluster.start({
      seed,
      replicas: 3,
      keyspace: { ledger: KEYSPACE.ledger },
    });
    const kv = await cluster.connect();
    const lock = await kv.lock("report", { ttl: "60s" });
    const results = times(
      200,
      (i) => kv.transaction({ if: [lock.condition], then: [{ op: "put", key: `row/${i}`, value: "done" }] }),
    );
    const released = lock.release();
    await cluster.advance(2 * seed);
    await cluster.request({ op: "transfer", keyspace: "ledger" }, { through: cluster.leader! });
    assertEquals([await released, (await results).filter(({ succeeded }) => !succeeded).length], [true, 0]);
  }
});

for (const busyMs of [3000]) {
  Deno.test(`In a healthy cluster, a put succeeds although the program keeps working for ${busyMs} ms`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace: "main" });
    await kv.put("k", "old");
    let outcome: Promise<unknown> | undefined;
    for (let round = 0; round < 8; round++) {
      cluster.pauseClient(kv, busyMs);
      await cluster.advance(busyMs);
      outcome ??= kv.put("k", "new").then(() => "written", (error) => error.message);
      await cluster.advance(0.1);
    }
    assertEquals(await outcome, "written");
  });
}

Deno.test("The steps of an unfinished delete give the write behind it no more time", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "carts" });
  await kv.put("k", "old");
  const beginMs = cluster.nowMs;
  for (const id of ALL) cluster.fault({ kind: "slow_link", replicas: [id], delayMs: 45 });
  const deleted = kv.delete("k");
  await assertRejects(() => kv.put("k", "v", { timeout_ms: 120 }), QuartetError, "earlier write");
  assert(cluster.nowMs - beginMs <= 145, `${cluster.nowMs - beginMs} ms`);
  await deleted;
});

Deno.test("A write does not overtake a queued get of its key", async () => {
  await using cluster = await start();
  for (const keyspace of ["main", "ledger"]) {
    await cluster.put("k299", "old", { keyspace });
    const kv = await cluster.connect({ keyspace });
    await kv.put("other", "v");
    const [values] = await Promise.all([times(300, (index) => kv.get(`k${index}`)), kv.delete("k299")]);
    assertEquals(values.at(-1), "old", keyspace);
  }
});

Deno.test("In a busy program, a backlog of puts and gets of one key outlasts its timeout_ms", async () => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: KEYSPACE, network: { near_ms: 10 } });
  const kv = await cluster.connect({ keyspace: "main", timeout_ms: 3000 });
  await kv.put("k", "v");
  slowDown(cluster, 300);
  let isOver = false;
  const calls = times(1000, (index): Promise<unknown> => index % 3 ? kv.put("k", "v") : kv.read("k"));
  calls.catch(() => {}).then(() => isOver = true);
  while (!isOver) {
    cluster.pauseClient(kv, 500);
    await cluster.advance(510);
  }
  await calls;
});
