/** A close that waits, in simulated time. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

function start(): Promise<SimCluster> {
  const keyspace = { ledger: { keys: "text", mode: "strong" }, carts: { keys: "text", siblings: true } };
  return SimCluster.start({ replicas: 3, keyspace });
}

Deno.test("drain refuses new calls, and lets those that have begun end with all their steps", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger" });
  const carts = kv.keyspace("carts");
  await Promise.all(Array.from({ length: 1100 }, (_, index) => kv.put(`old/${index}`, "v")));
  await Promise.all([carts.put("a", "v"), carts.put("b/1", "v"), carts.put("c", "v")]);
  const slowScan = async (): Promise<number> => {
    let count = 0;
    for await (const _ of kv.keys("old/")) if (++count === 1) await cluster.advance(1000);
    return count;
  };
  const calls = Promise.all([
    slowScan(),
    kv.count("old/"),
    carts.deletePrefix("b/"),
    kv.batch([{ op: "increment", key: "n", by: 1 }, { op: "increment", key: "n", by: 1 }]).then((all) =>
      all[1]!.value
    ),
    carts.resolve("a", () => cluster.advance(2000).then(() => "merged")),
    carts.delete("c"),
    kv.expire("old/1", "1h"),
    ...Array.from({ length: 200 }, (_, index) => kv.put(`new/${index}`, "v")),
  ]);
  const drained = kv.drain();
  const late = [
    kv.get("k"),
    carts.put("k", "v"),
    kv.delete("k"),
    kv.count(),
    kv.lock("k"),
    kv.keepAlive("k", "v"),
  ];
  const errors = await Promise.all(late.map((call) => assertRejects(() => call, QuartetError, "closed")));
  assert(errors.every(({ definite }) => definite));
  assertEquals((await calls).slice(0, 4), [1100, 1100, 1, "2"]);
  assert(await drained);
});

Deno.test("drain ends watches and waits for locks, awaits releases, and releases no held lock", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger" });
  const other = await cluster.connect({ keyspace: "ledger" });
  const held = await kv.lock("held");
  const leases = [await kv.lock("released"), await kv.register("service", "up")];
  await other.lock("awaited");
  const waiting = assertRejects(() => kv.lock("awaited"), QuartetError, "closed");
  const watching = kv.watch("quiet/").next();
  await cluster.advance(200);
  cluster.fault({ kind: "slow_disk", replicas: ["r1", "r2", "r3"], firstMs: 100, lastMs: 100 });
  const released = Promise.all(leases.map((lease) => lease.release()));
  assert(await kv.drain());
  await waiting;
  assertEquals([await released, (await watching).done, held.signal.aborted], [[true, true], true, true]);
  const counts = ["lock/held/", "lock/released/", "lock/awaited/", "service"].map((prefix) =>
    other.count(prefix)
  );
  assertEquals(await Promise.all(counts), [1, 0, 1, 0]);
});

Deno.test("drain renews a held lock until its time limit, and then closes", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger" });
  const lock = await kv.lock("held", { ttl_ms: 600 });
  const stuck = kv.keyspace("carts").resolve("a", () => cluster.advance(3000).then(() => "late"));
  const beginMs = cluster.nowMs;
  const drained = kv.drain({ timeout_ms: 2000 });
  await cluster.advance(1900);
  assert(!lock.signal.aborted);
  assertEquals([await drained, lock.signal.aborted], [false, true]);
  assert(cluster.nowMs - beginMs < 2100);
  await assertRejects(() => stuck, QuartetError, "closed");
});

Deno.test("Two drains at once both report that all calls have ended", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger" });
  const put = kv.put("k", "v");
  assertEquals(await Promise.all([kv.drain(), kv.keyspace("carts").drain()]), [true, true]);
  await put;
});

Deno.test("A loop that repeats a refused call or watch does not keep a drain from ending", async () => {
  await using cluster = await start();
  for (const method of ["get", "lock", "watch"] as const) {
    const kv = await cluster.connect({ keyspace: "ledger" });
    let isDrained = false;
    void kv.drain().then((result) => isDrained = result);
    for (let tries = 0; tries < 1000 && !isDrained; tries++) {
      await (method === "watch" ? kv.watch("k").next() : kv[method]("k")).catch(() => {});
    }
    assert(isDrained, method);
  }
});

Deno.test("drain serves calls until locked work has ended, but grants no further lock", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger" });
  let drained: Promise<boolean> | undefined;
  await kv.withLock("transfer", async () => {
    await kv.increment("ann", -30);
    drained = kv.drain();
    const beginMs = cluster.nowMs;
    await assertRejects(() => kv.withLock("other", () => {}), QuartetError, "closed");
    assert(cluster.nowMs > beginMs, "a loop that asks again must not block the work");
    await cluster.advance(500);
    assertEquals(await kv.increment("bob", 30), 30);
    await kv.keyspace("carts").delete("bob");
  });
  await assertRejects(() => kv.get("bob"), QuartetError, "closed");
  assert(await drained);
});

Deno.test("If the limit of a drain cuts locked work off, both say so", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger" });
  const working = assertRejects(() => kv.withLock("a", () => cluster.advance(3000)), QuartetError, "lost");
  await cluster.advance(1000);
  assert(!await kv.drain({ timeout_ms: 500 }));
  assert(!(await working).definite);
});
