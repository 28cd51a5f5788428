/** Tests of how floors rise, on real replicas: `src/replica/feed/floors.ts` (H14). @module */
import { assert, assertEquals } from "@std/assert";
import { FLOORS_KEY } from "../../../src/placement/store_keys.ts";
import type { WriteMessage } from "../../../src/messages/copies.ts";
import { decodeFloors, encodeFloors, type KeyspaceFloors } from "../../../src/replica/feed/floor_record.ts";
import { parseSession } from "../../../src/protocol/tokens.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import type { Version } from "../../../src/versions/version.ts";
import { type ReplicaStage, STAGE_WALL_MS, type StageOptions } from "../../harness/replica_stage.ts";
import { type Carried, StagedCluster } from "../../harness/staged_cluster.ts";
import { FloorParts } from "./floor_parts.ts";

/** Long enough for a grace period of 5 s and the passes after it. */
const LONG_MS = 15_000;

const NONE = ["r1=", "r2=", "r3="];
const DELETED = ["r1=deleted", "r2=deleted", "r3=deleted"];

const isPass = ({ message }: Carried): boolean => message.type === "compare";
const isBetween = (a: string, b: string, { from, to }: Carried): boolean =>
  [from, to].includes(a) && [from, to].includes(b);

/** Deletes a key through r1, and leaves enough time to remove the tombstone. */
function remove(cluster: StagedCluster, key: number): void {
  cluster.stage("r1").delete(key, "ONE");
  cluster.tick(LONG_MS);
}

/** Three replicas without read repair that have removed a tombstone, and so have closed all gaps. */
function settled(options: StageOptions = {}): StagedCluster {
  const main = { read_repair: "off", ...options.main };
  const cluster = new StagedCluster({ memberCount: 3, ...options, main });
  remove(cluster, 1);
  assertEquals(cluster.stage("r1").held(1), []);
  return cluster;
}

function floorsOn({ disk }: ReplicaStage): Partial<KeyspaceFloors> {
  return decodeFloors(disk.entries.get(FLOORS_KEY)!).keyspaces.main!;
}

function writeOf(cause: WriteMessage["cause"], key: number, version: Version): WriteMessage {
  return { type: "write", round: 77, cause, entries: [{ keyspace: "main", key, versions: [version] }] };
}

Deno.test("H14: without a gap, tombstones are removed without any pass, although two feeds are idle", () => {
  const cluster = settled();
  cluster.isCarried = (carried) => !isPass(carried);
  remove(cluster, 7);
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: the feed of a member that sees no writes advances while a tombstone waits", () => {
  const cluster = settled({ memberCount: 4, main: { replication: 3 } });
  remove(cluster, 7);
  assertEquals(cluster.values(7), [...NONE, "r4="]);
});

Deno.test("H14: a hint holds the floors back until it is delivered, and needs no pass", () => {
  const cluster = settled();
  cluster.stage("r1").put(7, "old", "ALL");
  cluster.carry();
  cluster.isCarried = (carried) =>
    !isPass(carried) && !(carried.to === "r3" && carried.message.type === "write");
  remove(cluster, 7);
  assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=old"]);
  cluster.isCarried = (carried) => !isPass(carried);
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: a gap stops the floor of its reader, and the tombstones of all replicas wait", () => {
  for (const options of [{ main: { hinted_handoff: false } }, { settings: { hint_count_max: 0 } }]) {
    const cluster = settled(options);
    cluster.stage("r1").put(7, "old", "ALL");
    cluster.carry();
    cluster.isCarried = (carried) =>
      !isPass(carried) && !(carried.to === "r3" && carried.message.type === "write");
    remove(cluster, 7);
    assertEquals(cluster.values(7), ["r1=deleted", "r2=deleted", "r3=old"]);
    cluster.isCarried = () => true;
    cluster.tick(LONG_MS);
    assertEquals(cluster.values(7), NONE);
  }
});

Deno.test("H14: a gap stops the floors of the keyspaces that its writer holds, and of no other", () => {
  const others = { wide: { read_repair: "off", hinted_handoff: false } };
  const cluster = settled({ main: { replication: 2 }, others });
  const r3 = cluster.stage("r3");
  r3.request({ op: "put", keyspace: "wide", key: 7, value: "old", level: "ALL" });
  cluster.carry();
  cluster.isCarried = (carried) =>
    !isPass(carried) && !(isBetween("r2", "r3", carried) && carried.message.type === "write");
  r3.request({ op: "delete", keyspace: "wide", key: 7, level: "ONE" });
  remove(cluster, 7);
  assertEquals(cluster.values(7), NONE);
  assertEquals(cluster.values(7, "wide"), ["r1=deleted", "r2=old", "r3=deleted"]);
});

Deno.test("H14: on a ring, a gap stops the floor in whichever range of its reader it lies", () => {
  // r2 shares key 7 with r1, and key 100 with r3.
  for (const [writer, key] of [["r1", 7], ["r3", 100]] as const) {
    const main = { partitioner: "byte-ordered", replication: 2, hinted_handoff: false };
    const cluster = settled({ main });
    cluster.stage(writer).put(key, "old", "ALL");
    cluster.carry();
    cluster.isCarried = (carried) =>
      !isPass(carried) && !(carried.to === "r2" && carried.message.type === "write");
    cluster.stage(writer).delete(key, "ONE");
    cluster.tick(LONG_MS);
    assertEquals([writer, "r2"].map((id) => cluster.stage(id).values(key)), [["deleted"], ["old"]]);
  }
});

Deno.test("H14: the gap of a restart closes only after passes with all other replicas", () => {
  const cluster = settled();
  cluster.isCarried = (carried) => !(isPass(carried) && isBetween("r2", "r3", carried));
  cluster.crash("r1");
  cluster.start("r1");
  remove(cluster, 7);
  assertEquals(cluster.values(7), DELETED);
  const { stamp } = cluster.stage("r1").held(7)[0]!;
  assertEquals([...cluster.stages.values()].map((stage) => floorsOn(stage).own! >= stamp), [
    true,
    false,
    false,
  ]);
});

Deno.test("H14: a session drops a write only when it is below the floors of all replicas", () => {
  const cluster = settled({ main: { hinted_handoff: false } });
  const r1 = cluster.stage("r1");
  cluster.isCarried = (carried) =>
    !isPass(carried) && !(carried.to === "r3" && carried.message.type === "write");
  r1.put(8, "x");
  remove(cluster, 7);
  const seen = (): number => {
    const read = r1.reply(r1.request({ op: "get", key: 8, level: "ONE", session: "" }));
    assert(read?.ok && read.value.kind === "value");
    return Object.keys(parseSession(read.value.receipt.session!)!.vector).length;
  };
  assertEquals([floorsOn(r1).own! > r1.held(8)[0]!.stamp, seen()], [true, 1]);
  cluster.isCarried = () => true;
  cluster.tick(LONG_MS);
  assertEquals(seen(), 0);
});

/** r3 has lost its directory after r1, but not r2, received its delete of key 7. Passes are blocked. */
function withEndedFeed(): StagedCluster {
  const cluster = settled();
  cluster.stage("r1").put(7, "old", "ALL");
  cluster.carry();
  cluster.isCarried = (carried) =>
    !isPass(carried) && !(carried.to === "r2" && carried.message.type === "write");
  cluster.stage("r3").delete(7, "TWO");
  cluster.carry();
  cluster.crash("r3");
  cluster.isCarried = (carried) => !isPass(carried);
  cluster.start("r3", { epoch: "e9" });
  cluster.tick(2 * LONG_MS);
  return cluster;
}

Deno.test("H14: only passes raise a floor over the end of a lost directory's feed", () => {
  const cluster = withEndedFeed();
  const { stamp } = cluster.stage("r1").held(7)[0]!;
  assertEquals([cluster.values(7)[1], cluster.stage("r3").status().recovering], ["r2=old", false]);
  assert(floorsOn(cluster.stage("r2")).own! < stamp);
  cluster.isCarried = () => true;
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: a late frame or hint of a replaced directory is ignored", () => {
  const r2 = withEndedFeed().stage("r2");
  const version = { stamp: stampOf(STAGE_WALL_MS + r2.nowMs), origin: "r3.e3", value: "x" };
  const writes = [["put", "e3"], ["hint", "e3"], ["hint", "e9"]] as const;
  r2.deliver(
    "r3",
    ...writes.map(([cause, epoch], index) => ({ ...writeOf(cause, 10 + index, version), epoch })),
  );
  assertEquals([10, 11, 12].map((key) => r2.values(key)), [[], [], ["x"]]);
});

Deno.test("H14: a pass from before a member got a new directory closes no gap", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  let view = "";
  let isCompared = true;
  cluster.isCarried = (carried) => {
    if (carried.message.type === "heartbeat") view = carried.message.collection?.layout ?? view;
    return isCompared || !isPass(carried);
  };
  remove(cluster, 1);
  const before = view;
  isCompared = false;
  cluster.crash("r1");
  cluster.start("r1", { epoch: "e9" });
  remove(cluster, 7);
  const r3 = cluster.stage("r3");
  const until = stampOf(STAGE_WALL_MS + r3.nowMs);
  const floorAfter = (view: string): number => {
    const passed = { type: "passed", round: 5, differing: 0, agreed: true, took_ms: 0, view, until } as const;
    for (const peer of ["r1", "r2"]) r3.deliver(peer, passed);
    cluster.tick(100);
    return floorsOn(r3).own!;
  };
  const floor = floorsOn(r3).own!;
  assertEquals([floorAfter(before), floorAfter(view) > floor], [floor, true]);
});

Deno.test("H14: a tombstone is removed only after the kept floor is on disk", () => {
  const cluster = settled();
  const r2 = cluster.stage("r2");
  const apply = r2.disk.apply.bind(r2.disk);
  const { floor } = floorsOn(r2);
  // The write of a higher kept floor never ends.
  r2.disk.apply = (writes, done) => {
    const [{ key, value }] = writes as [typeof writes[0]];
    if (key !== FLOORS_KEY || decodeFloors(value).keyspaces.main!.floor === floor) apply(writes, done);
  };
  remove(cluster, 7);
  assertEquals(cluster.values(7), ["r1=", "r2=deleted", "r3="]);
});

Deno.test("H14: a value that a replica lacks below its kept floor is restored, and the log reports it", () => {
  const cluster = settled();
  for (const [key, holder] of [[8, "r1"], [9, "r3"]] as const) {
    cluster.stage(holder).plant(key, [{ stamp: stampOf(STAGE_WALL_MS), origin: "r1.e1", value: "x" }]);
  }
  remove(cluster, 7);
  for (const key of [8, 9]) assertEquals(cluster.values(key), ["r1=x", "r2=x", "r3=x"]);
  const r2 = cluster.stage("r2");
  assert(r2.counter("anti_entropy_restored") >= 2);
  assertEquals(r2.said.filter((line) => line.includes("took an old key")).length, 1);
});

Deno.test("H14: a pass brings back no tombstone or expired value below the kept floor", () => {
  const r2 = settled().stage("r2");
  const old = { stamp: stampOf(STAGE_WALL_MS), origin: "r1.e1" };
  const versions = [old, { ...old, value: "x", expires: STAGE_WALL_MS }, { ...old, value: "x" }];
  const entries = versions.map((version, key) => ({ key, versions: [version] }));
  r2.deliver("r1", {
    type: "give",
    round: 5,
    keyspace: "main",
    entries,
    epoch: "e2",
    floor: floorsOn(r2).floor,
  });
  assertEquals([0, 1, 2].map((key) => r2.held(key).length), [0, 0, 1]);
});

Deno.test("H14: a repair between the kept floor and the lowest position is stored, and a frame is not", () => {
  const cluster = settled();
  cluster.isCarried = (carried) => !isPass(carried);
  cluster.crash("r1");
  cluster.start("r1");
  remove(cluster, 7);
  const r2 = cluster.stage("r2");
  const version = {
    stamp: decodeFloors(r2.disk.entries.get(FLOORS_KEY)!).promise,
    origin: "r1.e1",
    value: "x",
  };
  r2.deliver("r1", writeOf("put", 8, version), writeOf("repair", 9, version));
  assertEquals([r2.values(8), r2.values(9)], [[], ["x"]]);
});

Deno.test("H14: a new directory stamps above the lowest positions of its peers, whatever its clock says", () => {
  const cluster = settled({ settings: { clock_skew_max_ms: 3_600_000 } });
  cluster.crash("r3");
  cluster.start("r3", { epoch: "e9" });
  const r3 = cluster.stage("r3");
  r3.skewMs = -600_000;
  cluster.tick(3000);
  const put = r3.put(8, "x", "ALL");
  cluster.carry();
  assert(r3.outcome(put).startsWith("written acked=r1,r2,r3"), r3.outcome(put));
});

Deno.test("H14: a directory of an earlier version begins with the floor that it had proved", () => {
  const cluster = settled();
  const r2 = cluster.stage("r2");
  const { promise, keyspaces: { main } } = decodeFloors(r2.disk.entries.get(FLOORS_KEY)!);
  r2.disk.plant(FLOORS_KEY, encodeFloors({ promise, keyspaces: { main: { ...main!, own: undefined } } }));
  cluster.crash("r2");
  cluster.start("r2");
  r2.deliver("r1", { type: "list", round: 5, keyspace: "main", spans: [0, 256], digests: [] });
  assertEquals(r2.takeSent("listed")[0]!.message.floor, main!.proven);
});

Deno.test("H14: floors wait for a member that does not report its own, such as an earlier version", () => {
  const cluster = settled();
  cluster.isCarried = ({ from, message }) => {
    if (from === "r3" && "collection" in message) {
      delete (message.collection!.changes as { top?: number }).top;
    }
    return true;
  };
  remove(cluster, 7);
  assertEquals(cluster.values(7).slice(0, 2), DELETED.slice(0, 2));
});

Deno.test("H14: a replica that gains a key ignores its deleted versions, although it never had the tombstone", () => {
  const before = new StagedCluster({ memberCount: 3, main: { replication: 2 } });
  before.stage("r1").put(7, "old", "ALL");
  before.carry();
  const [version] = before.stage("r1").held(7);
  remove(before, 7);
  const cluster = new StagedCluster({ memberCount: 3, main: { replication: 3 } }, { before });
  cluster.tick(LONG_MS);
  cluster.stage("r3").deliver("r1", writeOf("repair", 7, version!));
  assertEquals(cluster.values(7), NONE);
});

Deno.test("H14: a hint that its reader can never store does not stop the floors of other keyspaces", () => {
  const others = { cache: { anti_entropy: false } };
  const before = new StagedCluster({ memberCount: 3, others });
  before.crash("r3");
  before.stage("r1").request({
    op: "put",
    keyspace: "cache",
    key: 1,
    value: "x".repeat(70_000),
    level: "ONE",
  });
  before.tick(1000);
  const settings = { value_bytes_max: 1024, segment_bytes: 65_536 };
  const cluster = new StagedCluster({ memberCount: 3, others, settings }, { before });
  remove(cluster, 7);
  assertEquals([cluster.values(7), cluster.stage("r1").counter("hints_refused")], [NONE, 1]);
});

Deno.test("H14: floors wait for a member with another view, and status names it", () => {
  const cluster = settled();
  cluster.isCarried = ({ from, message }) => {
    if (from === "r3" && "collection" in message) {
      Object.assign(message.collection!, { layout: "0".repeat(16) });
    }
    return true;
  };
  cluster.tick(1000);
  remove(cluster, 7);
  assertEquals(cluster.values(7), DELETED);
  assertEquals(cluster.stage("r1").status().tombstones![0]!.held_back_by, ["r3"]);
});

const READY = { own: { main: 90 }, wants: true } as const;

/** r1, whose peers have its view and the floor 90. The first heartbeats change the view. */
function ready(parts = new FloorParts()): FloorParts {
  return parts.hear("r2 r3").hear("r2 r3", READY);
}

function compare(parts: FloorParts, until: number): FloorParts {
  for (const peer of ["r2", "r3"]) parts.floors.onCompared(peer, { ...parts.floors.closing, until });
  return parts;
}

function removeAbsent(parts: FloorParts, absentMs: number): void {
  Object.assign(parts.config, { agreement: { absentMs } });
}

/** An event, and the lowest position, the own floor and the kept floor after it. */
const OBSTACLES: readonly (readonly [string, (parts: FloorParts) => unknown, readonly number[]])[] = [
  ["none", () => {}, [100, 100, 90]],
  ["a gap in the own feed", (r1) => r1.gaps.r1 = 30, [100, 30, 30]],
  ["a gap in a peer's feed", (r1) => r1.gaps.r3 = 30, [100, 30, 30]],
  ["r1 recovers", (r1) => r1.isRecovering = true, [0, 0, 0]],
  ["r1 has lost its floors", (r1) => r1.kept.forget(), [0, 0, 0]],
  ["r3 recovers", (r1) => r1.hear("r3", READY, { recovering: true }), [0, 0, 0]],
  ["r3 has another view", (r1) => r1.hear("r3", { ...READY, layout: "other" }), [0, 0, 0]],
  ["r3 has another directory", (r1) => r1.hear("r3", READY, { epoch: "e9" }), [0, 0, 0]],
  ["r3 has no floor here", (r1) => r1.hear("r3", { own: { other: 90 } }), [100, 100, 0]],
  ["r3 has foreign keys", (r1) => r1.hear("r3", { ...READY, foreign: ["main"] }), [100, 0, 0]],
  ["r1 has foreign keys", (r1) => r1.hasForeignKeys = true, [100, 0, 0]],
  ["they missed a collection", (r1) => r1.hear("r3", { floors: { main: 1 } }).hasForeignKeys = true, [
    0,
    0,
    0,
  ]],
  ["passes end below a doubt", (r1) => compare(r1, 39).hear("r3", { ...READY, doubt: 40 }), [100, 39, 39]],
  ["passes reach a doubt", (r1) => compare(r1, 40).hear("r3", { ...READY, doubt: 40 }), [100, 100, 90]],
  ["the view changes after passes", (r1) => {
    compare(r1, 40).clock.observe(40);
    ready(r1.configure({ main: { replication: 2 } }));
  }, [100, 0, 0]],
  ["keys move", (r1) => ready(r1.configure({ moving: { from: { memberCount: 2 }, step: "copy" } })), [
    100,
    0,
    0,
  ]],
  ["a removed member may return", (r1) => removeAbsent(r1, STAGE_WALL_MS), [0, 0, 0]],
  ["its hints are too old", (r1) => removeAbsent(r1, STAGE_WALL_MS - r1.config.settings.hintAgeMaxMs), [
    100,
    100,
    90,
  ]],
];

Deno.test("H14: each obstacle alone stops the floors that it makes unsafe", () => {
  for (const [name, happen, expected] of OBSTACLES) {
    const r1 = ready();
    happen(r1);
    const { kept } = r1.settle();
    assertEquals([kept.lowest, kept.of("main").own, kept.removableUntil("main")], expected, name);
  }
});

Deno.test("H14: a report has the doubt and the foreign keys at once after a restart or a change", () => {
  for (const isRestart of [true, false]) {
    const r1 = new FloorParts().raise().sync();
    r1.clock.observe(100);
    r1.hasForeignKeys = true;
    const { floors } = isRestart ? r1.restart() : r1.configure({ memberCount: 2 });
    const { doubt, foreign } = floors.report()!;
    assertEquals([doubt, foreign], [100, ["main"]]);
  }
});

Deno.test("H14: a replica claims no own floor while it recovers or after a change, but always reports its position", () => {
  const r1 = new FloorParts().raise().sync();
  const claims = (): unknown[] => {
    const { promise, floors, own } = r1.floors.report()!;
    return [promise, floors?.main, own?.main, r1.floors.ownOf("main")];
  };
  r1.isRecovering = true;
  assertEquals(claims(), [100, 50, undefined, 0]);
  r1.isRecovering = false;
  assertEquals(claims(), [100, 50, 60, 60]);
  r1.configure({ memberCount: 4 });
  assertEquals(claims(), [100, 50, undefined, 0]);
  r1.configure({ main: { anti_entropy: false } });
  assertEquals(r1.floors.report()?.promise, 100);
});

Deno.test("H14: only the latest directory of a present member is current", () => {
  const { floors } = ready().hear("r2", {}, { epoch: "e9" }).configure({ memberCount: 2 });
  assertEquals([floors.isCurrent("r2", "e9"), floors.isCurrent("r2", "e2"), floors.isCurrent("r3", "e3")], [
    true,
    false,
    false,
  ]);
});

Deno.test("A tombstone from clocks that were ahead causes no writes until the clocks reach it", () => {
  const cluster = settled();
  const setClocks = (skewMs: number): void => cluster.stages.forEach((stage) => stage.skewMs = skewMs);
  setClocks(3_600_000);
  cluster.tick(1000);
  cluster.stage("r1").delete(2, "ALL");
  cluster.tick(500);
  setClocks(0);
  cluster.tick(LONG_MS);
  const { batchSizes } = cluster.stage("r1").disk;
  const writeCount = batchSizes.length;
  cluster.tick(5000);
  assertEquals(batchSizes.length, writeCount);
  setClocks(3_600_000);
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(2), NONE);
});

Deno.test("A tombstone causes no writes while the clock of another member is far behind", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  cluster.stage("r3").skewMs = -3_600_000;
  cluster.tick(1000);
  remove(cluster, 2);
  const { batchSizes } = cluster.stage("r1").disk;
  const writeCount = batchSizes.length;
  cluster.tick(5000);
  assertEquals(batchSizes.length, writeCount);
  cluster.stage("r3").skewMs = 0;
  cluster.tick(LONG_MS);
  assertEquals(cluster.values(2), NONE);
});
