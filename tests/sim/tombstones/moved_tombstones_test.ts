/** Tests of tombstone collection after a move. @module */
import type { StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";
import { assertEquals } from "@std/assert";

const KEYS = Array.from({ length: 60 }, (_, index) => `key ${index}`);
const RING = { keys: "text", partitioner: "consistent-hash", replication: 2 };

Deno.test("H14: tombstones are collected after a move", () => {
  const from: StageOptions = { memberCount: 4, main: RING };
  const to: StageOptions = { memberCount: 5, main: RING };
  let cluster = new StagedCluster(from);
  cluster.tick(1000);
  const ask = (op: "put" | "delete", key: string): void => {
    const stage = cluster.stage("r1");
    const id = stage.request(
      op === "put" ? { op, key, value: "a", level: "ALL" } : { op, key, level: "ALL" },
    );
    cluster.carry();
    assertEquals(stage.outcome(id).slice(0, 7), "written");
  };
  for (const key of KEYS) ask("put", key);
  for (const step of ["copy", "hand over"] as const) {
    cluster = new StagedCluster({ ...to, moving: { from, step } }, { before: cluster });
    cluster.tick(8000);
  }
  cluster = new StagedCluster({ ...to, moved: ["main"] }, { before: cluster });
  cluster.tick(8000);
  for (const key of KEYS) ask("delete", key);
  const held = (): number =>
    [...cluster.stages.values()].reduce(
      (sum, stage) => sum + KEYS.filter((key) => stage.held(key).length > 0).length,
      0,
    );
  const first = held();
  cluster.tick(120_000);
  const left = held();
  // After a restart of all replicas:
  cluster = new StagedCluster({ ...to, moved: ["main"] }, { before: cluster });
  cluster.tick(120_000);
  assertEquals([first, left, held()], [120, 0, 0]);
});

Deno.test("After a move, no tombstones of expired keys stay on replicas that no longer store the keys", () => {
  const from: StageOptions = { memberCount: 4, main: RING };
  const to: StageOptions = { memberCount: 5, main: RING };
  let cluster = new StagedCluster(from);
  cluster.tick(1000);
  for (const key of KEYS) {
    cluster.stage("r1").request({ op: "put", key, value: "a", level: "ALL", ttl_ms: 16_500 });
  }
  for (const step of ["copy", "hand over"] as const) {
    cluster = new StagedCluster({ ...to, moving: { from, step } }, { before: cluster });
    cluster.tick(8000);
  }
  // The keys expire while the disks are full. Then each replica deletes keys for both reasons at once.
  for (const { disk } of cluster.stages.values()) disk.roomBytes = 0;
  cluster = new StagedCluster({ ...to, moved: ["main"] }, { before: cluster });
  cluster.tick(1000);
  for (const { disk } of cluster.stages.values()) disk.roomBytes = Infinity;
  cluster.tick(120_000);
  assertEquals([...cluster.stages.values()].flatMap((stage) => KEYS.flatMap((key) => stage.values(key))), []);
});
