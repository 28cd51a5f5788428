/** Tests of forced recovery (`--accept-loss`). @module */
import { assertEquals, assertMatch } from "@std/assert";
import type { Request } from "../../../src/protocol/request.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const MAIN = { mode: "strong", keys: "text" } as const;

function ask(cluster: StagedCluster, id: string, request: Request): string {
  const asked = cluster.stage(id).request(request);
  cluster.tick(100);
  return cluster.stage(id).outcome(asked);
}

Deno.test("H17: a full disk delays a forced recovery, and never stores a part of it", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: MAIN });
  cluster.tick(1000);
  assertMatch(ask(cluster, "r1", { op: "put", key: "a", value: "1" }), /^written/);
  cluster.tick(1500);
  cluster.crash("r3");
  const { disk } = cluster.stage("r3");
  disk.roomBytes = 20;
  cluster.stage("r3").restart({ acceptLoss: ["main"] });
  cluster.start("r3");
  assertMatch(ask(cluster, "r1", { op: "put", key: "b", value: "x".repeat(2000) }), /^written acked=r1,r2/);
  // There is room for the record of the member, but not for the value.
  disk.roomBytes = 500;
  cluster.tick(100);
  cluster.crash("r3");
  disk.roomBytes = Infinity;
  cluster.start("r3");
  cluster.tick(5000);
  cluster.crash("r2");
  cluster.tick(2000);
  assertMatch(ask(cluster, "r1", { op: "put", key: "c", value: "1" }), /^written/);
  assertMatch(ask(cluster, "r3", { op: "get", key: "a" }), /^value 1/);
});

Deno.test("H17: if two replicas are recovered apart from each other, the later recovery counts", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: MAIN });
  cluster.tick(1000);
  assertMatch(ask(cluster, "r1", { op: "put", key: "a", value: "1" }), /^written/);
  cluster.tick(1500);
  for (const id of ["r1", "r2", "r3"]) cluster.crash(id);
  cluster.isCarried = ({ from, to }) => `${from}${to}` !== "r1r3" && `${from}${to}` !== "r3r1";
  for (const id of ["r1", "r3"]) {
    cluster.stage(id).restart({ acceptLoss: ["main"] });
    cluster.start(id);
    cluster.tick(4000);
    assertMatch(ask(cluster, id, { op: "put", key: "a", value: `of ${id}` }), /^written/);
  }
  cluster.isCarried = () => true;
  cluster.start("r2");
  cluster.tick(5000);
  for (const id of ["r1", "r2", "r3"]) {
    assertMatch(ask(cluster, id, { op: "get", key: "a" }), /^value of r3/, id);
  }
});

Deno.test("H17: a replica that is killed during a forced recovery, after a full disk refused the first attempt, still belongs to a group", () => {
  for (const count of [0, 1, 2]) {
    const cluster = new StagedCluster({ memberCount: 3, main: MAIN });
    cluster.tick(1000);
    assertMatch(ask(cluster, "r1", { op: "put", key: "a", value: "1" }), /^written/);
    cluster.tick(1500);
    for (const id of ["r1", "r2", "r3"]) cluster.crash(id);
    const stage = cluster.stage("r3");
    stage.disk.roomBytes = 20;
    stage.restart({ acceptLoss: ["main"] });
    stage.tick(100);
    stage.disk.roomBytes = Infinity;
    stage.disk.isHeld = true;
    stage.tick(50);
    stage.disk.sync(count);
    // The next start has no flag.
    cluster.crash("r3");
    for (const id of ["r1", "r2", "r3"]) cluster.start(id);
    cluster.tick(5000);
    cluster.crash("r2");
    cluster.tick(2000);
    assertMatch(ask(cluster, "r3", { op: "put", key: "b", value: "1" }), /^written/, `after ${count} writes`);
  }
});

/** Three replicas that have the value 1, and are down. */
function stoppedWithValue(): StagedCluster {
  const cluster = new StagedCluster({ memberCount: 3, main: MAIN });
  cluster.tick(1000);
  assertMatch(ask(cluster, "r1", { op: "put", key: "a", value: "1" }), /^written/);
  cluster.tick(1500);
  for (const id of ["r1", "r2", "r3"]) cluster.crash(id);
  return cluster;
}

/** Lets a replica decide on a forced recovery, for which its disk has no room. */
function recoverOnFullDisk(cluster: StagedCluster, id: string): void {
  cluster.stage(id).disk.roomBytes = 20;
  cluster.stage(id).restart({ acceptLoss: ["main"] });
  cluster.start(id);
  cluster.tick(4000);
}

/** Recovers r1, and lets it write the value 2 together with r2. */
function recoverAndWrite(cluster: StagedCluster): void {
  cluster.stage("r1").restart({ acceptLoss: ["main"] });
  cluster.start("r1");
  cluster.tick(4000);
  cluster.start("r2");
  cluster.tick(1000);
  assertMatch(ask(cluster, "r1", { op: "put", key: "a", value: "2" }), /^written/);
}

function assertAllHave(cluster: StagedCluster, value: RegExp): void {
  cluster.tick(5000);
  for (const id of ["r1", "r2", "r3"]) assertMatch(ask(cluster, id, { op: "get", key: "a" }), value, id);
}

Deno.test("H17: --accept-loss changes nothing while the keyspace has a leader", () => {
  const cluster = stoppedWithValue();
  for (const id of ["r1", "r2"]) cluster.start(id);
  cluster.tick(3000);
  assertMatch(ask(cluster, "r1", { op: "put", key: "a", value: "2" }), /^written/);
  cluster.stage("r3").restart({ acceptLoss: ["main"] });
  cluster.start("r3");
  assertAllHave(cluster, /^value 2/);
});

Deno.test("H17: a replica whose forced recovery waits for a full disk keeps its copy, even if the others were recovered earlier", () => {
  const cluster = stoppedWithValue();
  recoverAndWrite(cluster);
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  recoverOnFullDisk(cluster, "r3");
  cluster.isCarried = () => true;
  cluster.tick(2000);
  cluster.stage("r3").disk.roomBytes = Infinity;
  assertAllHave(cluster, /^value 1/);
});

Deno.test("H17: a forced recovery that a full disk delayed does not undo a recovery that was started later", () => {
  const cluster = stoppedWithValue();
  recoverOnFullDisk(cluster, "r3");
  recoverAndWrite(cluster);
  cluster.stage("r3").disk.roomBytes = Infinity;
  assertAllHave(cluster, /^value 2/);
});

Deno.test("H17: a keyspace whose replicas all lost their directories begins again only with --accept-loss", () => {
  const cluster = new StagedCluster({ memberCount: 4, main: { ...MAIN, replication: 3 } });
  cluster.tick(1000);
  assertMatch(ask(cluster, "r4", { op: "put", key: "a", value: "1" }), /^written/);
  const holders = ["r1", "r2", "r3"];
  for (const id of [...holders, "r4"]) cluster.crash(id);
  // The only member that knows the old directories comes last.
  for (const [index, id] of holders.entries()) cluster.start(id, { epoch: `f${index}` });
  cluster.tick(1000);
  cluster.start("r4");
  cluster.tick(5000);
  const asked = cluster.stage("r4").request({ op: "get", key: "a" });
  cluster.tick(3000);
  assertMatch(
    cluster.stage("r4").failure(asked).message,
    /no replica has a copy of main.* start r1 once with --accept-loss main/,
  );
  cluster.crash("r1");
  cluster.stage("r1").restart({ acceptLoss: ["main"] });
  cluster.start("r1");
  cluster.tick(3000);
  assertMatch(ask(cluster, "r4", { op: "get", key: "a" }), /^not_found/);
  assertMatch(ask(cluster, "r4", { op: "put", key: "a", value: "2" }), /^written/);
});

Deno.test("H17: two recoveries from the same generation get different ones, also if the clocks were set back", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: MAIN });
  const recover = (id: string): number | undefined => {
    cluster.stage(id).restart({ acceptLoss: ["main"] });
    cluster.start(id);
    cluster.tick(5000);
    return cluster.stage(id).status().groups![0]!.generation;
  };
  cluster.tick(1000);
  assertMatch(ask(cluster, "r1", { op: "put", key: "a", value: "1" }), /^written/);
  for (const id of ["r1", "r2", "r3"]) cluster.crash(id);
  const first = recover("r1");
  cluster.stage("r2").restart();
  cluster.start("r2");
  cluster.tick(3000);
  assertEquals(cluster.stage("r2").status().groups![0]!.generation, first);
  const generations = ["r1", "r2"].map((id) => {
    for (const each of ["r1", "r2"]) if (cluster.isUp(each)) cluster.crash(each);
    cluster.stage(id).skewMs = -3_600_000;
    return recover(id);
  });
  assertEquals(new Set([first, ...generations]).size, 3);
});
