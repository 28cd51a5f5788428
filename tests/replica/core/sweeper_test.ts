/** Tests of the pace at which expired values and tombstones are removed: `src/replica/core/sweeper.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { ReplicaStage, type StageOptions } from "../../harness/replica_stage.ts";

const TEXT = { keys: "text" };
const SETTINGS = {
  segment_bytes: 65_536,
  value_bytes_max: 16_384,
  tombstone_grace_ms: 50,
  anti_entropy_interval_ms: 100,
};

function alone(options: StageOptions = {}): ReplicaStage {
  return ReplicaStage.whole({ memberCount: 1, main: TEXT, settings: SETTINGS, ...options });
}

function putExpiring(stage: ReplicaStage, prefix: string, count: number, keyspace = "main"): void {
  stage.requestTogether(Array.from({ length: count }, (_, index) => (
    { op: "put", keyspace, key: `${prefix}/${index}/`.padEnd(1000, "k"), value: "1", ttl_ms: 100 }
  )));
}

Deno.test("Removal keeps up with puts of long keys with a TTL, on a disk that syncs once per tick", () => {
  const stage = alone();
  stage.disk.isHeld = true;
  const perSync = 100;
  let mostCount = 0;
  for (let round = 0; round < 36; round++) {
    putExpiring(stage, String(round).padStart(2), perSync);
    stage.tick(50);
    stage.disk.sync();
    mostCount = Math.max(mostCount, stage.disk.keys("d").length);
  }
  assert(stage.counter("values_expired") > 26 * perSync, `${stage.counter("values_expired")} values expired`);
  assert(mostCount < 25 * perSync, `${mostCount} keys piled up`);
});

Deno.test("A backlog is removed without waiting for ticks, in small batches, and then nothing is written", () => {
  const stage = alone();
  putExpiring(stage, "burst", 1000);
  stage.disk.batchSizes.length = 0;
  for (let tick = 0; tick < 12; tick++) stage.tick(50);
  assertEquals(stage.disk.keys("d").length, 0);
  assertEquals([stage.counter("values_expired"), stage.counter("tombstones_collected")], [1000, 1000]);
  assert(Math.max(...stage.disk.batchSizes) <= 64);
  stage.tick(3000);
  stage.disk.batchSizes.length = 0;
  stage.tick(1000);
  assertEquals(stage.disk.batchSizes, []);
});

Deno.test("Many keyspaces with a few expiring keys do not slow down the removal in a busy one", () => {
  const names = Array.from({ length: 20 }, (_, index) => `k${index}`);
  const stage = alone({ others: Object.fromEntries(names.map((name) => [name, TEXT])) });
  putExpiring(stage, "burst", 500);
  for (let tick = 0; tick < 12; tick++) {
    for (const name of names) putExpiring(stage, `${tick}`, 1, name);
    stage.tick(50);
  }
  assertEquals(stage.disk.keys("dmain\0").length, 0);
});

Deno.test("A removal that the disk has refused is repeated when there is room", () => {
  const stage = alone();
  putExpiring(stage, "burst", 200);
  for (const roomBytes of [5000, 20_000, Infinity]) {
    assertEquals(stage.disk.keys("d").length, 200);
    stage.disk.roomBytes = roomBytes;
    for (let tick = 0; tick < 40; tick++) stage.tick(50);
  }
  assertEquals(stage.disk.keys("d").length, 0);
});
