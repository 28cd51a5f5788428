/** Tests of `src/client/library/lock.ts` and `lease.ts`, in simulated clusters. @module */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { sized } from "../../harness/sized.ts";

const TTL_MS = 2000;

function start(seed = 1, onTrace = (_ms: number, _line: string): unknown => 0): Promise<SimCluster> {
  const keyspace = { ledger: { keys: "text", mode: "strong" }, items: { keys: "text" } };
  return SimCluster.start({ seed, replicas: 3, keyspace, onTrace });
}

/** What the workers of one run have seen. */
interface Race {
  /** The fencing numbers, in the order in which the locks were handed out. */
  readonly fencings: number[];
  /** The conditional writes that succeeded. */
  readonly writes: { readonly stamp: number; readonly fencing: number }[];
  refusedCount: number;
}

/** Takes the lock until two of its writes have succeeded. Sometimes the process pauses before it writes. */
async function work(cluster: SimCluster, kv: KvClient, random: Random, race: Race): Promise<void> {
  for (let doneCount = 0; doneCount < 2;) {
    await using lock = await kv.lock("printer", { ttl_ms: TTL_MS, timeout_ms: 120_000 });
    const { fencing, condition } = lock;
    race.fencings.push(fencing);
    const isPaused = random.chance(150);
    const ms = random.below(isPaused ? 3 * TTL_MS : 300);
    if (isPaused) cluster.pauseClient(kv, ms);
    await cluster.advance(ms);
    const then = [{ op: "put", key: "page", value: String(fencing) }] as const;
    const result = await kv.transaction({ if: [condition], then }).catch(() => undefined);
    if (result?.succeeded === false) race.refusedCount++;
    if (!result?.succeeded) continue;
    race.writes.push({ stamp: result.results[0]!.version!.stamp, fencing });
    doneCount++;
  }
}

async function disturb(cluster: SimCluster, random: Random): Promise<void> {
  for (let count = 0; count < 4; count++) {
    await cluster.advance(random.below(2500));
    const kind = random.pick(["kill", "pause", "partition"] as const);
    const victim = random.chance(700) && cluster.leader || random.pick(["r1", "r2", "r3"]);
    cluster.fault({ kind, replicas: [victim], forMs: random.between(200, 3000) });
  }
}

function isRising(numbers: readonly number[]): boolean {
  return numbers.every((number, at) => at === 0 || number > numbers[at - 1]!);
}

Deno.test("Eight workers each get a lock under faults, and none writes under a lost one", async () => {
  let refusedCount = 0;
  for (let seed = 0; seed < sized(3, 500); seed++) {
    await using cluster = await start(seed);
    const race: Race = { fencings: [], writes: [], refusedCount: 0 };
    const clients = await Promise.all(Array.from({ length: 8 }, () => cluster.connect()));
    await Promise.all([
      disturb(cluster, Random.of(seed, "faults")),
      ...clients.map((kv, at) => work(cluster, kv, Random.of(seed, `worker ${at}`), race)),
    ]);
    assert(isRising(race.fencings), `seed ${seed}: ${race.fencings}`);
    // A write is under a lost lock if a later holder had acquired the lock before it.
    const late = race.writes.find(({ stamp, fencing }) =>
      race.fencings.some((next) => fencing < next && next < stamp)
    );
    assertEquals(late, undefined, `seed ${seed}`);
    refusedCount += race.refusedCount;
  }
  assert(refusedCount > 0, "no lock was lost");
});

Deno.test("Contenders get a lock in order, and send nothing but renewals while they wait", async () => {
  let scanCount = 0;
  await using cluster = await start(1, (_, line) => scanCount += Number(line.includes('"op":"scan"')));
  const kv = await cluster.connect();
  const first = await kv.lock("a", { ttl_ms: TTL_MS });
  await (await kv.lock("a/b", { timeout_ms: 1000 })).release();
  const order: number[] = [];
  const waiters: Promise<unknown>[] = [];
  for (const number of [1, 2, 3]) {
    const other = await cluster.connect();
    waiters.push(other.lock("a").then((lock) => (order.push(number), lock.release())));
    await cluster.advance(200);
  }
  const before = scanCount;
  await cluster.advance(10 * TTL_MS);
  assertEquals([order, scanCount, first.signal.aborted], [[], before, false]);
  assert(before > 0);
  const releasedMs = cluster.nowMs;
  assert(await first.release());
  await (await kv.lock("a")).release();
  assertEquals(order, [1, 2, 3]);
  assert(cluster.nowMs - releasedMs < 150, `${cluster.nowMs - releasedMs} ms`);
  await Promise.all(waiters);
  assertEquals(await Array.fromAsync(kv.keys("lock/")), []);
});

Deno.test("The signal of a lock aborts one time to live after the last renewal was sent", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const lock = await kv.lock("a", { ttl_ms: TTL_MS });
  const acquiredMs = cluster.nowMs;
  let lostMs = Infinity;
  lock.signal.addEventListener("abort", () => lostMs = cluster.nowMs);
  cluster.fault({ kind: "pause", replicas: ["r1", "r2", "r3"], forMs: 2 * TTL_MS });
  await cluster.advance(2 * TTL_MS);
  assert(lostMs < acquiredMs + TTL_MS && lostMs > acquiredMs + TTL_MS - 100, `${lostMs - acquiredMs} ms`);
  assertMatch(lock.signal.reason.message, /no renewal has succeeded for 2000 ms/);
  assert(!await lock.release());
});

Deno.test("A wait for a lock ends by its time limit, its signal or close, and leaves the line", async () => {
  await using cluster = await start();
  const [kv, other] = [await cluster.connect(), await cluster.connect()];
  const held = await kv.lock("a");
  const late = await assertRejects(() => other.lock("a", { timeout_ms: 500 }), QuartetError, "within 500 ms");
  assertEquals([late.code, late.definite], ["timeout", true]);
  const end = new AbortController();
  const ended = assertRejects(() => other.lock("a", { signal: end.signal }), QuartetError, "aborted");
  await cluster.advance(200);
  end.abort();
  await ended;
  assertEquals(await Array.fromAsync(kv.keys("lock/")), [held.key]);
  const closed = assertRejects(() => other.lock("a"), QuartetError, "closed");
  await cluster.advance(200);
  other.close();
  await closed;
  await assertRejects(() => kv.keyspace("items").lock("a"), QuartetError, "strong");
});

Deno.test("A key that is kept alive outlives its time and its leader, but not its program", async () => {
  await using cluster = await start();
  const [service, registry] = [await cluster.connect(), await cluster.connect()];
  const lease = await service.keepAlive("web/1", "10.0.0.1", { ttl: "5s" });
  const replaced = await service.keepAlive("web/2", "old", { ttl: "5s" });
  await registry.put("web/2", "new");
  cluster.fault({ kind: "kill", replicas: [cluster.leader!], forMs: 3000 });
  await cluster.advance(20_000);
  assertEquals([await registry.get("web/1"), lease.signal.aborted], ["10.0.0.1", false]);
  assertEquals([await replaced.release(), await registry.get("web/2")], [false, "new"]);
  service.close();
  await cluster.advance(5100);
  assertEquals([await registry.get("web/1"), lease.signal.aborted], [undefined, true]);
});

Deno.test("A contender does not wait behind its own key, whose creation was not confirmed", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.put("elected", "yes");
  cluster.fault({
    kind: "slow_disk",
    replicas: ["r1", "r2", "r3"],
    firstMs: 6000,
    lastMs: 6000,
    forMs: 3000,
  });
  const lock = await kv.lock("a", { ttl: "1h", timeout_ms: 30_000 });
  assertEquals(await Array.fromAsync(kv.keys("lock/")), [lock.key]);
});

Deno.test("A wait for a lock ends in time although the cluster has stopped answering", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.lock("a");
  const beginMs = cluster.nowMs;
  const late = assertRejects(() => kv.lock("a", { timeout_ms: 500 }), QuartetError, "within 500 ms");
  await cluster.advance(200);
  cluster.fault({ kind: "pause", replicas: ["r1", "r2", "r3"] });
  await late;
  assert(cluster.nowMs - beginMs <= 1000, `${cluster.nowMs - beginMs} ms`);
});
