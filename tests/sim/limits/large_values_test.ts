/** Bulk work on values of 1 MB, under the simulator's limit for the reads of one turn (`read_meter.ts`). @module */
import { assert, assertEquals } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import type { ConfigStatus } from "../../../src/protocol/agreed.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { copyOf, jobCluster, keyspaceOf } from "../../harness/backups.ts";

const COUNT = 40;
const VALUE = "x".repeat(1_000_000);
const EVENTUAL = { keys: "text" };
const STRONG = { keys: "text", mode: "strong" };

/** Tests work on the keyspace `docs`. The store has little memory, so that values come from the disk. */
function bulkTest(name: string, docs: ClusterTable, work: (cluster: SimCluster) => Promise<void>): void {
  Deno.test(`${name} reads few large values in one turn`, async () => {
    const violations: string[] = [];
    await using cluster = await SimCluster.start({
      replicas: docs.mode === "strong" ? 3 : 2,
      keyspace: { main: {}, docs },
      settings: { store_memory_bytes: 16 * 1024 * 1024, tombstone_grace_ms: 2000 },
      onTrace: (_atMs, line) => void (line.startsWith("VIOLATED") && violations.push(line)),
    });
    await work(cluster);
    assertEquals(violations, []);
  });
}

async function must(cluster: SimCluster, request: Request): Promise<void> {
  const result = await cluster.request(request, { through: "r1" });
  assert(result.ok, JSON.stringify(result));
}

async function fill(
  cluster: SimCluster,
  { isBytes = false, ...options }: { isBytes?: boolean; level?: "ONE"; ttl_ms?: number; value?: string } = {},
): Promise<void> {
  for (let i = 0; i < COUNT; i++) {
    await must(cluster, {
      op: "put",
      keyspace: "docs",
      key: isBytes ? i : `doc ${i}`,
      value: VALUE,
      ...options,
    });
  }
}

async function configOf(cluster: SimCluster): Promise<ConfigStatus> {
  const result = await cluster.request({ op: "config" }, { through: "r2" });
  assert(result.ok && result.value.kind === "config");
  return result.value.config;
}

/** Changes the keyspace, or purges it, and waits for the end of the change. */
async function change(cluster: SimCluster, edit: ClusterTable | "purge"): Promise<void> {
  const { number, content } = await configOf(cluster);
  const { main, docs } = content.keyspace as Record<string, ClusterTable>;
  const keyspace = edit === "purge" ? { main } : { main, docs: { ...docs, ...edit } };
  const purge = edit === "purge" ? ["docs"] : undefined;
  await must(cluster, { op: "configure", number, content: { ...content, keyspace }, purge });
  await cluster.until(async () => {
    const now = await configOf(cluster);
    return now.number > number && now.step === undefined && now.running === now.number;
  }, { withinMs: 60_000 });
}

/** Gives the background work time, and checks how many large values r2 has then. */
async function assertHeld(cluster: SimCluster, count: number): Promise<void> {
  await cluster.advance(20_000);
  const held = [...cluster.held("r2", "docs").values()];
  assertEquals(held.filter((copy) => JSON.stringify(copy).length > VALUE.length).length, count);
}

for (const keys of ["text", "byte"]) {
  bulkTest(`A move of ${keys} keys`, { keys, partitioner: "all", replication: 1 }, async (cluster) => {
    await fill(cluster, { isBytes: keys === "byte" });
    await change(cluster, { replication: 2 });
    await assertHeld(cluster, COUNT);
    await change(cluster, { replication: 1 });
    await assertHeld(cluster, 0);
  });
}

for (
  const [name, without] of [["Anti-entropy", "hinted_handoff"], ["Hinted handoff", "anti_entropy"]] as const
) {
  bulkTest(name, { ...EVENTUAL, [without]: false }, async (cluster) => {
    await fill(cluster);
    for (const value of [VALUE, "small"]) {
      cluster.partition(["r2"]);
      await cluster.advance(3000);
      await fill(cluster, { level: "ONE", value });
      cluster.heal();
      await cluster.advance(20_000);
      await cluster.assertConverged({ withinMs: 0 });
    }
  });
}

bulkTest(
  "A dry run of a repair",
  { ...EVENTUAL, hinted_handoff: false, anti_entropy: false },
  async (cluster) => {
    await fill(cluster);
    cluster.partition(["r2"]);
    await cluster.advance(3000);
    await fill(cluster, { level: "ONE", value: "small" });
    cluster.heal();
    await cluster.advance(3000);
    await must(cluster, { op: "repair", keyspace: "docs", dry_run: true });
  },
);

bulkTest("A range delete, also just after a restart,", STRONG, async (cluster) => {
  await fill(cluster, { ttl_ms: 1e9 });
  // Empty the Raft log, which a start reads at once.
  await cluster.request({ op: "compact" }, { through: "r2" });
  cluster.fault({ kind: "kill", replicas: ["r2"], forMs: 100 });
  await cluster.advance(50);
  await cluster.request({ op: "delete_range", keyspace: "docs", prefix: "doc" }, { through: "r1" });
  await assertHeld(cluster, 0);
});

bulkTest("The audit of a move", { ...EVENTUAL, partitioner: "all" }, async (cluster) => {
  await fill(cluster);
  cluster.fault({ kind: "slow_link", replicas: ["r2"], delayMs: 30 });
  let isOver = false;
  const move = change(cluster, { replication: 1 }).finally(() => isOver = true);
  await cluster.advance(400);
  // Lists pile up while their receiver is busy, as it is when its disk is slow.
  while (!isOver) {
    await cluster.advance(50);
    cluster.fault({ kind: "pause", replicas: ["r1"], forMs: 400 });
    await cluster.advance(400);
  }
  await move;
});

for (const [kind, docs] of [["an eventual", EVENTUAL], ["a strong", STRONG]] as const) {
  bulkTest(`A refill, scan, backup or purge of ${kind} keyspace`, docs, async (cluster) => {
    await fill(cluster);
    await cluster.advance(3000);
    cluster.fault({ kind: "wipe", replicas: ["r2"], forMs: 500 });
    assertEquals(cluster.held("r2", "docs").size, 0);
    await assertHeld(cluster, COUNT);
    await must(cluster, { op: "scan", keyspace: "docs", keys_only: true });
    const ids = docs === STRONG ? ["r1", "r2", "r3"] : ["r1", "r2"];
    const copy = await copyOf(await jobCluster(cluster, ids), { keyspace: keyspaceOf("docs", docs, ids) });
    assertEquals(copy.entries.length, COUNT);
    await change(cluster, "purge");
    await cluster.advance(5000);
  });

  bulkTest(`Expiry in ${kind} keyspace`, docs, async (cluster) => {
    await fill(cluster, { ttl_ms: 5000 });
    // All values are due when the replicas go on.
    cluster.fault({ kind: "pause", replicas: ["r1", "r2"], forMs: 6000 });
    await assertHeld(cluster, 0);
  });
}

Deno.test("Many puts are refused as one entry only if they replace large values", async () => {
  await using cluster = await SimCluster.start({ replicas: 1, keyspace: { docs: STRONG } });
  const keysOf = (prefix: string): string[] =>
    Array.from({ length: 200 }, (_, at) => `${prefix}${1000 + at}`);
  for (const key of keysOf("large")) {
    await must(cluster, { op: "put", keyspace: "docs", key, value: VALUE.slice(0, 50_000) });
  }
  const outcomeOf = async (keys: readonly string[]): Promise<string> => {
    const result = await cluster.request({ op: "put_many", entries: keys.map((key) => [key, "v"]) });
    return result.ok ? "ok" : result.failure.code;
  };
  assertEquals(await outcomeOf(keysOf("large")), "too_large");
  assertEquals(await outcomeOf(keysOf("small")), "ok");
  assertEquals(await outcomeOf(keysOf("large").slice(0, 128)), "ok");
});
