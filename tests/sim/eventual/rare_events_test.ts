/** Tests of rare events in eventual keyspaces: wrong clocks, slow disks, lost copies. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { dataRange } from "../../../src/placement/store_keys.ts";
import { writesForLost } from "../../../src/placement/lost_keys.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { ComparisonLimit } from "../../../src/replica/eventual/read_repair.ts";
import { stampOf, wallMsOf } from "../../../src/versions/stamp.ts";
import { ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";
import { cpuMs } from "../../harness/cpu_time.ts";

const HOUR = 3_600_000;
const YEAR = 365 * 24 * HOUR;

function ask(cluster: StagedCluster, id: string, request: Request): string {
  const asked = cluster.stage(id).request(request);
  cluster.carry();
  return cluster.stage(id).outcome(asked);
}

Deno.test("A get right after a start with a wrong clock deletes no value that has not expired", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  ask(cluster, "r1", { op: "put", key: 7, value: "kept", ttl_ms: 24 * HOUR, level: "ALL" });
  cluster.crash("r1");
  const r1 = cluster.stage("r1");
  r1.skewMs = YEAR;
  r1.tick();
  r1.linkUp("r2");
  // The first heartbeat of r2 is still on its way.
  const get = r1.get(7, "QUORUM");
  cluster.start("r1");
  cluster.tick(1000);
  r1.skewMs = 0;
  cluster.tick(5000);
  assertEquals(
    [r1.outcome(get).split(" ")[0], cluster.values(7)],
    ["value", [
      "r1=kept",
      "r2=kept",
      "r3=kept",
    ]],
  );
});

Deno.test("A value lives for its ttl although the last clock that was heard was behind", () => {
  const cluster = new StagedCluster({ memberCount: 2 });
  cluster.stage("r2").skewMs = -2 * HOUR;
  cluster.tick(2000);
  cluster.crash("r2"); // to correct its clock
  cluster.tick(1000);
  assertMatch(ask(cluster, "r1", { op: "put", key: 7, value: "x", ttl_ms: HOUR, level: "ONE" }), /^written/);
  cluster.stage("r2").skewMs = 0;
  cluster.start("r2");
  cluster.tick(1000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x"]);
});

Deno.test("A value lives for its ttl although the machine slept while its peers were down", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  for (const id of ["r2", "r3"]) cluster.crash(id);
  // During a sleep only the wall clock goes on.
  for (const stage of cluster.stages.values()) stage.skewMs = 8 * HOUR;
  cluster.tick(2000);
  assertMatch(ask(cluster, "r1", { op: "put", key: 7, value: "x", ttl_ms: HOUR, level: "ONE" }), /^written/);
  for (const id of ["r2", "r3"]) cluster.start(id);
  cluster.tick(1000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"]);
});

Deno.test("A value lives for its ttl although its coordinator's clock was behind that of the only peer", () => {
  const cluster = new StagedCluster({ memberCount: 2 });
  cluster.stage("r2").skewMs = -2 * HOUR;
  cluster.tick(2000);
  assertMatch(ask(cluster, "r2", { op: "put", key: 7, value: "x", ttl_ms: HOUR, level: "ALL" }), /^written/);
  cluster.stage("r2").skewMs = 0;
  cluster.tick(2000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x"]);
});

/** A cluster to which r4 returns with 40 keys that were deleted, and their tombstones collected, without it. */
function withReturned(): StagedCluster {
  const placed = { partitioner: "consistent-hash", replication: 3 };
  const four = new StagedCluster({ memberCount: 4, main: placed });
  for (let key = 0; key < 40; key++) ask(four, "r1", { op: "put", key, value: "dead", level: "ALL" });
  const three = new StagedCluster({ memberCount: 3, main: placed }, { before: four });
  three.tick(10_000);
  for (let key = 0; key < 40; key++) ask(three, "r1", { op: "delete", key, level: "ALL" });
  three.tick(40_000);
  assertEquals(three.values(7), ["r1=", "r2=", "r3="]);
  three.stages.set("r4", four.stage("r4"));
  const again = new StagedCluster({ memberCount: 4, main: placed }, { before: three });
  again.tick(5000);
  return again;
}

Deno.test("A replica that missed a tombstone collection shows no deleted values", () => {
  const again = withReturned();
  const found = Array.from({ length: 40 }, (_, key) => ask(again, "r4", { op: "get", key, level: "QUORUM" }));
  assertEquals(found.filter((outcome) => outcome.startsWith("value")), []);
});

Deno.test("Gets do not repair the copies of a replica that missed a tombstone collection", () => {
  for (const readRepair of ["background", "blocking"]) {
    const main = { partitioner: "consistent-hash", replication: 3, read_repair: readRepair };
    const cluster = new StagedCluster({ memberCount: 4, main });
    const r4 = cluster.stage("r4");
    for (let key = 0; key < 40; key++) ask(cluster, "r1", { op: "put", key, value: "dead", level: "ALL" });
    const copy = [...r4.disk.entries];
    for (let key = 0; key < 40; key++) ask(cluster, "r1", { op: "delete", key, level: "ALL" });
    cluster.tick(40_000);
    cluster.crash("r4");
    r4.disk.entries.clear();
    for (const [key, value] of copy) r4.disk.entries.set(key, value);
    // A running replica remembers how far r4 had come.
    for (const id of ["r1", "r2", "r3"]) cluster.restart(id);
    cluster.start("r4");
    cluster.tick(5000);
    assertMatch(r4.status().reason!, /has missed deletes/);
    for (let key = 100; key < 140; key++) ask(cluster, "r1", { op: "put", key, value: "new", level: "TWO" });
    for (const through of ["r1", "r4"]) {
      for (let key = 100; key < 140; key++) {
        assertMatch(ask(cluster, through, { op: "get", key, level: "TWO" }), /^value new/);
      }
      assertEquals(cluster.stage(through).counter("read_repairs"), 0, `${readRepair}, through ${through}`);
    }
  }
});

Deno.test("Read_repair blocking: a get ends in time although the local disk is slow", () => {
  const stage = ReplicaStage.whole({
    memberCount: 3,
    main: { read_repair: "blocking" },
    settings: { request_timeout_ms: 500 },
  });
  stage.plant(7, [{ stamp: 10, origin: "r2.e2", value: "old" }]);
  stage.disk.isHeld = true;
  const get = stage.get(7, "ALL");
  const { round } = stage.takeSent("read")[0]!.message;
  const versions = [{ stamp: 20, origin: "r3.e3", value: "new" }];
  for (const peer of ["r2", "r3"]) stage.deliver(peer, { type: "answer", round, versions });
  stage.tick(60_000);
  assertMatch(stage.outcome(get), /^timeout definite/);
});

Deno.test("Hints that wait for anti-entropy do not cost a read of every value each second", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  stage.lose("r3");
  for (let key = 0; key < 250; key++) stage.put(key, "x".repeat(100_000));
  for (const { to, message } of stage.takeSent("write")) stage.ack(to, message.round);
  stage.tick(100);
  stage.nowMs += 6000;
  // r3 returns. All replicas promise to accept writes that are older than 5 s only from anti-entropy.
  for (const peer of ["r2", "r3"]) {
    stage.linkUp(peer);
    stage.deliver(peer, {
      type: "heartbeat_ack",
      epoch: `e${peer[1]}`,
      known_epochs: ["e1"],
      wall_ms: STAGE_WALL_MS + stage.nowMs,
      recovering: false,
      collection: { layout: "x", promise: stampOf(STAGE_WALL_MS + stage.nowMs - 5000) },
    });
  }
  let bytes = 0;
  const reader = stage.disk.reader as { get: typeof stage.disk.reader.get };
  const { get } = reader;
  reader.get = (key) => {
    const value = get(key);
    bytes += value?.length ?? 0;
    return value;
  };
  stage.tick(5000);
  assertEquals(stage.status().peers.find(({ id }) => id === "r3")!.hints, 250);
  assert(bytes < 10_000_000, `${bytes} bytes read in 5 s`);
});

Deno.test("A get with a session does not look at every unfinished put", () => {
  const stage = ReplicaStage.whole({ memberCount: 3, main: { read_repair: "off" } });
  const first = stage.request({ op: "put", key: 1, value: "x", level: "ONE", session: "" });
  for (const { to, message } of stage.takeSent("write")) stage.ack(to, message.round);
  const reply = stage.reply(first);
  assert(reply?.ok && reply.value.kind === "written");
  const session = reply.value.receipt.session!;
  const tookMs = (): number => {
    const beginMs = cpuMs();
    for (let i = 0; i < 300; i++) stage.request({ op: "get", key: 1, level: "ONE", session });
    return cpuMs() - beginMs;
  };
  tookMs();
  const beforeMs = tookMs();
  // r2 and r3 are live, but have not acknowledged these puts yet.
  for (let i = 0; i < 80; i++) {
    stage.disk.isHeld = true;
    for (let key = 0; key < 500; key++) stage.put(key % 256, "x");
    stage.disk.isHeld = false;
    stage.disk.sync();
    stage.disk.sync();
  }
  const afterMs = tookMs();
  assert(afterMs < 5 * beforeMs + 50, `300 gets took ${beforeMs} ms, and then ${afterMs} ms`);
});

Deno.test("A hint waits while its replica fetches the value that a damaged table had", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { anti_entropy: false } });
  cluster.crash("r3");
  assertMatch(ask(cluster, "r1", { op: "put", key: 7, value: "x", level: "QUORUM" }), /^written/);
  cluster.tick(3000);
  cluster.crash("r1");
  const { disk, config } = cluster.stage("r1");
  for (const [key] of [...disk.entries]) if (key.startsWith("d")) disk.entries.delete(key);
  for (const { key, value } of writesForLost([dataRange("main")], disk.reader, { config, selfId: "r1" })!) {
    disk.entries.set(key, value);
  }
  cluster.stage("r1").restart();
  cluster.start("r3");
  cluster.start("r1");
  cluster.tick(20_000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"]);
});

Deno.test("Gets at ONE compare copies again after read_repair_interval_ms was 0 for a while", () => {
  const settings = { readRepairIntervalMs: 1000 };
  const repair = new ComparisonLimit(settings);
  repair.isComparisonDue("a", 0);
  settings.readRepairIntervalMs = 0;
  for (let i = 1; i <= 100_000; i++) repair.isComparisonDue("a", i / 10);
  settings.readRepairIntervalMs = 1000;
  assert(repair.isComparisonDue("b", 12_000));
});

Deno.test("Keys that a wiped replica has fetched do not delay its later passes", () => {
  const cluster = new StagedCluster({
    memberCount: 3,
    main: { keys: "text", read_repair: "off", hinted_handoff: false },
    settings: {
      anti_entropy_keys_per_second: 100,
      anti_entropy_interval_ms: 500,
      staleness_bound_ms: 3_600_000,
    },
  });
  for (let i = 0; i < 3000; i++) cluster.stage("r2").put(`k${i}`, "x", "ONE");
  cluster.tick(1000);
  cluster.crash("r1");
  cluster.start("r1", { epoch: "abc" });
  cluster.tick(2000);
  assert(!cluster.stage("r1").status().recovering);
  cluster.isCarried = ({ message }) => message.type !== "write";
  cluster.stage("r2").put("new", "x", "ONE");
  cluster.carry();
  cluster.isCarried = () => true;
  cluster.tick(5000);
  assertEquals(cluster.values("new"), ["r1=x", "r2=x", "r3=x"]);
});

Deno.test("H9: a put right after a start with a wrong clock does not move all later stamps ahead", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  stage.restart();
  stage.skewMs = YEAR;
  stage.tick();
  for (const peer of ["r2", "r3"]) stage.linkUp(peer);
  stage.put(7, "a", "QUORUM");
  for (const peer of ["r2", "r3"]) stage.meet(peer);
  stage.tick(3000);
  stage.skewMs = 0;
  stage.tick(1000);
  stage.put(7, "b");
  const aheadMs = wallMsOf(stage.held(7)[0]!.stamp) - STAGE_WALL_MS - stage.nowMs;
  assert(aheadMs < 10_000, `stamps are ${Math.round(aheadMs / 24 / HOUR)} days ahead`);
});

Deno.test("A strong keyspace may be called constructor", () => {
  const others = { ledger: { mode: "strong" }, constructor: { mode: "strong" } };
  const cluster = new StagedCluster({ memberCount: 3, others });
  cluster.tick(5000);
  let session = "";
  for (const keyspace of ["ledger", "constructor", "ledger"]) {
    const asked = cluster.stage("r1").request({ op: "put", keyspace, key: 1, value: "x", session });
    cluster.tick(1000);
    const reply = cluster.stage("r1").reply(asked);
    assert(reply?.ok && reply.value.kind === "written", JSON.stringify(reply));
    session = reply.value.receipt.session!;
  }
});

Deno.test("One wrong clock of three does not change the ttl of a value", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  cluster.stage("r2").skewMs = 10 * YEAR;
  cluster.tick(3000);
  const put = ask(cluster, "r1", { op: "put", key: 7, value: "x", ttl_ms: HOUR, level: "ALL" });
  assertMatch(put, /^written/);
  for (const stage of cluster.stages.values()) stage.skewMs += 2 * HOUR;
  cluster.tick(5000);
  assertMatch(ask(cluster, "r1", { op: "get", key: 7, level: "QUORUM" }), /^not_found/);
});
