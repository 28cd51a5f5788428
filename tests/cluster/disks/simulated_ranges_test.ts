/** Tests of range deletes on whole replicas, whose stores hide the ranges in their tables. @module */
import { assert, assertEquals } from "@std/assert";
import type { Request } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { copyOf, jobCluster, keyspaceOf } from "../../harness/backups.ts";

const IDS = ["r1", "r2", "r3"];
const MAIN = { keys: "text", mode: "strong" };
const VALUE = "x".repeat(200);

/** Runs a test on replicas with small memtables, and fails it if an invariant of the simulator breaks. */
function rangeTest(name: string, body: (cluster: SimCluster) => Promise<void>): void {
  Deno.test(name, async () => {
    const violations: string[] = [];
    await using cluster = await SimCluster.start({
      replicas: 3,
      keyspace: { main: MAIN },
      settings: { segment_bytes: 65_536, value_bytes_max: 16_384, store_memory_bytes: 600_000 },
      onTrace: (_atMs, line) => void (line.startsWith("VIOLATED") && violations.push(line)),
    });
    await cluster.until(() => cluster.leader !== undefined);
    await body(cluster);
    assertEquals(violations, []);
  });
}

/** Puts keys with a long TTL, in batches, until one is refused. Returns their number. */
async function fill(cluster: SimCluster, prefix: string, countMax: number): Promise<number> {
  let count = 0;
  for (; count < countMax; count += 25) {
    const entries = Array.from(
      { length: 25 },
      (_, at) => [`${prefix}${10_000 + count + at}`, VALUE, 1e9] as const,
    );
    const result = await cluster.request({ op: "put_many", entries });
    const isStored = result.ok && result.value.kind === "answers" &&
      result.value.answers.every((each) => typeof each === "number" || each.ok);
    if (!isStored) break;
  }
  return count;
}

async function deleted(cluster: SimCluster, prefix: string): Promise<number> {
  const result = await cluster.request({ op: "delete_range", prefix });
  assert(result.ok && result.value.kind === "deleted", JSON.stringify(result));
  return result.value.deleted;
}

async function keysOf(
  cluster: SimCluster,
  scan: Omit<Extract<Request, { op: "scan" }>, "op">,
): Promise<unknown[]> {
  const result = await cluster.request(
    { op: "scan", keys_only: true, ...scan },
    { through: cluster.leader! },
  );
  assert(result.ok && result.value.kind === "page", JSON.stringify(result));
  return result.value.page.entries.map(({ key }) => key);
}

rangeTest("Scans, backups, Raft snapshots and restarts respect a deleted range", async (cluster) => {
  for (const key of ["a", "c"]) await cluster.put(key, "kept");
  await fill(cluster, "b/", 1500);
  await keysOf(cluster, { snapshot: "before", limit: 1 });
  assertEquals(await deleted(cluster, "b/"), 1500);
  await cluster.put("b/10700", "new");
  const left = ["a", "b/10700", "c"];
  assertEquals(await keysOf(cluster, { snapshot: "before", after: "b/11498" }), ["b/11499", "c"]);
  assertEquals(await keysOf(cluster, { snapshot: "after" }), left);
  assertEquals(await keysOf(cluster, { reverse: true }), left.toReversed());
  const copy = await copyOf(await jobCluster(cluster, IDS), { keyspace: keyspaceOf("main", MAIN, IDS) });
  assertEquals(copy.entries.map(({ key }) => key), left);
  for (const fault of [{ kind: "kill", replicas: IDS }, { kind: "wipe", replicas: ["r2"] }] as const) {
    cluster.fault({ ...fault, forMs: 100 });
    await cluster.advance(8000);
    for (const id of IDS) assertEquals([...cluster.held(id).keys()], left, `${id} after a ${fault.kind}`);
  }
});

rangeTest(
  "A range that is deleted while a snapshot of it is being sent is gone on its receiver",
  async (cluster) => {
    await fill(cluster, "b/", 1500);
    await cluster.advance(3000);
    const wiped = cluster.leader === "r2" ? "r3" : "r2";
    cluster.fault({ kind: "wipe", replicas: [wiped], forMs: 100 });
    cluster.fault({ kind: "slow_link", replicas: [wiped], delayMs: 50 });
    while (cluster.held(wiped).size === 0) await cluster.advance(20);
    assert(cluster.held(wiped).size < 1500, "the snapshot is under way");
    assertEquals(await deleted(cluster, "b/"), 1500);
    await cluster.advance(10_000);
    assertEquals(cluster.held(wiped).size, 0);
  },
);

/** Puts keys until even a pause for compactions makes no room for more. Returns their number. */
async function fillUp(cluster: SimCluster, prefix: string): Promise<number> {
  let count = 0;
  for (let round = 0;; round++) {
    const added = await fill(cluster, `${prefix}${round}/`, Infinity);
    if (added === 0) return count;
    count += added;
    await cluster.advance(12_000);
  }
}

rangeTest("Full disks admit a range delete, and its space comes back", async (cluster) => {
  cluster.fault({ kind: "full_disk", replicas: IDS, bytes: 1e15, growthBytes: 800_000 });
  const count = await fillUp(cluster, "a/");
  assert(await deleted(cluster, "a/") >= count);
  await cluster.advance(12_000);
  const again = await fillUp(cluster, "b/");
  assert(count > 1024 && again > 0.8 * count, `${again} keys fit after the delete, and ${count} before`);
});
