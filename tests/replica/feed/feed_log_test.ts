/** Tests of the log of a feed, on real replicas: `src/replica/feed/feed_log.ts` (H8). @module */
import { assert, assertEquals } from "@std/assert";
import { WAIT_MS_MAX } from "../../../src/replica/core/clock.ts";
import { type ByteString, utf8ByteString } from "../../../src/base/bytes.ts";
import { feedLogKey } from "../../../src/placement/store_keys.ts";
import { encodeHint } from "../../../src/replica/feed/old_hint.ts";
import { decodeLogged, encodeLogged } from "../../../src/replica/feed/log_record.ts";
import { encodeRecord } from "../../../src/versions/record.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import { ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";
import { hintsSent, r4Status, refusalOf, withHintsForR4 } from "./hint_stages.ts";
import { hintKey } from "../../harness/hint_key.ts";

Deno.test("H8: the record of a write batch is removed when all have acknowledged", () => {
  const stage = ReplicaStage.whole();
  stage.put(7, "x");
  const { round } = stage.takeSent("write")[0]!.message;
  for (const peer of ["r2", "r3"]) stage.ack(peer, round);
  stage.tick();
  assertEquals(stage.disk.keys("o").length, 1, "r4 has not acknowledged");
  stage.ack("r4", round);
  stage.tick();
  assertEquals([stage.disk.keys("o"), stage.hints()], [[], [0, 0, 0]]);
});

Deno.test("H8: a replica that has not acknowledged by the deadline gets a hint", () => {
  const stage = ReplicaStage.whole({ settings: { request_timeout_ms: 500 } });
  stage.put(7, "x");
  stage.tick(450);
  assertEquals(stage.hints(), [0, 0, 0]);
  stage.tick(50);
  assertEquals(stage.hints(), [1, 1, 1]);
});

Deno.test("H8: a write at ONE reaches all replicas even if its coordinator crashes right after the answer", () => {
  const cluster = new StagedCluster();
  const r1 = cluster.stage("r1");
  cluster.isCarried = ({ message }) => message.type !== "write";
  const put = r1.put(7, "x", "ONE");
  assertEquals(r1.outcome(put), "written acked=r1 owed=r2,r3,r4");
  cluster.crash("r1");
  cluster.isCarried = () => true;
  cluster.tick(3000);
  assertEquals(cluster.values(7), ["r1=x", "r2=", "r3=", "r4="], "no other replica has it");
  cluster.start("r1");
  cluster.tick(3000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x", "r4=x"]);
  assertEquals([r1.disk.keys("o"), r1.hints()], [[], [0, 0, 0]]);
});

Deno.test("H8: many records are read page by page after a restart", () => {
  const stage = ReplicaStage.whole({ memberCount: 2, settings: { hint_count_max: 10_000 } });
  for (let i = 0; i < 1500; i++) stage.put(i % 256, `v${i}`);
  assertEquals(stage.disk.keys("o").length, 1500);
  stage.restart();
  stage.tick();
  assertEquals(stage.hints(), [256], "one hint for each key");
  stage.tick();
  assertEquals(stage.disk.keys("o").length, 256);
});

Deno.test("H8: hints for a full write batch fit into the smallest segments, whatever the number of replicas", () => {
  const settings = { segment_bytes: 65_536, value_bytes_max: 16_384 };
  const stage = ReplicaStage.whole({ memberCount: 16, main: { replication: 16 }, settings });
  stage.disk.isHeld = true;
  for (let i = 0; i < 400; i++) stage.put(i % 256, "x");
  stage.disk.isHeld = false;
  stage.disk.sync();
  assert(Math.max(...stage.disk.batchSizes) > 100);
  stage.restart();
  stage.tick();
  assertEquals(stage.hints(), Array(15).fill(256));
});

Deno.test("Concurrent puts of a key with siblings are sent in lines that fit", () => {
  const stage = ReplicaStage.whole({ settings: { value_bytes_max: 4096 }, main: { siblings: true } });
  stage.disk.isHeld = true;
  const puts = Array.from({ length: 20 }, (_, index) => stage.put(7, String.fromCharCode(index).repeat(60)));
  stage.disk.isHeld = false;
  stage.disk.sync();
  const sent = stage.takeSent("write");
  for (const { to, message } of sent) stage.ack(to, message.round);
  assertEquals(sent.at(-1)!.message.entries[0]!.versions.length, 20);
  for (const put of puts) assert(stage.outcome(put).startsWith("written"), stage.outcome(put));
});

Deno.test("Hints survive a restart of the coordinator", () => {
  const stage = withHintsForR4([1, 2, 3]);
  const before = r4Status(stage);
  stage.restart();
  stage.tick();
  assertEquals(r4Status(stage), before);
  stage.meet("r4");
  stage.tick();
  assertEquals(hintsSent(stage).length, 3);
});

Deno.test("Hints never count towards a level", () => {
  const stage = ReplicaStage.whole();
  for (const peer of ["r3", "r4"]) stage.lose(peer);
  assertEquals(stage.outcome(stage.put(7, "x", "THREE")), "unavailable definite");
});

Deno.test("Hints beyond the limits for count and bytes are dropped and counted, and the writes succeed", () => {
  const byCount = withHintsForR4([1, 2, 3], { hint_count_max: 2 });
  assertEquals([r4Status(byCount).hints, byCount.counter("hints_dropped")], [2, 1]);
  const byBytes = withHintsForR4([1, 2, 3], { hint_bytes_max: 1 });
  assertEquals([r4Status(byBytes).hints, byBytes.counter("hints_dropped")], [1, 2]);
  const none = withHintsForR4([1], { hint_count_max: 0 });
  assertEquals([none.disk.keys("o"), none.counter("hints_dropped")], [[], 1]);
});

Deno.test("hinted_handoff off: a write succeeds without a record in the log and without hints", () => {
  const stage = ReplicaStage.whole({ main: { hinted_handoff: false } });
  stage.lose("r4");
  assertEquals(stage.outcome(stage.put(7, "x")), "written acked=r1 owed=r2,r3,r4");
  stage.tick(5000);
  assertEquals([stage.disk.keys("o"), stage.hints()], [[], [0, 0, 0]]);
});

Deno.test("Hints need no further room on a full disk", () => {
  const stage = ReplicaStage.whole({ settings: { request_timeout_ms: 500 } });
  stage.put(7, "x".repeat(500));
  stage.disk.roomBytes = 0;
  stage.tick(1000);
  assertEquals([stage.disk.keys("o").length, stage.hints()], [1, [1, 1, 1]]);
});

Deno.test("Records are removed together with the next put, or with a later one if the disk is full", () => {
  const stage = ReplicaStage.whole();
  for (const key of [1, 2, 3]) {
    stage.put(key, "x");
    const { round } = stage.takeSent("write")[0]!.message;
    for (const peer of ["r2", "r3", "r4"]) stage.ack(peer, round);
    assertEquals(stage.disk.keys("o").length, 1, "those of earlier puts were removed with this one");
  }
  stage.disk.roomBytes = 100;
  const refused = stage.put(4, "x".repeat(500));
  assert(stage.outcome(refused).startsWith("timeout"));
  assertEquals(stage.disk.keys("o").length, 1);
  stage.disk.roomBytes = Infinity;
  const { round } = stage.takeSent("write")[0]!.message;
  for (const peer of ["r2", "r3", "r4"]) stage.ack(peer, round);
  stage.tick(1000);
  assertEquals([stage.disk.keys("o"), stage.hints()], [[], [0, 0, 0]]);
});

Deno.test("After a restart, a reader gets only the records above its cursor", () => {
  const stage = withHintsForR4([1, 2, 3]);
  stage.tick(600);
  stage.restart();
  stage.tick();
  assertEquals(stage.hints(), [0, 0, 3]);
});

/** The number of keys in all records of the log. */
function loggedCount(stage: ReplicaStage): number {
  const records = stage.disk.keys("o").map((key) => decodeLogged(stage.disk.entries.get(key as ByteString)!));
  return records.reduce((count, { writes }) => count + writes.length, 0);
}

Deno.test("The log has at most twice the missed keys, and after restarts each key is delivered once", () => {
  const main = { keys: "text", replication: 3, anti_entropy: false };
  const cluster = new StagedCluster({ memberCount: 3, main, settings: { hint_count_max: 120 } });
  const r1 = cluster.stage("r1");
  cluster.crash("r3");
  for (let round = 0; round < 100; round++) {
    cluster.tick(50);
    // Each large write batch has one key that is never written again.
    r1.disk.isHeld = true;
    for (let key = 0; key < 20; key++) r1.put(`hot${key}`, `v${round}`, "TWO");
    r1.put(`cold${round}`, "x", "TWO");
    r1.disk.isHeld = false;
    r1.disk.sync();
    cluster.tick(50);
    if (round % 40 !== 39) continue;
    cluster.crash("r1");
    cluster.start("r1");
    cluster.tick(WAIT_MS_MAX);
  }
  cluster.tick(1000);
  assertEquals([r1.hints(), r1.counter("hints_dropped")], [[0, 120], 0]);
  assert(loggedCount(r1) <= 2 * 120, `${loggedCount(r1)} keys in the log`);
  const before = r1.counter("hints_delivered");
  cluster.start("r3");
  cluster.tick(1000);
  assertEquals([r1.counter("hints_delivered") - before, r1.disk.keys("o")], [120, []]);
  assertEquals([cluster.values("hot7")[2], cluster.values("cold0")[2]], ["r3=v99", "r3=x"]);
});

Deno.test("Hints beyond the limit for memory are dropped, but each reader gets its share", () => {
  const stage = ReplicaStage.whole({ memberCount: 16, main: { keys: "text", replication: 16 } });
  const keyOf = (index: number): string => `${index}`.padStart(1018, "0");
  for (const peer of stage.peers()) if (peer !== "r2") stage.lose(peer);
  for (let i = 0; i < 2300; i++) {
    stage.put(keyOf(i), "x");
    stage.ack("r2", stage.takeSent("write")[0]!.message.round);
  }
  const kept = stage.hints().reduce((sum, count) => sum + count);
  assertEquals([kept, stage.counter("hints_dropped")], [Math.ceil(2 ** 25 / 1088), 14 * 2300 - kept]);
  stage.lose("r2");
  stage.put(keyOf(2300), "x");
  assertEquals(stage.status().peers.find(({ id }) => id === "r2")!.hints, 1);
});

Deno.test("With a low memory limit, hints take only a small part of it", () => {
  const stage = ReplicaStage.whole({ memberCount: 2, main: { keys: "text" } });
  stage.memory = { kind: "memory", usedBytes: 0, limitBytes: 64 * 100 * 1088 };
  stage.tick();
  stage.lose("r2");
  for (let i = 0; i < 150; i++) stage.put(`${i}`.padStart(1018, "0"), "x");
  assertEquals([stage.hints(), stage.counter("hints_dropped")], [[100], 50]);
});

/** Writes keys in one write batch, which all peers except `missing` acknowledge. */
function putAll(stage: ReplicaStage, keys: readonly string[], missing: string): void {
  stage.disk.isHeld = true;
  for (const key of keys) stage.put(key, "x");
  stage.disk.isHeld = false;
  stage.disk.sync();
  stage.endTurn();
  for (const { to, message } of stage.takeSent("write")) {
    if (to === missing) stage.deliver(to, refusalOf(message.round));
    else stage.ack(to, message.round);
  }
}

Deno.test("H8: if two write batches of a key end out of order, the log keeps the record of the later one", () => {
  const stage = ReplicaStage.whole({ main: { keys: "text" } });
  stage.put("key", "earlier");
  const { round } = stage.takeSent("write")[0]!.message;
  putAll(stage, ["key"], "r4");
  const [, later] = stage.disk.keys("o");
  for (const peer of ["r2", "r3"]) stage.ack(peer, round);
  stage.deliver("r4", refusalOf(round));
  stage.tick();
  assertEquals([stage.disk.keys("o"), stage.hints()], [[later], [0, 0, 1]]);
});

Deno.test("The record of a delivered hint is removed later if the disk is full", () => {
  const stage = withHintsForR4([1]);
  stage.meet("r4");
  stage.tick();
  stage.ack("r4", hintsSent(stage)[0]!.round);
  stage.disk.roomBytes = 0;
  stage.tick();
  assertEquals(stage.disk.keys("o").length, 1);
  stage.disk.roomBytes = Infinity;
  stage.tick(5000);
  assertEquals(stage.disk.keys("o"), []);
});

Deno.test("The log takes no more space than status reports, even if only its long keys are obsolete", () => {
  const stage = ReplicaStage.whole({ main: { keys: "text" } });
  for (let i = 0; i < 100; i++) putAll(stage, ["first", `a${i}`, `b${i}`, "c".repeat(1000)], "r4");
  stage.tick();
  const bytes = stage.disk.keys("o").map((key) =>
    key.length + stage.disk.entries.get(key as ByteString)!.length
  );
  assert(bytes.reduce((sum, each) => sum + each) <= r4Status(stage).hint_bytes);
});

Deno.test("A restart adds no hints for a reader that acknowledged writes while it had a backlog", () => {
  const stage = ReplicaStage.whole({ main: { keys: "text" } });
  for (let i = 0; i < 10; i++) putAll(stage, [`key${i}`], i === 0 ? "r2" : "r4");
  stage.tick(600);
  stage.restart();
  stage.tick();
  assertEquals(stage.hints(), [1, 0, 9]);
});

Deno.test("The cursors are stored even if a backlog begins long after the last write", () => {
  const stage = ReplicaStage.whole();
  stage.put(7, "x");
  const { round } = stage.takeSent("write")[0]!.message;
  // Until the deadline, this write batch holds all cursors back.
  stage.tick(1900);
  for (const peer of ["r2", "r3"]) stage.ack(peer, round);
  stage.tick(1000);
  stage.restart();
  stage.tick();
  assertEquals(stage.hints(), [0, 0, 1]);
});

Deno.test("An upgrade keeps old hints that the present size of a hint would put over the limit", () => {
  const stage = ReplicaStage.whole({ main: { keys: "text" }, settings: { hint_bytes_max: 17 * 100 } });
  const hint = encodeHint({ sinceMs: STAGE_WALL_MS, stamp: stampOf(STAGE_WALL_MS) });
  for (let i = 0; i < 100; i++) stage.disk.plant(hintKey("r4", "main", utf8ByteString(`key${i}`)), hint);
  stage.restart();
  stage.tick();
  assertEquals(stage.hints(), [0, 0, 100]);
});

Deno.test("An upgrade keeps owed versions that have no local copy, whatever the limits are", () => {
  const stage = ReplicaStage.whole({ main: { keys: "text" }, settings: { hint_count_max: 0 } });
  const stamp = stampOf(STAGE_WALL_MS);
  const record = encodeRecord([{ stamp, origin: "r1.e1", value: "x" }]);
  const writes = [{ keyspace: "main", key: utf8ByteString("old") }];
  stage.disk.plant(feedLogKey(stamp), encodeLogged({ writes, targets: ["r4"], record }));
  stage.restart();
  stage.tick();
  stage.meet("r4");
  stage.tick();
  assertEquals(hintsSent(stage).map(({ key }) => key), ["old"]);
});

Deno.test("The hints of an earlier version are delivered and removed, and a crash loses none", () => {
  const cluster = new StagedCluster({
    memberCount: 3,
    main: { keys: "text", hinted_handoff: false, anti_entropy: false },
  });
  const r1 = cluster.stage("r1");
  cluster.crash("r3");
  r1.put("old", "x", "TWO");
  cluster.tick(1000);
  const hint = encodeHint({ sinceMs: STAGE_WALL_MS, stamp: r1.held("old")[0]!.stamp });
  r1.disk.plant(hintKey("r3", "main", utf8ByteString("old")), hint);
  for (let count = 0; count < 2; count++) {
    cluster.crash("r1");
    cluster.start("r1");
    cluster.tick(1000);
    assertEquals(r1.hints(), [0, 1]);
  }
  cluster.start("r3");
  cluster.tick(1000);
  assertEquals([cluster.values("old")[2], r1.disk.keys("h")], ["r3=x", []]);
});

Deno.test("An idle writer with hints stops writing to its disk", () => {
  const stage = withHintsForR4([1, 2, 3]);
  stage.tick(2000);
  const count = stage.disk.batchSizes.length;
  stage.tick(20_000);
  assertEquals(stage.disk.batchSizes.length, count);
});
