/** Tests of `src/client/library/lock.ts` and `lease.ts`, in simulated clusters. @module */
import { assert, assertEquals, assertMatch, assertRejects } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import type { Lock } from "../../../src/client/library/lock.ts";
import { LockLine } from "../../../src/client/library/lock_line.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { Application } from "../../../src/sim/clients/application.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { sized } from "../../harness/sized.ts";
import { attemptFault } from "../../harness/random_fault.ts";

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
    attemptFault(cluster, { kind, replicas: [victim], forMs: random.between(200, 3000) });
  }
}

function mustNotRun(): never {
  throw new Error("the work ran");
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
  assertEquals([late.code, late.definite, late.held], ["timeout", true, true]);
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
  assert(!(await late).held);
  assert(cluster.nowMs - beginMs <= 1000, `${cluster.nowMs - beginMs} ms`);
});

Deno.test("tryLock tells a held lock from a cluster that is down", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const tries = await Promise.all([1, 2, 3].map(() => kv.tryLock("a")));
  const keys = tries.flatMap((lock) => lock?.key ?? []);
  assertEquals([keys.length, await Array.fromAsync(kv.keys("lock/"))], [1, keys]);
  cluster.fault({ kind: "kill", replicas: ["r1", "r2"] });
  assert(!(await assertRejects(() => kv.tryLock("a"), QuartetError)).held);
});

Deno.test("A contender waits for a holder of 0.2.0, among the keys of locks with longer names", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  for (const name of ["0", "1", "2", "~", "~1", "~9", "é"]) await kv.lock(`a/${name}`);
  await kv.put("lock/a/f81d4fae", "");
  assertEquals(await kv.tryLock("a"), undefined);
  const waiting = kv.lock("a");
  await cluster.advance(500);
  await kv.delete("lock/a/f81d4fae");
  await waiting;
  assertEquals(await kv.tryLock("a"), undefined);
});

Deno.test("What a waiter scans does not grow with the line", async () => {
  let scanned = 0;
  await using cluster = await start();
  const kv = await cluster.connect();
  const { attempt } = Application.prototype;
  using _counting = replacing("attempt", function (this: Application, sent, done): void {
    attempt.call(this, sent, (ms, end) => {
      if (sent.request.op === "scan") scanned += JSON.stringify(end).length;
      done(ms, end);
    });
  });
  const costOf = async (length: number): Promise<number> => {
    scanned = 0;
    await Promise.all(Array.from({ length }, async () => (await kv.lock("a")).release()));
    return scanned / length;
  };
  const [few, many] = [await costOf(10), await costOf(60)];
  assert(many < 1.5 * few, `${few} and ${many} bytes`);
});

function replacing<Name extends "attempt" | "wallMs">(name: Name, method: Application[Name]): Disposable {
  const before = Application.prototype[name];
  Application.prototype[name] = method;
  return { [Symbol.dispose]: () => void (Application.prototype[name] = before) };
}

Deno.test("The signal of a lock aborts after a sleep, which only the time of day shows", async () => {
  await using cluster = await start();
  const { signal } = await (await cluster.connect()).lock("a", { ttl: "5m" });
  using _slept = replacing("wallMs", () => cluster.nowMs + 3_600_000);
  await cluster.advance(600);
  assert(signal.aborted);
});

Deno.test("A lease leaves its successor's key alone, and is released during a renewal", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const old = await kv.keepAlive("web", "same");
  await kv.keepAlive("web", "same");
  assertEquals([await old.release(), await kv.get("web")], [false, "same"]);
  for (let ms = 85; ms < 105; ms++) {
    const lease = await kv.keepAlive("brief", "x", { ttl_ms: 300 });
    await cluster.advance(ms);
    assertEquals([await lease.release(), await kv.get("brief")], [true, undefined]);
  }
});

Deno.test("A registration returns after it has lapsed, yields to a successor, and renews unseen", async () => {
  await using cluster = await start();
  const [kv, other] = [await cluster.connect(), await cluster.connect()];
  const seen = Array.fromAsync(
    other.watch({ key: "web", after: "0", renewals: false }),
    ({ value }) => value,
  );
  const service = await kv.register("web", "old", { ttl_ms: TTL_MS });
  cluster.pauseClient(kv, 2 * TTL_MS);
  await cluster.advance(4 * TTL_MS);
  assertEquals(service.problem, undefined);
  await other.register("web", "new", { ttl_ms: TTL_MS });
  await cluster.advance(2 * TTL_MS);
  assert(service.problem !== undefined && !await service.release());
  other.close();
  assertEquals(await seen, ["old", undefined, "old", "new"]);
});

Deno.test("The keys of a lock name the host and process of each contender, and last the holder", async () => {
  await using cluster = await start();
  const [first, second] = [await cluster.connect(), await cluster.connect()];
  const lock = await first.lock("a");
  const waiting = second.lock("a");
  await cluster.advance(500);
  const entries = await Array.fromAsync(first.scan("lock/a/"));
  assertEquals(entries.map(({ key }) => key.split("@")[1]), ["application2:1", "application1:1"]);
  // Other contenders read the value as a number, and would overlook a holder with any other value.
  for (const { value } of entries) assertMatch(value, /^\d+$/);
  await lock.release();
  assertEquals((await waiting).key, entries[0]!.key);
});

Deno.test("The key of a lock has no slash after its name, and omits an owner that does not fit", () => {
  const keyOf = (name: string, host: string) => new LockLine(name, { host, pid: 7 }).keyOf(1);
  assertEquals(keyOf("a", 'über/x "y".lab'), "lock/a/~9007199254740990@über_x__y_.lab:7");
  // The key has 23 bytes besides the name and the owner, and "é" has two.
  const name = "é".repeat(498);
  assertEquals(keyOf(name, "é"), `${new LockLine(name).keyOf(1)}@é:7`);
  assertEquals(keyOf(`${name}x`, "é"), new LockLine(`${name}x`).keyOf(1));
});

Deno.test("withLock holds the lock during the work, and releases it however the work ends", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const seen = await kv.withLock("a", { ttl_ms: TTL_MS }, async (lock) => {
    await cluster.advance(3 * TTL_MS);
    return { isLost: lock.signal.aborted, rival: await kv.tryLock("a") };
  });
  assertEquals(seen, { isLost: false, rival: undefined });
  assertEquals(await kv.count("lock/"), 0);
  assertEquals(await kv.withLock("a", () => 7), 7);
  assertEquals(await kv.withLock("a", undefined, () => 8), 8);
  for (const work of [() => JSON.parse("{"), () => Promise.reject(new SyntaxError())]) {
    await assertRejects(() => kv.withLock("a", work), SyntaxError);
    assertEquals(await kv.count("lock/"), 0);
  }
  await kv.lock("a");
  const late = () => kv.withLock("a", { timeout_ms: 500 }, mustNotRun);
  assert((await assertRejects(late, QuartetError)).held);
});

Deno.test("withLock rejects if the lock was lost during the work, even if no renewal has noticed", async () => {
  await using cluster = await start();
  const [kv, other] = [await cluster.connect(), await cluster.connect()];
  const expire = (): Promise<void> => {
    cluster.pauseClient(kv, 2 * TTL_MS);
    return cluster.advance(2 * TTL_MS);
  };
  const losses: ((lock: Lock) => unknown)[] = [
    expire,
    (lock) => expire().then(() => lock.release()),
    (lock) => other.delete(lock.key),
    () => kv.close(),
  ];
  for (const lose of losses) {
    const error = await assertRejects(() => kv.withLock("a", { ttl_ms: TTL_MS }, lose), QuartetError, "lost");
    assertEquals([error.code, error.definite], ["conflict", false]);
  }
});

Deno.test("withLock resolves if the work releases the lock, or if only the release fails", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  assert(await kv.withLock("a", (lock) => lock.release()));
  const outage = (): void =>
    cluster.fault({ kind: "pause", replicas: ["r1", "r2", "r3"], forMs: 2 * TTL_MS });
  await kv.withLock("a", { ttl_ms: TTL_MS }, outage);
});

Deno.test("The condition of a lost lease fails, although a successor has the same value", async () => {
  await using cluster = await start();
  const [kv, other] = [await cluster.connect(), await cluster.connect()];
  const { condition } = await kv.keepAlive("web", "same", { ttl_ms: TTL_MS });
  assert((await kv.transaction({ if: [condition] })).succeeded);
  cluster.pauseClient(kv, 2 * TTL_MS);
  await cluster.advance(1.5 * TTL_MS);
  const successor = await other.keepAlive("web", "same");
  assert(!(await kv.transaction({ if: [condition] })).succeeded);
  assert((await other.transaction({ if: [successor.condition] })).succeeded);
});

Deno.test("drain waits for the work of withLock, and for its release", async () => {
  await using cluster = await start();
  const [kv, other] = [await cluster.connect(), await cluster.connect()];
  const working = kv.withLock("a", () => cluster.advance(2000));
  await cluster.advance(1000);
  assertEquals(await other.count("lock/"), 1);
  assert(await kv.drain());
  assertEquals(await other.count("lock/"), 0);
  await working;
});

Deno.test("A call that would not run its work, or would ignore an argument, takes no lock", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const work = mustNotRun;
  const refusalOf = async (method: "lock" | "tryLock" | "withLock", args: unknown[]): Promise<string> => {
    const error = await assertRejects(() => Reflect.apply(kv[method], kv, ["a", ...args]), QuartetError);
    assertEquals(error.code, "malformed_request");
    return error.message;
  };
  for (const args of [[work], [{}, work], [undefined, work], [5000, {}, work]]) {
    assertMatch(await refusalOf("lock", args), /withLock/);
    assertMatch(await refusalOf("tryLock", args), /withLock/);
  }
  const signal = new AbortController().signal;
  const wrong = [[], [{}], [work, {}], [work, work], [{}, work, 1], [{}, Promise.resolve()], [5000, work]];
  for (const args of [...wrong, [signal, work], [{ level: "ONE" }, work], [{ wait: 1 }, work]]) {
    await refusalOf("withLock", args);
  }
  assertEquals(await kv.count("lock/"), 0);
  // `map` passes the index and the array too.
  await Promise.all(["b", "c"].map((name, ...rest) => Reflect.apply(kv.lock, kv, [name, {}, ...rest])));
});
