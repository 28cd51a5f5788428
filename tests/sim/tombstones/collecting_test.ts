/** Tests of tombstone collection on real replicas: `src/replica/tombstones/collecting.ts` (H14). @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Message } from "../../../src/messages/envelope.ts";
import { type Stamp, stampOf } from "../../../src/versions/stamp.ts";
import type { Version } from "../../../src/versions/version.ts";
import { LOST, table, WENT_BACK } from "../../harness/member_stage.ts";
import { ReplicaStage, STAGE_WALL_MS, type StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";
import {
  at,
  FloorStage,
  msOf,
  RING,
  type Said,
  valueAt,
  WITHOUT_COLLECTION,
} from "../../replica/feed/floor_stage.ts";

/** Long enough for a grace period of 5 s and the passes after it. */
const LONG_MS = 15_000;

/** Only anti-entropy repairs copies. */
const ALONE = { read_repair: "off", hinted_handoff: false };

const NONE = ["r1=", "r2=", "r3="];

function three(options: StageOptions = {}): StagedCluster {
  return new StagedCluster({ memberCount: 3, ...options });
}

/** Puts and deletes key 7 on all replicas; returns the version that was put. */
function putAndDelete(cluster: StagedCluster): Version {
  cluster.stage("r1").put(7, "dead", "ALL");
  cluster.carry();
  const [put] = cluster.stage("r1").held(7);
  cluster.stage("r1").delete(7, "ALL");
  cluster.carry();
  assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=deleted"]);
  return put!;
}

/** A cluster in which key 7 was put and deleted and its tombstone collected; and the version that was put. */
function forgotten(options: StageOptions = {}): { cluster: StagedCluster; put: Version } {
  const cluster = three(options);
  const put = putAndDelete(cluster);
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(7), NONE);
  return { cluster, put };
}

/** An old write message. */
function writeOf(
  cause: "put" | "hint" | "repair",
  version: Version,
  round = 77,
): Message & { readonly type: "write" } {
  return { type: "write", round, cause, entries: [{ keyspace: "main", key: 7, versions: [version] }] };
}

function answersTo(stage: ReplicaStage, message: Message): string[] {
  stage.takeAll();
  stage.deliver("r1", message);
  return stage.takeAll().map(({ message: answer }) =>
    answer.type === "refused" ? `refused ${answer.code}` : answer.type
  );
}

function tombstones(
  stage: ReplicaStage,
): { held: number; collected: number; held_back_by: readonly string[] } {
  const { held, collected, held_back_by } = stage.status().tombstones![0]!;
  return { held, collected, held_back_by };
}

Deno.test("H14: a tombstone that all replicas have is removed from all of them after the grace period, and counted", () => {
  const cluster = three();
  putAndDelete(cluster);
  cluster.tick(4900);
  assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=deleted"], "within the grace period");
  assertEquals(tombstones(cluster.stage("r2")), { held: 1, collected: 0, held_back_by: [] });
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(7), NONE);
  for (const stage of cluster.stages.values()) {
    assertEquals(tombstones(stage), { held: 0, collected: 1, held_back_by: [] });
    assertEquals(stage.counter("tombstones_collected"), 1);
  }
  const get = cluster.stage("r2").get(7, "ALL");
  cluster.carry();
  assertEquals(cluster.stage("r2").outcome(get), "not_found definite acked=r1,r2,r3");
  cluster.stage("r3").put(7, "new", "ALL");
  cluster.carry();
  assertEquals(cluster.values(7), ["r1=new", "r2=new", "r3=new"]);
});

Deno.test("H14: a cluster without tombstones stores no floors", () => {
  const cluster = three();
  cluster.stage("r1").put(7, "x", "ALL");
  cluster.tick(4000);
  const written = [...cluster.stages.values()].map(({ disk }) => disk.batchSizes.length);
  cluster.tick(LONG_MS);
  assertEquals([...cluster.stages.values()].map(({ disk }) => disk.batchSizes.length), written);
});

Deno.test("H14: without anti-entropy tombstones are kept forever", () => {
  const cluster = three({ main: { anti_entropy: false } });
  putAndDelete(cluster);
  cluster.tick(60_000);
  assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=deleted"]);
  assertEquals(cluster.stage("r1").status().tombstones, undefined);
});

Deno.test("H14: a tombstone is kept while a replica that lacks it is dead; status names the replica, and its old value is deleted later", () => {
  const cluster = three({ main: ALONE });
  cluster.stage("r1").put(7, "old", "ALL");
  cluster.carry();
  cluster.crash("r3");
  cluster.tick(2000);
  cluster.stage("r1").delete(7, "TWO");
  cluster.carry();
  cluster.tick(86_400_000 / 200);
  assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=old"]);
  assertEquals(tombstones(cluster.stage("r1")).held_back_by, ["r3"]);
  cluster.start("r3");
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: after an hour of partition with writes on both sides no write is lost and no deleted value returns", () => {
  const cluster = three({ main: { ...ALONE, keys: "text" } });
  const keys = Array.from({ length: 30 }, (_, index) => `key ${index}`);
  for (const key of keys) cluster.stage("r1").put(key, "before", "ALL");
  cluster.carry();
  for (const key of keys.slice(0, 10)) cluster.stage("r1").delete(key, "ALL");
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  for (const other of ["r1", "r2"]) {
    cluster.stage(other).lose("r3");
    cluster.stage("r3").lose(other);
  }
  for (let minute = 0; minute < 4; minute++) {
    cluster.tick(5000);
    cluster.stage("r3").put(keys[10 + minute]!, `alone ${minute}`, "ONE");
    cluster.stage("r1").delete(keys[20 + minute]!, "TWO");
    cluster.carry();
  }
  cluster.isCarried = () => true;
  for (const other of ["r1", "r2"]) {
    cluster.stage(other).linkUp("r3");
    cluster.stage("r3").linkUp(other);
  }
  cluster.tick(2 * LONG_MS);
  for (const key of keys.slice(0, 10)) assertEquals(cluster.values(key), NONE, key);
  for (let minute = 0; minute < 4; minute++) {
    const value = `alone ${minute}`;
    assertEquals(cluster.values(keys[10 + minute]!), [`r1=${value}`, `r2=${value}`, `r3=${value}`]);
    assertEquals(cluster.values(keys[20 + minute]!), NONE);
  }
  assertEquals(cluster.values("key 29"), ["r1=before", "r2=before", "r3=before"]);
});

Deno.test("H14: an old hint does not bring back a deleted value, and is removed as delivered", () => {
  const { cluster, put } = forgotten();
  const r2 = cluster.stage("r2");
  assertEquals(answersTo(r2, writeOf("hint", put)), ["written"]);
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: hints are removed once anti-entropy has delivered their writes", () => {
  const cluster = three({ settings: { hints_per_second: 1 } });
  cluster.stage("r1").put(1, "a", "ALL");
  cluster.stage("r1").delete(1, "ALL");
  cluster.carry();
  cluster.crash("r3");
  cluster.tick(2000);
  for (let key = 10; key < 40; key++) cluster.stage("r1").put(key, `${key}`, "TWO");
  cluster.carry();
  cluster.tick(3000);
  assertEquals(cluster.stage("r1").status().peers.find(({ id }) => id === "r3")!.hints, 30);
  cluster.start("r3");
  // One hint per second: anti-entropy is much faster.
  cluster.tick(LONG_MS);
  for (let key = 10; key < 40; key++) assertEquals(cluster.stage("r3").values(key), [`${key}`]);
  assertEquals(cluster.stage("r1").status().peers.find(({ id }) => id === "r3")!.hints, 0);
  assert(cluster.stage("r1").counter("hints_known") > 10);
});

Deno.test("H14: a delayed put does not bring back a deleted value, and is not acknowledged", () => {
  const { cluster, put } = forgotten();
  assertEquals(answersTo(cluster.stage("r2"), writeOf("put", put)), ["refused clock_skew"]);
  assertEquals(cluster.values(7), NONE);
});

/** A read started before a delete; the late answer of r2 arrives after the tombstone was collected. */
function readBefore(reader: string): { cluster: StagedCluster; late: Message } {
  const cluster = three({ main: { hinted_handoff: false }, settings: { request_timeout_ms: 100_000 } });
  cluster.isCarried = ({ to, message }) => to !== "r3" || message.type !== "write";
  cluster.stage("r1").put(7, "dead", "TWO");
  cluster.carry();
  // Ends the wait for r3.
  cluster.stage("r1").lose("r3");
  cluster.stage("r1").linkUp("r3");
  cluster.carry();
  const late: Message[] = [];
  cluster.isCarried = ({ from, message }) => {
    if (from !== "r2" || message.type !== "answer") return true;
    late.push(message);
    return false;
  };
  cluster.stage(reader).get(7, "ALL");
  cluster.carry();
  assertEquals(late.length, 1);
  cluster.isCarried = () => true;
  cluster.tick(5000);
  cluster.stage("r2").delete(7, "ALL");
  cluster.tick(2 * LONG_MS);
  return { cluster, late: late[0]! };
}

Deno.test("H14: a read with answers from before a delete does not repair copies after it", () => {
  const { cluster, late } = readBefore("r1");
  assertEquals(cluster.values(7), NONE);
  cluster.stage("r1").deliver("r2", late);
  cluster.carry();
  assertEquals(cluster.stage("r1").counter("read_repairs"), 1, "it tries to repair r3");
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: the same if the stale copy is the local one", () => {
  const { cluster, late } = readBefore("r3");
  cluster.stage("r3").deliver("r2", late);
  cluster.carry();
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: a message of an old pass does not bring back a deleted value", () => {
  const { cluster, put } = forgotten();
  const r2 = cluster.stage("r2");
  const give: Message = {
    type: "give",
    round: 78,
    keyspace: "main",
    entries: [{ key: 7, versions: [put] }],
    epoch: "e2",
  };
  assertEquals(answersTo(r2, give), ["given"]);
  assertEquals(cluster.values(7), NONE);
  cluster.crash("r2");
  cluster.start("r2", { epoch: "e9" });
  assertEquals(
    answersTo(cluster.stage("r2"), give),
    ["refused overloaded"],
    "it was sent to a lost directory",
  );
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: a wiped replica refuses old writes, is filled, and brings back no deleted value", () => {
  const { cluster, put } = forgotten();
  cluster.stage("r1").put(8, "kept", "ALL");
  cluster.carry();
  cluster.crash("r3");
  cluster.tick(2000);
  // Before the first heartbeat it knows no floors.
  const bare = new ReplicaStage({ memberCount: 3, id: "r3", epoch: "e9" });
  bare.tick();
  assertEquals(answersTo(bare, writeOf("put", put)), ["refused unavailable"]);
  assertEquals(answersTo(bare, writeOf("hint", put)), ["refused unavailable"]);
  cluster.start("r3", { epoch: "e9" });
  cluster.tick(5000);
  const r3 = cluster.stage("r3");
  assert(!r3.status().recovering);
  const answers = (["put", "hint", "repair"] as const).flatMap((cause) => answersTo(r3, writeOf(cause, put)));
  assertEquals(answers, ["refused clock_skew", "written", "written"]);
  assertEquals(cluster.values(7), NONE);
  assertEquals(r3.values(8), ["kept"]);
  // And again, with its new directory.
  cluster.stage("r3").delete(8, "ALL");
  cluster.tick(2 * LONG_MS);
  assertEquals(cluster.values(8), NONE);
});

Deno.test("H14: a wiped replica still refuses old writes after a restart, because it has adopted the floors", () => {
  const { cluster, put } = forgotten();
  cluster.crash("r3");
  cluster.start("r3", { epoch: "e9" });
  cluster.tick(1000);
  cluster.crash("r3");
  const r3 = cluster.stage("r3");
  r3.tick();
  r3.meet("r1");
  assert(r3.isReady);
  assertEquals(answersTo(r3, writeOf("put", put)), ["refused clock_skew"]);
});

Deno.test("H14: the lowest position is on disk before it is reported, and is valid after a restart", () => {
  const cluster = three();
  putAndDelete(cluster);
  cluster.tick(2000);
  const r2 = cluster.stage("r2");
  const told: number[] = [];
  cluster.isCarried = ({ from, message }) => {
    if (from === "r2" && message.type === "heartbeat") told.push(message.collection?.promise ?? 0);
    if (from === "r2" && message.type === "compared") told.push(message.promise ?? 0);
    return true;
  };
  r2.disk.isHeld = true;
  cluster.tick(6000);
  const before = Math.max(...told);
  assertEquals(new Set(told.filter((promise) => promise > 0)).size, 1, "only positions on disk are reported");
  r2.disk.isHeld = false;
  r2.disk.sync();
  cluster.tick(2000);
  const after = Math.max(...told);
  assert(after > before + stampOf(3000));
  cluster.crash("r2");
  r2.tick();
  r2.meet("r1");
  const old = { stamp: after - 1, origin: "r1.e1", value: "late" };
  assertEquals(answersTo(r2, writeOf("put", old)), ["refused clock_skew"]);
  assertEquals(answersTo(r2, writeOf("put", { ...old, stamp: after + 1 }, 79)), ["written"]);
});

Deno.test("H14: a replica never gives a stamp below its lowest position, whatever happens to its clock", () => {
  const cluster = three();
  putAndDelete(cluster);
  cluster.tick(LONG_MS);
  const r2 = cluster.stage("r2");
  r2.skewMs = -3_600_000;
  const put = r2.put(9, "x", "ALL");
  cluster.carry();
  assertMatch(r2.outcome(put), /^written acked=r1,r2,r3/);
  cluster.crash("r2");
  cluster.start("r2");
  cluster.tick(500);
  const later = r2.put(9, "y", "ALL");
  cluster.carry();
  assertMatch(r2.outcome(later), /^written acked=r1,r2,r3/);
  assertEquals(cluster.values(9), ["r1=y", "r2=y", "r3=y"]);
});

Deno.test("H14: floors follow the slowest clock, and its writes are accepted", () => {
  const cluster = three({ settings: { clock_skew_max_ms: 60_000 } });
  cluster.stage("r3").skewMs = -20_000;
  cluster.tick(1000);
  putAndDelete(cluster);
  cluster.tick(18_000);
  assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=deleted"]);
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: a write that only its coordinator has holds the floor back until all have it", () => {
  const cluster = three({ main: ALONE });
  putAndDelete(cluster);
  cluster.tick(1000);
  // Only heartbeats of r1 arrive.
  cluster.isCarried = ({ from, message }) => from !== "r1" || message.type.startsWith("heartbeat");
  const put = cluster.stage("r1").put(9, "mine", "ONE");
  assertMatch(cluster.stage("r1").outcome(put), /^written acked=r1/);
  cluster.tick(30_000);
  assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=deleted"]);
  cluster.isCarried = () => true;
  cluster.tick(2 * LONG_MS);
  assertEquals(cluster.values(9), ["r1=mine", "r2=mine", "r3=mine"]);
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: a member without copies can write a key whose tombstone was removed", () => {
  const cluster = new StagedCluster({ memberCount: 4, main: { replication: 3, hinted_handoff: true } });
  cluster.stage("r1").put(7, "dead", "ALL");
  cluster.stage("r1").delete(7, "ALL");
  cluster.carry();
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(7), [...NONE, "r4="]);
  const put = cluster.stage("r4").put(7, "alive", "ALL");
  cluster.carry();
  assertMatch(cluster.stage("r4").outcome(put), /^written acked=r1,r2,r3/);
  assertEquals(cluster.values(7), ["r1=alive", "r2=alive", "r3=alive", "r4="]);
});

Deno.test("H14: keys on a replica that no longer owns them stop the collection of their keyspace", () => {
  const cluster = new StagedCluster({ memberCount: 4, main: { replication: 3 } });
  cluster.stage("r4").plant(9, [{ stamp: stampOf(STAGE_WALL_MS), origin: "r1.e1", value: "left over" }]);
  cluster.stage("r1").put(7, "dead", "ALL");
  cluster.stage("r1").delete(7, "ALL");
  cluster.carry();
  cluster.tick(2 * LONG_MS);
  assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=deleted", "r4="]);
  assertEquals(tombstones(cluster.stage("r1")).held_back_by, ["r4"]);
});

Deno.test("H14: a directory that missed a collection does not count and is not compared", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  const collection = {
    layout: "0123456789abcdef",
    promise: stampOf(STAGE_WALL_MS),
    floors: { main: stampOf(STAGE_WALL_MS) },
  };
  const heartbeat = {
    type: "heartbeat" as const,
    epoch: "e2",
    known_epochs: ["e1"],
    wall_ms: STAGE_WALL_MS,
    recovering: false,
    collection,
  };
  assert(!stage.status().recovering);
  stage.deliver("r2", heartbeat);
  assert(stage.status().recovering);
  assert(
    stage.said.some((line) => line.startsWith("error: r1 has missed deletes") && line.includes("--rebuild")),
  );
  stage.takeAll();
  stage.tick(5000);
  assertEquals(stage.takeSent("compare"), []);
});

Deno.test("H14: after a collection a replica refuses passes from a directory with a lower position", () => {
  const { cluster } = forgotten();
  const r2 = cluster.stage("r2");
  const asks = (): string[] => answersTo(r2, { type: "fill", round: 5, keyspace: "main" });
  assertEquals(asks(), ["filled"], "a peer may be filled");
  r2.deliver("r1", {
    type: "heartbeat",
    epoch: "e8",
    known_epochs: ["e2"],
    wall_ms: STAGE_WALL_MS,
    recovering: false,
  });
  const compare: Message = {
    type: "compare",
    round: 6,
    keyspace: "main",
    width: 256,
    parts: 1,
    ranges: [0],
    hashes: "AAAAAAAAAAA",
  };
  assertEquals(answersTo(r2, compare), ["refused unavailable"]);
});

Deno.test("A repair does not call a live peer down if only its directory is not compared", () => {
  const { cluster } = forgotten();
  const r2 = cluster.stage("r2");
  const heartbeat = { type: "heartbeat" as const, epoch: "e8", known_epochs: ["e2"], recovering: false };
  const asked = r2.request({ op: "repair" });
  for (let i = 0; i < 100 && r2.reply(asked) === undefined; i++) {
    r2.deliver("r1", { ...heartbeat, wall_ms: STAGE_WALL_MS });
    r2.tick(100);
  }
  const reply = r2.reply(asked);
  assert(reply?.ok && reply.value.kind === "repaired");
  const [r1] = reply.value.peers;
  assertEquals([r1!.id, r1!.reason], ["r1", "r1 or r2 may have missed a tombstone collection"]);
});

Deno.test("H14: if a pass brings old and new versions, only the new ones are stored", () => {
  const { cluster, put } = forgotten();
  const r2 = cluster.stage("r2");
  const fresh = { stamp: stampOf(STAGE_WALL_MS + r2.nowMs), origin: "r1.e1", value: "fresh" };
  const give: Message = {
    type: "give",
    round: 80,
    keyspace: "main",
    entries: [{ key: 7, versions: [fresh] }, { key: 8, versions: [put] }],
    epoch: "e2",
  };
  assertEquals(answersTo(r2, give), ["given"]);
  assertEquals([r2.values(7), r2.values(8)], [["fresh"], []]);
});

Deno.test("H14: a full disk loses no floor, and no tombstone too early", () => {
  const cluster = three();
  putAndDelete(cluster);
  cluster.stage("r2").disk.roomBytes = 0;
  cluster.stage("r2").put(1, "x", "ONE");
  cluster.tick(20_000);
  assertEquals(cluster.stage("r2").values(7), ["deleted"]);
  cluster.stage("r2").disk.roomBytes = Infinity;
  cluster.tick(2 * LONG_MS);
  assertEquals(cluster.values(7), NONE);
});

Deno.test("Thousands of tombstones are removed in batches", () => {
  const cluster = three({ main: { keys: "text" } });
  const stamp = (at: number): Stamp => stampOf(STAGE_WALL_MS) + at;
  for (const stage of cluster.stages.values()) {
    for (let key = 0; key < 3000; key++) {
      stage.plant(`key ${key}`, [{ stamp: stamp(key), origin: "r1.e1" }]);
    }
  }
  cluster.tick(2 * LONG_MS);
  for (const stage of cluster.stages.values()) {
    assertEquals(tombstones(stage), { held: 0, collected: 3000, held_back_by: [] });
    assert(Math.max(...stage.disk.batchSizes) < 1000);
  }
});

Deno.test("H14: a directory has missed a collection only if a floor of its keyspaces is above its position", () => {
  const r1 = FloorStage.raised();
  r1.told("r2", { report: { floors: { main: at(100), unknown: at(200) } } });
  assertEquals(r1.state, "complete");
  r1.told("r2", { report: { floors: { main: at(100) + 1 } } });
  assertEquals(r1.state, "left out");
});

Deno.test("H14: a new directory has missed no collection", () => {
  const r1 = new FloorStage().told("r2", {
    ...LOST,
    report: { promise: at(200), floors: { main: at(101) } },
  });
  assertEquals(r1.state, "filling");
});

/** What peers say so that the lowest position rises to 100. */
const UP_TO_100: Said = { feed: { until: at(100) }, report: { wants: true } };

for (
  const { name, floor, handed } of [
    { name: "all its versions if it has missed no collection", floor: 100, handed: [100, 101, 102] },
    { name: "only the versions above a collection that it has missed", floor: 101, handed: [102] },
  ]
) {
  Deno.test(`H14: a former replica hands over ${name}`, () => {
    const r4 = FloorStage.withoutCopies().agree().told("r2 r3", UP_TO_100).settle();
    r4.change(r4.file!, { moved: ["main"] });
    const keys = [100, 101, 102];
    for (const key of keys) r4.plant(key, [valueAt(key)]);
    r4.restarted().told("r2 r3", { report: { promise: at(200), floors: { main: at(floor) } } }).after(500);
    const { to, message: { round } } = r4.takeSent("list")[0]!;
    r4.deliver(to, { type: "listed", round, entries: [], wants: keys });
    const { entries } = r4.after(50).takeSent("give")[0]!.message;
    assertEquals(entries.map(({ key }) => key), handed);
  });
}

/** r1 after a restart, with the kept floor 50. Only r1 and r2 have copies. */
function restartedWithFloor(): FloorStage {
  return FloorStage.raised(table("r1 r2 r3", { replication: 2 })).restarted();
}

/** Whether r1 refuses to compare its keys with a peer because that has missed a collection. */
function leavesOut(r1: FloorStage, peer: string): boolean {
  const hashes = { width: 256, parts: 1, ranges: [0], hashes: "AAAAAAAAAAA" };
  const answer = r1.answerTo({ type: "compare", round: 6, keyspace: "main", ...hashes }, peer);
  return answer.type === "refused" && answer.message.includes("missed");
}

/** A heartbeat with this lowest position. A floor of a keyspace that r1 does not know leaves nobody out. */
function positionAt(promise: Stamp): Said {
  return { report: { promise, floors: { unknown: at(200) } } };
}

Deno.test("H14: after a restart a peer with copies is left out until it reports a position at the floor", () => {
  const r1 = restartedWithFloor().told("r2 r3");
  assert(leavesOut(r1, "r2"), "without a position");
  assert(!leavesOut(r1, "r3"), "a peer without copies");
  assert(leavesOut(r1.told("r2", { ...positionAt(at(50) - 1), recovering: true }), "r2"), "below the floor");
  assert(!leavesOut(r1.told("r2", positionAt(at(50))), "r2"), "at the floor");
  assert(!leavesOut(r1.told("r2", positionAt(at(50) - 1)), "r2"), "after a late heartbeat");
});

Deno.test("H14: the position of a peer does not count for its next directory", () => {
  const r1 = restartedWithFloor().told("r2", positionAt(at(50)));
  assert(leavesOut(r1.told("r2", { ...positionAt(at(50) - 1), epoch: "e8" }), "r2"));
});

Deno.test("H14: a peer whose new directory has no floors yet is not left out", () => {
  const r1 = restartedWithFloor().told("r2", { epoch: "e9", collection: undefined, recovering: true });
  assert(!leavesOut(r1, "r2"));
});

Deno.test("H14: a member that was removed and returns must report its position again", () => {
  const r1 = FloorStage.raised().told("r3", positionAt(at(50)));
  assert(!leavesOut(r1, "r3"));
  assert(leavesOut(r1.change(table("r1 r2")).change(table()), "r3"));
});

Deno.test("H30: a missing key counts as deleted only on a replica that stores it", () => {
  const r1 = FloorStage.raised(RING);
  assertEquals(r1.deletedUntil(7), 50);
  assertEquals(r1.deletedUntil(100), 0);
  const page = r1.answerTo({ type: "scan", round: 6, keyspace: "main", limit: 10 });
  assertEquals("floor" in page && msOf(page.floor), 50, "a scan covers only keys that the replica stores");
});

Deno.test("H30: no missing key counts as deleted while the replica recovers", () => {
  assertEquals(FloorStage.raised().told("r3", WENT_BACK).deletedUntil(7), 0);
});

Deno.test("H30: no missing key counts as deleted in a keyspace that no longer collects", () => {
  const r1 = FloorStage.raised().change(WITHOUT_COLLECTION);
  assertEquals(r1.state, "complete");
  assertEquals(r1.deletedUntil(7), 0);
});

Deno.test("H14: each new floor of a peer limits hints as soon as the lowest position has reached it", () => {
  const r4 = FloorStage.withoutCopies().agree().told("r2", { report: { floors: { main: at(70) } } });
  assertEquals(r4.floors.most, 0);
  r4.told("r2 r3", UP_TO_100).settle();
  assertEquals(r4.told("r3").floors.most, 70);
  assertEquals(r4.told("r3", { report: { floors: { main: at(80) } } }).floors.most, 80);
});

Deno.test("H14: a filled directory knows its floors only when all holders have met it and the write has ended", () => {
  const r1 = new FloorStage().told("r2", LOST);
  // The directory of r2 that has met r1 is replaced.
  const stranger = { epoch: "e9", known_epochs: [] };
  r1.told("r2 r2", stranger).told("r3", { ...LOST, report: { promise: at(70) } });
  r1.fill().fill().after(500);
  assertEquals(r1.report(), undefined);
  assert(r1.status().recovering);
  r1.disk.isHeld = true;
  r1.told("r2", { epoch: "e9", report: { promise: at(80) } }).after(500);
  assertEquals(r1.report(), undefined);
  assert(r1.status().recovering);
  r1.mended().after(500);
  assertEquals(r1.report()!.promise, at(80));
  assertEquals(r1.state, "complete");
});

Deno.test("H14: a new directory without copies waits for one holder that has met it and knows its floors", () => {
  const r4 = FloorStage.withoutCopies();
  r4.told("r2", { known_epochs: ["e0"] }).told("r3", { ...LOST, collection: undefined, recovering: true });
  assertEquals(r4.report(), undefined);
  assertEquals(r4.told("r2", { ...LOST, report: { promise: at(70) } }).report()!.promise, at(70));
});

Deno.test("H14: while no keyspace collects, a new directory still adopts a position that only its last peer has", () => {
  const r1 = new FloorStage(WITHOUT_COLLECTION).told("r2").told("r3", { report: { promise: at(70) } });
  assertEquals(r1.report()!.promise, at(70));
});

Deno.test("H14: while no keyspace collects, a new directory knows its floors once all peers have reported none", () => {
  const knowsFloors = (peers: string): boolean => {
    const r1 = new FloorStage(WITHOUT_COLLECTION).told(peers, LOST).change(table());
    return r1.report() !== undefined;
  };
  assert(!knowsFloors("r2"));
  assert(knowsFloors("r2 r3"));
});

/** r1, which hears of a collection in `items` while it lacks that keyspace, and then gets the keyspace. */
function withReturnedKeyspace(floors: Record<string, Stamp>, purged: Record<string, number>): FloorStage {
  const r1 = FloorStage.founded().told("r2", { report: { floors } });
  return r1.change(table(), { purged }).change(table("r1 r2 r3", {}, { items: {} }), { purged }).told("r3");
}

Deno.test("H14: a keyspace that returns keeps its floors", () => {
  assertEquals(withReturnedKeyspace({ items: at(70) }, {}).state, "left out");
});

Deno.test("H14: a keyspace that was purged returns without floors, unless a peer still reports them", () => {
  const floors = { items: at(70) };
  const r1 = withReturnedKeyspace(floors, { items: 1 });
  assert(r1.state !== "left out");
  assertEquals(r1.told("r2", { report: { floors } }).state, "left out");
});
