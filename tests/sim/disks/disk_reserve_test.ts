/** Tests of whole replicas whose own keys fill their disks. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Request } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const VALUE = "x".repeat(8000);
const DISK_BYTES = 800_000;
const SETTINGS = { segment_bytes: 65_536, value_bytes_max: 8192, store_memory_bytes: 1_048_576 };
/** Three segments, and the entries that the log of a strong keyspace keeps. */
const EMPTY_BYTES = 4.5 * 65_536;

type Mode = "eventual" | "strong";

/** Starts a cluster in which the replicas `small` have small disks. */
async function start(mode: Mode, replicas: number, small: readonly string[]): Promise<SimCluster> {
  const keyspace = { main: { mode } };
  const cluster = await SimCluster.start({ replicas, keyspace, settings: SETTINGS });
  if (small.length > 0) {
    cluster.fault({ kind: "full_disk", replicas: small, growthBytes: DISK_BYTES, bytes: 1e12, forMs: 1e7 });
  }
  await cluster.advance(2000);
  return cluster;
}

async function outcome(cluster: SimCluster, request: Request, through = "r1"): Promise<string> {
  const result = await cluster.request(request, { through });
  return result.ok ? "ok" : `${result.failure.code}: ${result.failure.message}`;
}

/** Puts values until the refusals last, and returns the number of keys. */
async function fill(cluster: SimCluster): Promise<number> {
  let refusedCount = 0;
  for (let count = 0; count < 256;) {
    const result = await outcome(cluster, { op: "put", key: count, value: VALUE });
    if (result === "ok") [count, refusedCount] = [count + 1, 0];
    else {
      assertMatch(result, /^disk_full: .*delete keys/);
      if (++refusedCount === 2) return count;
      await cluster.advance(1500);
    }
  }
  throw new Error("the disk never got full");
}

async function isFull(cluster: SimCluster, through: string): Promise<boolean> {
  const result = await cluster.request({ op: "status" }, { through });
  assert(result.ok && result.value.kind === "status");
  return result.value.status.disk_full;
}

async function compact(cluster: SimCluster): Promise<{ before_bytes: number; after_bytes: number }> {
  const result = await cluster.request({ op: "compact" }, { through: "r1" });
  assert(result.ok && result.value.kind === "compacted", JSON.stringify(result));
  return result.value;
}

for (const mode of ["eventual", "strong"] as const) {
  for (const ids of [["r1"], ["r1", "r2", "r3"]]) {
    Deno.test(`Full disks (${mode}, ${ids.length}): replicas start, answer gets, accept deletes, and fill again`, async () => {
      await using cluster = await start(mode, ids.length, ids);
      const count = await fill(cluster);
      assert(count > 35, `${count} values fit`);
      cluster.fault({ kind: "power", replicas: ids, forMs: 100 });
      await cluster.advance(4000);
      for (let i = 0; i < count; i++) {
        assertEquals(await cluster.get(i), VALUE);
        assertEquals(await outcome(cluster, { op: "delete", key: i }), "ok");
      }
      await cluster.advance(2500);
      for (const id of ids) assert(!await isFull(cluster, id), `${id} is still full`);
      assert(await fill(cluster) > 0.8 * count);
    });
  }

  Deno.test(`The space of expired values (${mode}) comes back without further requests`, async () => {
    await using cluster = await start(mode, 1, []);
    for (let i = 0; i < 100; i++) {
      await outcome(cluster, { op: "put", key: i, value: VALUE, ttl_ms: 5000 });
    }
    await cluster.advance(15_000);
    const { before_bytes } = await compact(cluster);
    assert(before_bytes < EMPTY_BYTES, `${before_bytes} bytes`);
  });

  Deno.test(`compact frees the space of values (${mode}) that were deleted just before`, async () => {
    await using cluster = await start(mode, 1, []);
    for (let i = 0; i < 100; i++) await cluster.put(i, VALUE);
    for (let i = 1; i < 100; i++) await cluster.delete(i);
    const { before_bytes, after_bytes } = await compact(cluster);
    assert(before_bytes > 800_000 && after_bytes < EMPTY_BYTES, `${before_bytes}, then ${after_bytes}`);
    assertEquals(await cluster.get(0), VALUE);
  });
}

Deno.test("A leader with room refuses puts that its followers cannot store, so that deletes still commit", async () => {
  await using cluster = await start("strong", 3, ["r2", "r3"]);
  const count = await fill(cluster);
  const then = Array.from({ length: 20 }, (_, i) => ({ op: "delete", key: count - 1 - i } as const));
  assertEquals(await outcome(cluster, { op: "txn", if: [], then, else: [] }), "ok");
  await cluster.advance(2500);
  await cluster.put(255, VALUE);
});

for (const mode of ["eventual", "strong"] as const) {
  Deno.test(`One small disk (${mode}) stops no writes, keeps its reserve, and catches up after deletes`, async () => {
    await using cluster = await start(mode, 3, ["r1"]);
    for (let i = 0; i < 150; i++) {
      await cluster.until(async () =>
        await outcome(cluster, { op: "put", key: i, value: VALUE }, "r2") === "ok"
      );
    }
    cluster.fault({ kind: "power", replicas: ["r1"], forMs: 100 });
    await cluster.advance(2000);
    assertEquals(await outcome(cluster, { op: "status" }), "ok");
    for (let i = 10; i < 150; i++) await cluster.delete(i, { through: "r2" });
    await cluster.assertConverged({ withinMs: 30_000 });
    await cluster.until(async () => !await isFull(cluster, "r1"));
  });
}

Deno.test("Beyond the margin of the reserve, only deletes that free space are accepted", async () => {
  await using cluster = await start("eventual", 1, []);
  await cluster.put(1, VALUE);
  await cluster.put(2, "x");
  // Another program takes all free space.
  cluster.fault({ kind: "full_disk", replicas: ["r1"], growthBytes: 0, bytes: 1e12, forMs: 1e7 });
  await cluster.advance(200);
  assert(await isFull(cluster, "r1"));
  assertMatch(await outcome(cluster, { op: "delete", key: 2 }), /^disk_full/);
  assertEquals(await outcome(cluster, { op: "delete", key: 1 }), "ok");
});

Deno.test("Strong keyspaces that fill a disk together leave its reserve, so that deletes make room", async () => {
  const names = ["main", "k1", "k2", "k3"];
  await using cluster = await SimCluster.start({
    replicas: 1,
    keyspace: Object.fromEntries(names.map((name) => [name, { keys: "text", mode: "strong" }])),
    settings: { segment_bytes: 524_288, value_bytes_max: 65_536, store_memory_bytes: 4_194_304 },
  });
  cluster.fault({ kind: "full_disk", replicas: ["r1"], growthBytes: 4e6, bytes: 1e12, forMs: 1e7 });
  await cluster.advance(2000);
  const value = "漢".repeat(5000);
  const deletes: Request[] = [];
  await Promise.all(names.map(async (keyspace) => {
    for (let i = 0; await outcome(cluster, { op: "put", keyspace, key: `${i}`, value }) === "ok"; i++) {
      deletes.push({ op: "delete", keyspace, key: `${i}` });
    }
  }));
  await cluster.advance(5000);
  for (const request of deletes) assertEquals(await outcome(cluster, request), "ok");
  await cluster.advance(5000);
  assertEquals(await outcome(cluster, { op: "put", key: "again", value }), "ok");
});
