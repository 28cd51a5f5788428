/** Tests of the creation of groups: `src/replica/strong/founding.ts`, and whole replicas. @module */
import { assertEquals, assertMatch } from "@std/assert";
import { encodeText } from "../../../src/base/bytes.ts";
import { deletedLogKey } from "../../../src/placement/store_keys.ts";
import type { GroupStatus } from "../../../src/protocol/status.ts";
import { Founding } from "../../../src/replica/strong/founding.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const STRONG = { memberCount: 3, main: { mode: "strong", keys: "text" } };

Deno.test("H17: a group is created when all other replicas, under their current names, have reported that they know none", () => {
  const founding = new Founding();
  const others = new Map<string, string | undefined>([["r2", "r2.a"], ["r3", undefined]]);
  assertEquals(founding.next(others, 0), { kind: "ask", names: ["r2.a"] });
  assertEquals(founding.next(others, 100), { kind: "wait" });
  founding.onFree("r2", "r2.a", { kind: "free" });
  assertEquals(founding.missing(["r2", "r3"]), ["r3"]);
  others.set("r3", "r3.a");
  assertEquals(founding.next(others, 200), { kind: "ask", names: ["r2.a", "r3.a"] });
  founding.onFree("r3", "r3.a", { kind: "free" });
  // r2 has lost its directory since it answered.
  others.set("r2", "r2.b");
  assertEquals(founding.next(others, 300), { kind: "wait" });
  founding.onFree("r2", "r2.b", { kind: "free" });
  assertEquals(founding.next(others, 300), { kind: "found", names: ["r2.b", "r3.a"] });
});

function groupOf(cluster: StagedCluster, id: string): GroupStatus {
  return cluster.stage(id).status().groups![0]!;
}

function put(cluster: StagedCluster, id: string, key: string): string {
  const asked = cluster.stage(id).put(key, "x", "LINEARIZABLE");
  cluster.tick(1500);
  return cluster.stage(id).outcome(asked);
}

Deno.test("H17: no group is created before all replicas have answered, and the status of the first replica names the missing one", () => {
  const stage = new ReplicaStage({ ...STRONG, id: "r1" });
  const body = { kind: "free" } as const;
  const free = { type: "group", keyspace: "main", group: "", from: "r2.e2", to: ["r1.e1"], body } as const;
  stage.tick();
  stage.meet("r2");
  // An absent member has two seconds to report an earlier directory.
  stage.tick(2500);
  assertEquals(
    new Set(stage.takeSent("group").map(({ to, message }) => `${to} ${message.body.kind}`)),
    new Set(["r2 found"]),
  );
  stage.deliver("r2", free);
  stage.tick(5000);
  const [group] = stage.status().groups!;
  assertEquals([group!.role, group!.waits_for], ["outside", ["r3"]]);
});

Deno.test("H17: a first replica that lost its directory creates no second group, but returns as a learner and voter", () => {
  const cluster = new StagedCluster(STRONG);
  cluster.tick(1000);
  assertMatch(put(cluster, "r2", "a"), /^written/);
  const { term } = groupOf(cluster, "r1");
  cluster.crash("r1");
  cluster.start("r1", { epoch: "e9" });
  const roles = new Set<string>();
  for (let i = 0; i < 60; i++) {
    cluster.tick(50);
    const { role, voter } = groupOf(cluster, "r1");
    roles.add(`${role}${voter ? " with a vote" : ""}`);
  }
  assertEquals([...roles], ["outside", "follower", "follower with a vote"]);
  const groups = ["r1", "r2", "r3"].map((id) => groupOf(cluster, id));
  assertEquals(
    new Set(groups.map((group) => `${group.leader} ${group.term > term} ${group.members.length}`)).size,
    1,
  );
  assertMatch(put(cluster, "r1", "b"), /^written/);
  assertEquals(cluster.values("a"), ["r1=x", "r2=x", "r3=x"]);
});

Deno.test("H17: when most directories are lost there is no leader and no new group", () => {
  const cluster = new StagedCluster(STRONG);
  cluster.tick(1000);
  assertMatch(put(cluster, "r2", "a"), /^written/);
  for (const id of ["r1", "r2"]) cluster.crash(id);
  for (const id of ["r1", "r2"]) cluster.start(id, { epoch: "e9" });
  cluster.tick(10_000);
  assertEquals(["r1", "r2", "r3"].map((id) => groupOf(cluster, id).leader), [
    undefined,
    undefined,
    undefined,
  ]);
  assertMatch(put(cluster, "r1", "b"), /^waiting/);
  cluster.tick(2000);
  assertEquals(cluster.values("a"), ["r1=", "r2=", "r3=x"]);
});

Deno.test("H17: a group whose first attempt met a full disk is stored as a whole or not at all", () => {
  for (const count of [0, 1, 2]) {
    const cluster = new StagedCluster(STRONG, { up: ["r2", "r3"] });
    const { disk } = cluster.stage("r1");
    disk.roomBytes = 20;
    cluster.start("r1");
    cluster.tick(1000);
    disk.roomBytes = Infinity;
    disk.isHeld = true;
    cluster.tick(50);
    disk.sync(count);
    cluster.crash("r1");
    cluster.start("r1");
    cluster.tick(3000);
    assertMatch(put(cluster, "r1", "a"), /^written/, `after ${count} writes`);
  }
});

Deno.test("Replicas that deleted the log of a group after a move can create a new group", () => {
  const cluster = new StagedCluster(STRONG);
  const end = encodeText(JSON.stringify({ group: "r1.e1", generation: 0, term: 3, index: 9 }));
  for (const id of ["r1", "r2", "r3"]) cluster.stage(id).disk.plant(deletedLogKey("main"), end);
  cluster.tick(1000);
  assertMatch(put(cluster, "r2", "a"), /^written/);
});
