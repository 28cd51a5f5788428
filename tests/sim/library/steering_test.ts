/** The library beside one sick replica, with default settings, in simulated time. @module */
import { assert, assertEquals } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { TROUBLES } from "../../../src/sim/scenario/draw_sickness.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { countRequests } from "../../harness/count_requests.ts";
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
    for (const { atMs: dueMs = 0, ...fault } of faults) if (dueMs === atMs) cluster.fault(fault);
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

for (const [layout, options] of Object.entries(LAYOUTS)) {
  for (const [name, trouble] of Object.entries(TROUBLES)) {
    Deno.test(`A sick replica costs nothing after 2 s: ${layout}, ${name}`, async () => {
      for (let seed = 1; seed <= sized(1, 20); seed++) {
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
