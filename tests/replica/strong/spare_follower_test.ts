/** Tests of followers that get several entries in one message: `src/consensus/leadership.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import type { ReplicaStage } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

/** Sixteen of these values do not fit into the log that a member keeps. */
const LARGE = "x".repeat(8000);

/** A group of five with a short log, and its leader. */
function five(): { readonly cluster: StagedCluster; readonly leader: ReplicaStage } {
  const settings = { segment_bytes: 65_536, value_bytes_max: 8192 };
  const cluster = new StagedCluster({ memberCount: 5, main: { mode: "strong", replication: 5 }, settings });
  cluster.tick(5000);
  return { cluster, leader: cluster.stage(cluster.stage("r1").status().groups![0]!.leader!) };
}

Deno.test("Large entries do not wait, so a spare follower needs no snapshot", () => {
  const { cluster, leader } = five();
  for (let i = 0; i < 50; i++) {
    leader.request({ op: "put", key: i % 3, value: LARGE });
    cluster.tick(5);
  }
  assertEquals([...cluster.stages.values()].map((stage) => stage.counter("received_group_snapshot")), [
    0,
    0,
    0,
    0,
    0,
  ]);
});

Deno.test("While two followers are dead and behind the log, no commit waits for a spare follower", () => {
  const { cluster, leader } = five();
  for (const id of leader.peers().slice(0, 2)) cluster.crash(id);
  for (let i = 0; i < 50; i++) {
    leader.request({ op: "put", key: 1, value: LARGE });
    cluster.tick(10);
  }
  cluster.tick(10_000);
  for (let i = 0; i < 3; i++) {
    const put = leader.request({ op: "put", key: 1, value: "small" });
    cluster.carry();
    assert(leader.reply(put)?.ok, leader.outcome(put));
  }
});

Deno.test("No commit waits for a spare follower in place of one that died while the group was idle", () => {
  const { cluster, leader } = five();
  for (const id of leader.peers().slice(0, 2)) cluster.crash(id);
  cluster.tick(7000);
  for (let i = 0; i < 3; i++) {
    const put = leader.request({ op: "put", key: 1, value: "small" });
    cluster.carry();
    assert(leader.reply(put)?.ok, `put ${i}: ${leader.outcome(put)}`);
  }
});
