/** Tests of writes that arrive while the clock of a restarted replica waits for the wall clock. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { wallMsOf } from "../../../src/versions/stamp.ts";
import { type ReplicaStage, STAGE_WALL_MS, type StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

/** A cluster whose replicas have just stored stamp ceilings that are a second ahead. */
function started(options: StageOptions = {}): StagedCluster {
  const cluster = new StagedCluster({ memberCount: 3, ...options });
  cluster.tick(3000);
  for (const stage of cluster.stages.values()) stage.put(1, "first", "ONE");
  cluster.carry();
  return cluster;
}

function restartAll(cluster: StagedCluster): void {
  for (const id of cluster.stages.keys()) cluster.restart(id);
}

/** How far the stamp of an acknowledged write is ahead of the true time. */
function leadMsOf(stage: ReplicaStage, put: number): number {
  const reply = stage.reply(put);
  assert(reply?.ok && reply.value.kind === "written", stage.outcome(put));
  return wallMsOf(reply.value.receipt.version!.stamp) - (STAGE_WALL_MS + stage.nowMs);
}

/** Checks that a put is acknowledged within 1.1 s, and that its stamp is not ahead of the true time by then. */
function assertStampedInTime(cluster: StagedCluster, stage: ReplicaStage): void {
  const put = stage.put(7, "x", "ONE");
  cluster.carry();
  for (let ms = 0; ms < 1100 && stage.reply(put) === undefined; ms += 50) cluster.tick(50);
  assert(leadMsOf(stage, put) <= 0);
}

Deno.test("The other replicas coordinate writes at once while a restarted one waits for the wall clock", () => {
  for (const main of [{}, { coordination: "spread" }, { replication: 2 }, { siblings: true }]) {
    const cluster = started({ main });
    cluster.restart("r1");
    for (let key = 10; key < 40; key++) {
      const stage = cluster.stage(`r${key % 3 + 1}`);
      const put = stage.put(key, "x", "QUORUM");
      cluster.carry();
      assert(leadMsOf(stage, put) <= 0, JSON.stringify(main));
    }
  }
});

Deno.test("A restarted replica coordinates its writes again after a second", () => {
  const cluster = started();
  cluster.restart("r1");
  cluster.tick(1000);
  const stage = cluster.stage("r1");
  const put = stage.put(7, "x", "ONE");
  assertMatch(stage.outcome(put), /^written acked=r1/);
});

Deno.test("A write waits for the wall clock if all replicas of its key have restarted", () => {
  for (const id of ["r1", "r2", "r3"]) {
    const cluster = started({ main: { replication: 2 } });
    restartAll(cluster);
    assertStampedInTime(cluster, cluster.stage(id));
  }
});

Deno.test("After the wall clocks were set back, a restart holds writes back for at most 1.1 s", () => {
  const cluster = started();
  for (const stage of cluster.stages.values()) stage.skewMs = -3_600_000;
  restartAll(cluster);
  const put = cluster.stage("r1").put(7, "x", "QUORUM");
  cluster.tick(1100);
  assertMatch(cluster.stage("r1").outcome(put), /^written/);
});

Deno.test("H15: a write whose time is up before the wait ends is refused, and never happens", () => {
  const cluster = started({ settings: { request_timeout_ms: 300 } });
  restartAll(cluster);
  const stage = cluster.stage("r1");
  const put = stage.put(7, "x", "QUORUM");
  cluster.tick(300);
  assertEquals(stage.outcome(put), "unavailable definite");
  assertMatch(stage.failure(put).message, /r1 is starting/);
  cluster.tick(2000);
  assertEquals(cluster.values(7), ["r1=", "r2=", "r3="]);
});

Deno.test("A replica without peers does not wait after a restart", () => {
  const cluster = started({ memberCount: 1 });
  restartAll(cluster);
  const stage = cluster.stage("r1");
  assertMatch(stage.outcome(stage.put(7, "x", "ONE")), /^written/);
});

Deno.test("H32: an old copy that skips its forgotten stamps issues none ahead of the wall clock", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  const stage = cluster.stage("r1");
  const putBack = stage.copyDirectory();
  cluster.tick(3000);
  stage.put(1, "forgotten", "ALL");
  cluster.tick(300);
  cluster.crash("r1");
  putBack();
  stage.restart();
  cluster.start("r1");
  assertStampedInTime(cluster, stage);
});
