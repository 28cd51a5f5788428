/**
 * Tests of `src/placement/move_estimates.ts` and of the numbers that replicas report for it
 * (`src/replica/repair/size_estimates.ts`, `copy_counts.ts`): a plan says what a move then copies.
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { utf8ByteString } from "../../../src/base/bytes.ts";
import { copyProgress, heldCounters, plannedCopies } from "../../../src/placement/move_estimates.ts";
import { keyspacesOf } from "../../../src/placement/keyspace.ts";
import type { Status } from "../../../src/protocol/status.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import { configOf, STAGE_WALL_MS, type StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const KEYS = Array.from({ length: 3000 }, (_, index) => `key ${index}`);
const VALUE = "x".repeat(1000);

function ring(memberCount: number, settings = {}): StageOptions {
  return { memberCount, main: { keys: "text", partitioner: "consistent-hash", replication: 3 }, settings };
}

/** A cluster in which each replica has its keys, and has had time to look at them. */
function filled(options: StageOptions): StagedCluster {
  const cluster = new StagedCluster(options);
  cluster.tick(100);
  const keyspace = keyspacesOf(configOf(options)).get("main")!;
  for (const key of KEYS) {
    for (const id of keyspace.replicasOf(utf8ByteString(key))) {
      cluster.stage(id).plant(key, [{ stamp: stampOf(STAGE_WALL_MS), origin: "r1.e1", value: VALUE }]);
    }
  }
  cluster.tick(2000);
  return cluster;
}

function statusesOf(cluster: StagedCluster): Status[] {
  return [...cluster.stages.values()].map((stage) => stage.status());
}

function assertNear(actual: number, expected: number, what: string): void {
  assert(Math.abs(actual - expected) <= expected / 10, `${what}: ${actual}, expected about ${expected}`);
}

for (const [from, to, copying] of [[4, 5, ["r5"]], [5, 4, ["r1", "r2", "r3", "r4"]]] as const) {
  Deno.test(`A ring of ${from} becomes one of ${to}: replicas copy as many keys and bytes as the plan says`, () => {
    const before = filled(ring(from));
    const [old, next] = [configOf(ring(from)), configOf(ring(to))];
    const planned = plannedCopies({ before: old, after: next }, statusesOf(before))!;
    assertEquals(planned.map(({ replica }) => replica), [...copying]);
    const moving = { from: ring(from), step: "copy" } as const;
    const moved = new StagedCluster({ ...ring(to), moving }, { before });
    moved.tick(20_000);
    const after = new StagedCluster({ ...ring(to), moved: ["main"] }, { before: moved });
    after.tick(1000);
    const agreed = { content: next.content, former: old.content, step: "copy" } as const;
    const progress = copyProgress(agreed, statusesOf(moved));
    for (const { replica, keys, bytes } of planned) {
      const { copied_keys, copied_bytes } = progress.find((each) => each.replica === replica)!;
      assertNear(keys, copied_keys, `keys of ${replica}`);
      assertNear(bytes, copied_bytes, `bytes of ${replica}`);
      const stage = after.stage(replica);
      assertEquals(
        [stage.counter("copied_keys"), stage.counter("copied_bytes")],
        [copied_keys, copied_bytes],
      );
    }
  });
}

Deno.test("While a replica copies, its progress has a rate and the time left, also after a restart", () => {
  const slow = { anti_entropy_keys_per_second: 100, staleness_bound_ms: 1_000_000 };
  const [from, next] = [ring(5, slow), ring(4, slow)];
  const before = filled(from);
  const [old, after] = [configOf(from), configOf(next)];
  const [plan] = plannedCopies({ before: old, after }, statusesOf(before))!;
  assertNear(plan!.takes_ms, 10 * plan!.keys, "100 keys a second");
  const moving = new StagedCluster({ ...next, moving: { from, step: "copy" } }, { before });
  const agreed = { content: after.content, former: old.content, step: "copy" } as const;
  const progressOf = (id: string): ReturnType<typeof copyProgress>[number] =>
    copyProgress(agreed, statusesOf(moving)).find(({ replica }) => replica === id)!;
  moving.tick(5000);
  const id = moving.stage("r1").counter("copied_keys") > 0 ? "r1" : "r2";
  const first = progressOf(id);
  assert(first.copied_keys > 0 && first.copied_keys < first.keys, JSON.stringify(first));
  assert(first.left_ms! > 0 && first.keys_per_second! > 0);
  moving.tick(1000);
  moving.crash(id);
  moving.start(id);
  moving.tick(5000);
  assert(progressOf(id).copied_keys > first.copied_keys);
});

Deno.test("A replica reports byte keys exactly, and only those for which it counts", () => {
  const cluster = new StagedCluster({ main: { partitioner: "byte-ordered", replication: 1 } });
  cluster.tick(100);
  for (let key = 0; key < 100; key++) cluster.stage("r1").put(key, "x");
  cluster.tick(2000);
  const { keys } = heldCounters("main");
  assertEquals([...cluster.stages.values()].map((stage) => stage.counter(keys)), [64, 36, 0, 0]);
});
