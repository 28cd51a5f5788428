/** The library beside one sick replica, with default settings, in simulated time. @module */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { TROUBLES } from "../../../src/sim/scenario/draw_sickness.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { SimSockets } from "../../../src/sim/world/sim_sockets.ts";
import { sized } from "../../harness/sized.ts";

const LAYOUTS = {
  eventual: { replicas: 3, keyspace: { main: { keys: "text" } } },
  strong: { replicas: 3, keyspace: { main: { keys: "text", mode: "strong" } } },
  ring: { replicas: 5, keyspace: { main: { keys: "text", partitioner: "consistent-hash", replication: 3 } } },
};
const THREE = ["r1", "r2", "r3"];

interface Call {
  readonly atMs: number;
  readonly isPut: boolean;
  readonly tookMs: number;
  readonly hasFailed: boolean;
}

type Faults = ReturnType<typeof TROUBLES[string]>;

/** 100 calls a second, on a schedule. */
async function load(cluster: SimCluster, kv: KvClient, forMs: number, faults: Faults = []): Promise<Call[]> {
  const calls: Promise<Call>[] = [];
  for (let atMs = 0; atMs < forMs; atMs += 10) {
    const [key, isPut, beginMs] = [`k${calls.length % 997}`, calls.length % 2 === 0, cluster.nowMs];
    const ended = (hasFailed: boolean): Call => ({ atMs, isPut, hasFailed, tookMs: cluster.nowMs - beginMs });
    calls.push((isPut ? kv.put(key, "v") : kv.get(key)).then(() => false, () => true).then(ended));
    for (const fault of faults) if ((fault.atMs ?? 0) === atMs) cluster.fault(fault);
    await cluster.advance(10);
  }
  return await Promise.all(calls);
}

/** On a ring, the replica that the client asks coordinates the most keys. */
async function usedBy(kv: KvClient): Promise<string> {
  const receipts = await Promise.all(Array.from({ length: 30 }, (_, at) => kv.put(`probe${at}`, "v")));
  return [...Map.groupBy(receipts, (each) => each.coordinator)].sort((a, b) =>
    b[1].length - a[1].length
  )[0]![0];
}

/** Seeds in which the client's next replica is the frozen one, and in which the first hedge to a new leader is slow. */
const HARD_SEEDS: Record<string, number> = { "ring, frozen": 10, "strong, stuttering": 11 };

for (const [layout, options] of Object.entries(LAYOUTS)) {
  for (const [name, trouble] of Object.entries(TROUBLES)) {
    Deno.test(`A sick replica costs nothing after 2 s: ${layout}, ${name}`, async () => {
      const all = Array.from({ length: 20 }, (_, at) => at + 1);
      for (const seed of sized([HARD_SEEDS[`${layout}, ${name}`] ?? 1], all)) {
        await using cluster = await SimCluster.start({ seed, ...options });
        const kv = await cluster.connect();
        await load(cluster, kv, 500);
        const ids = [...THREE, "r4", "r5"].slice(0, options.replicas);
        const used = await usedBy(kv);
        const sick = seed % 4 === 2 ? ids.find((id) => id !== used)! : used;
        const calls = await load(cluster, kv, 4000, trouble(sick, ids.filter((id) => id !== sick), 20_000));
        const count = (is: (call: Call) => boolean): number => calls.filter(is).length;
        const seen = {
          seed,
          failed: count(({ hasFailed }) => hasFailed),
          failedLater: count(({ hasFailed, atMs, isPut }) => hasFailed && (atMs >= 2000 || !isPut)),
          slowLater: count(({ tookMs, atMs }) => tookMs > 50 && atMs >= 2000),
          slowGets: count(({ tookMs, isPut }) => tookMs > 250 && !isPut),
        };
        const isEarlyFine = layout === "strong" ? seen.failed === 0 : seen.failed <= 5 && seen.slowGets === 0;
        assert(isEarlyFine && seen.failedLater === 0 && seen.slowLater <= 4, JSON.stringify(seen));
      }
    });
  }
}

const EVERYWHERE: Record<string, Faults> = {
  healthy: [],
  "far apart": THREE.map((id) =>
    TROUBLES["slow links"]!(id, THREE.filter((each) => each !== id), 60_000)[0]!
  ),
  "on slow disks": [{ kind: "slow_disk", replicas: THREE, firstMs: 50, lastMs: 100 }],
  overloaded: THREE.flatMap((id, index) =>
    Array.from(
      { length: 100 },
      (_, at) => ({ kind: "pause", replicas: [id], atMs: 100 * at + 30 * index, forMs: 70 }),
    )
  ),
};

for (const layout of ["eventual", "strong"] as const) {
  for (const [name, faults] of Object.entries(EVERYWHERE)) {
    Deno.test(`If all replicas are ${name}, there are few more requests, and the leader stays: ${layout}`, async () => {
      await using cluster = await SimCluster.start(LAYOUTS[layout]);
      const kv = await cluster.connect();
      await load(cluster, kv, 500);
      const { leader } = cluster;
      using requests = countRequests();
      const calls = await load(cluster, kv, 10_000, faults);
      assert(requests.count() <= 1.05 * calls.length, `${requests.count()} requests`);
      assertEquals([cluster.leader, calls.filter(({ hasFailed }) => hasFailed)], [leader, []]);
    });
  }
}

function countRequests(): { count(): number } & Disposable {
  const { attempt } = SimSockets.prototype;
  let count = 0;
  SimSockets.prototype.attempt = function (...given): void {
    count++;
    attempt.apply(this, given);
  };
  return { count: () => count, [Symbol.dispose]: () => void (SimSockets.prototype.attempt = attempt) };
}

/** The coordinator's clock is ahead, and its writes reach one peer only, which is each of the two in turn. */
function afterLeaving(
  name: string,
  story: (kv: KvClient, leave: () => Promise<void>, cluster: SimCluster) => Promise<void>,
): void {
  Deno.test(`A client that leaves its coordinator ${name}`, async () => {
    for (const index of [0, 1]) {
      await using cluster = await SimCluster.start(LAYOUTS.eventual);
      const kv = await cluster.connect();
      const { coordinator } = await kv.put("k", "old", { level: "ALL" });
      await kv.get("k");
      const peers = [THREE.filter((id) => id !== coordinator)[index]!];
      cluster.fault({ kind: "clock", replicas: [coordinator], skewMs: 5000 });
      cluster.fault({ kind: "slow_link", replicas: [coordinator], peers, delayMs: 900 });
      await story(kv, async () => {
        cluster.fault({ kind: "pause", replicas: [coordinator], forMs: 600 });
        await kv.get("other");
      }, cluster);
    }
  });
}

for (const level of ["QUORUM", "ONE"] as const) {
  afterLeaving(`reads at ONE what it has put at ${level}`, async (kv, leave) => {
    await kv.put("k", "new", { level });
    await leave();
    assertEquals(await kv.get("k", { level: "ONE" }), "new");
  });
}

afterLeaving("keeps the order of its puts, and soon joins them again", async (kv, leave) => {
  const first = await kv.put("k", "first");
  await leave();
  const [second] = await Promise.all([kv.put("k", "second"), kv.put("l", "v")]);
  assertNotEquals(second.coordinator, first.coordinator);
  assertEquals(await kv.get("k", { level: "QUORUM" }), "second");
  using requests = countRequests();
  await Promise.all([kv.put("k", "v"), kv.put("l", "v")]);
  assertEquals(requests.count(), 1);
});

afterLeaving("does not let a put that is still there undo a later one", async (kv, leave) => {
  const [left, first] = [leave(), kv.put("k", "first")];
  await left;
  await Promise.all([first, kv.put("k", "second")]);
  assertEquals(await kv.get("k"), "second");
});

afterLeaving("does not undo its delete with expire", async (kv, leave) => {
  const [left, deleted] = [leave(), kv.delete("k")];
  await left;
  await Promise.all([deleted, kv.expire("k", "1h")]);
  assertEquals(await kv.get("k"), undefined);
});

afterLeaving("acknowledges no put that one with a short timeout will undo", async (kv, leave, cluster) => {
  const [left, first] = [leave(), kv.put("k", "first", { timeout_ms: 400 }).catch(() => {})];
  await left;
  const isAcknowledged = await kv.put("k", "second").then(() => true, () => false);
  await Promise.all([first, cluster.advance(2000)]);
  assert(!isAcknowledged || await kv.get("k") === "second");
});

afterLeaving("waits for a put at ONE that is under way", async (kv, leave) => {
  const [, first] = await Promise.all([leave(), kv.put("k", "new", { level: "ONE" })]);
  assertEquals((await kv.put("l", "v")).coordinator, first.coordinator);
  assertEquals(await kv.get("k", { level: "ONE" }), "new");
});

Deno.test("A client does not turn to a replica that was cut off before its writes", async () => {
  for (const index of [0, 1]) {
    await using cluster = await SimCluster.start(LAYOUTS.eventual);
    const kv = await cluster.connect();
    const { coordinator } = await kv.put("k", "old", { level: "ALL" });
    await kv.get("k");
    cluster.partition([THREE.filter((id) => id !== coordinator)[index]!]);
    await kv.put("k", "new");
    await cluster.advance(13_000);
    cluster.fault({ kind: "pause", replicas: [coordinator], forMs: 100 });
    assertEquals(await kv.get("k", { level: "ONE" }), "new");
  }
});

Deno.test("A strong write is not called refused if a second replica may have taken it", async () => {
  await using cluster = await SimCluster.start(LAYOUTS.strong);
  const clients = await Promise.all(Array.from({ length: 150 }, () => cluster.connect()));
  await Promise.all(clients.map((kv) => kv.put("k", "v")));
  const [cut, killed] = THREE.filter((id) => id !== cluster.leader);
  cluster.fault({ kind: "partition", replicas: [cut!], forMs: 6000 });
  await cluster.advance(1000);
  cluster.fault({ kind: "kill", replicas: [killed!] });
  const errors = await Promise.all(
    clients.map((kv, at) => kv.increment(`n${at}`, 1, { timeout_ms: 2000 + 2 * at }).catch((error) => error)),
  );
  await cluster.advance(8000);
  for (const [at, { definite }] of errors.entries()) {
    if (definite) assertEquals(await cluster.get(`n${at}`), undefined);
  }
});

Deno.test("The clients of a dead replica spread over the others", async () => {
  await using cluster = await SimCluster.start(LAYOUTS.eventual);
  const moved: KvClient[] = [];
  while (moved.length < 12) {
    const kv = await cluster.connect();
    if ((await kv.put("k", "v")).coordinator === "r1") moved.push(kv);
  }
  cluster.fault({ kind: "kill", replicas: ["r1"] });
  const receipts = await Promise.all(moved.map((kv) => kv.put("k", "v")));
  assertEquals(new Set(receipts.map(({ coordinator }) => coordinator)), new Set(["r2", "r3"]));
});

Deno.test("A busy client stays through a short pause of its coordinator, and leaves in a long one", async () => {
  await using cluster = await SimCluster.start(LAYOUTS.eventual);
  const kv = await cluster.connect();
  const { coordinator } = await kv.put("k", "v");
  for (const forMs of [120, 600]) {
    for (let round = 0; round < 12; round++) await Promise.all(Array.from({ length: 64 }, () => kv.get("k")));
    cluster.fault({ kind: "pause", replicas: [coordinator], forMs });
    await kv.get("k");
    assertEquals((await kv.put("k", "v")).coordinator === coordinator, forMs === 120);
  }
});
