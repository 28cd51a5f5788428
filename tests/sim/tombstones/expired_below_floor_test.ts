/**
 * Tests of passes that meet an expired version whose stamp is below the kept floor, and whose expiry time is above
 * it: `KeptFloors.siftPassed` (H14).
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { isProvisional } from "../../../src/versions/expiry.ts";
import { ttlField } from "../../../src/versions/record.ts";
import { stampOf, wallMsOf } from "../../../src/versions/stamp.ts";
import type { Version } from "../../../src/versions/version.ts";
import { STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

/** Long enough for a grace period of 5 s and the passes after it. */
const LONG_MS = 15_000;
const TTL_MS = 25_000;
const KEY = 7;
const NONE = ["r1=", "r2=", "r3="];

/** More than a few passes need. An endless exchange must fail, because `StagedCluster.carry` would not return. */
const SENDS_MAX = 20;

/** Lets the replicas remove a tombstone, which raises their kept floors above all earlier writes. */
function raiseFloors(cluster: StagedCluster): void {
  cluster.stage("r1").delete(1, "ONE");
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(1), NONE);
}

function limitSends(cluster: StagedCluster): void {
  let count = 0;
  cluster.isCarried = ({ message }) => {
    if ("entries" in message) count += message.entries.filter(({ key }) => key === KEY).length;
    assert(count <= SENDS_MAX, "the replicas keep sending the same key");
    return true;
  };
}

function floorsMs(cluster: StagedCluster): number[] {
  return [...cluster.stages.values()].map((stage) => stage.status().tombstones![0]!.proven_wall_ms!);
}

function restoredCounts(cluster: StagedCluster): number[] {
  return [...cluster.stages.values()].map((stage) => stage.counter("anti_entropy_restored"));
}

const OLDER: Version = { stamp: stampOf(STAGE_WALL_MS - 20), origin: "r1.e1" };
const STAMP = stampOf(STAGE_WALL_MS - 10);
const ON_PEERS: Record<string, Version | undefined> = {
  "nothing": undefined,
  "an older value": { ...OLDER, value: "old" },
  "an older tombstone": OLDER,
  "a newer tombstone": { ...OLDER, stamp: STAMP + 1 },
};

for (const [name, onPeers] of Object.entries(ON_PEERS)) {
  Deno.test(`H14: an expired version below the floor is collected if the peers have ${name}`, () => {
    // The first and the last replica take different sides in their passes.
    for (const holder of ["r1", "r3"]) {
      const cluster = new StagedCluster({ memberCount: 3 });
      raiseFloors(cluster);
      const expires = STAGE_WALL_MS + cluster.stage(holder).nowMs;
      assert(floorsMs(cluster).every((floorMs) => wallMsOf(STAMP) < floorMs && floorMs < expires));
      for (const [id, stage] of cluster.stages) {
        const version = id === holder ? { stamp: STAMP, origin: "r1.e1", expires } : onPeers;
        if (version !== undefined) stage.plant(KEY, [version]);
      }
      limitSends(cluster);
      // A restart leaves a gap, so the floors can rise only after passes have ended.
      for (const id of cluster.stages.keys()) cluster.restart(id);
      cluster.stage("r1").delete(2, "ONE");
      cluster.tick(LONG_MS);
      assert(floorsMs(cluster).every((floorMs) => floorMs >= expires), `a floor stands still: ${holder}`);
      assertEquals(cluster.values(KEY), NONE, holder);
      assertEquals(restoredCounts(cluster), [0, 0, 0], `a replica reports a lost key: ${holder}`);
    }
  });
}

Deno.test("H14: an expired value does not return from a replica that was down at its provisional deadline", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  raiseFloors(cluster);
  const wallMs = STAGE_WALL_MS + cluster.stage("r1").nowMs;
  const guess = { expires: wallMs + TTL_MS, extra: ttlField(TTL_MS) };
  for (const stage of cluster.stages.values()) {
    stage.plant(KEY, [{ stamp: stampOf(wallMs), origin: "r1.e1", value: "x", ...guess }]);
  }
  for (const id of cluster.stages.keys()) cluster.restart(id);
  cluster.tick(1000);
  raiseFloors(cluster);
  const version = cluster.stage("r3").held(KEY)[0]!;
  assert(isProvisional(version));
  assert(floorsMs(cluster).every((floorMs) => floorMs > wallMsOf(version.stamp)));

  cluster.crash("r3");
  cluster.tick(2 * TTL_MS);
  assertEquals(cluster.values(KEY), ["r1=deleted", "r2=deleted", "r3=x"]);

  // r3 starts the TTL again, so only the tombstone of its peers can remove its value now.
  limitSends(cluster);
  cluster.start("r3");
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(KEY), NONE);
  assertEquals(restoredCounts(cluster), [0, 0, 0], "a replica reports a lost key");
});
