/** A client that keeps to one replica reads its own writes in every step of a move. @module */
import { assert, assertEquals } from "@std/assert";
import type { ClusterTable } from "../../../src/config/agreed.ts";
import type { ConfigStatus } from "../../../src/protocol/agreed.ts";
import type { Level } from "../../../src/protocol/level.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const IDS = ["r1", "r2", "r3", "r4", "r5"];
const RING = { keys: "text", partitioner: "consistent-hash" };

async function configOf(cluster: SimCluster): Promise<ConfigStatus> {
  const result = await cluster.request({ op: "config" }, { through: "r1" });
  assert(result.ok && result.value.kind === "config", JSON.stringify(result));
  return result.value.config;
}

async function move(cluster: SimCluster, edits: ClusterTable): Promise<void> {
  const { number, content } = await configOf(cluster);
  const request = { op: "configure", number, content: { ...content, ...edits } } as const;
  const result = await cluster.request(request, { through: "r1" });
  assert(result.ok, JSON.stringify(result));
  await cluster.until(async () => {
    const { step, number, running } = await configOf(cluster);
    return step === undefined && running === number;
  });
}

/** Writes a key and reads it back. The rounds take turns with puts, batches and deletes. */
async function showsWrite(
  cluster: SimCluster,
  { through, key, level, round }: { through: string; key: string; level: Level; round: number },
): Promise<boolean> {
  const value = `v${round}`;
  const write = ([
    { op: "put", key, value },
    { op: "put_many", entries: [[key, value]] },
    { op: "delete", key },
  ] as const)[round % 3]!;
  const written = await cluster.request({ ...write, level: "ONE" }, { through });
  assert(written.ok, JSON.stringify(written));
  const expected = write.op === "delete" ? undefined : value;
  if (round % 2 === 0) return await cluster.get(key, { through, level }) === expected;
  const read = await cluster.request({ op: "get_many", keys: [key], level }, { through });
  assert(read.ok && read.value.kind === "values", JSON.stringify(read));
  return (read.value.values[0] ?? undefined) === expected;
}

/** The gets that miss their client's write during a move. r5 has no clients, because it may leave. */
async function missesDuring(cluster: SimCluster, edits: ClusterTable): Promise<string[]> {
  const misses: string[] = [];
  let isOver = false;
  const client = async (through: string, level: Level, index: number): Promise<void> => {
    for (let round = 0; !isOver; round++) {
      const key = `${through} ${level} ${index}`;
      if (!await showsWrite(cluster, { through, key, level, round })) misses.push(`${key}, round ${round}`);
    }
  };
  const levels = ["ONE", "ONE", "ONE", "QUORUM"] as const;
  const clients = IDS.slice(0, 4).flatMap((id) => levels.map((level, index) => client(id, level, index)));
  await Promise.all([...clients, move(cluster, edits).finally(() => isOver = true)]);
  return misses;
}

for (const coordination of ["asked", "spread"]) {
  Deno.test(`A get shows its client's write during each kind of move, with coordination ${coordination}`, async () => {
    const placed = (table: ClusterTable) => ({ keyspace: { main: { ...RING, coordination, ...table } } });
    const members = (count: number): ClusterTable => ({
      replica: IDS.slice(0, count).map((id) => ({ id, address: `sim:${id.slice(1)}` })),
    });
    await using cluster = await SimCluster.start({ seed: 1, replicas: 5, ...placed({ replication: 1 }) });
    cluster.fault({ kind: "slow_disk", replicas: IDS, firstMs: 5, lastMs: 60 });
    const moves = [
      placed({ replication: 4 }),
      placed({ replication: 2 }),
      members(4),
      members(5),
      placed({ replication: 3, partitioner: "all" }),
    ];
    const misses: string[][] = [];
    for (const edits of moves) misses.push(await missesDuring(cluster, edits));
    assertEquals(misses, moves.map(() => []));
  });
}

Deno.test("A get shows its client's write while the coordination changes", async () => {
  const placed = (coordination: string) => ({
    keyspace: { main: { ...RING, replication: 4, coordination } },
  });
  await using cluster = await SimCluster.start({ seed: 1, replicas: 5, ...placed("asked") });
  cluster.fault({ kind: "slow_disk", replicas: IDS, firstMs: 5, lastMs: 60 });
  assertEquals(await missesDuring(cluster, placed("spread")), []);
  assertEquals(await missesDuring(cluster, placed("asked")), []);
});
