/** Tests of a real `Replica` on a full disk. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { encodeStamp, STAMP_CEILING_KEY } from "../../src/placement/store_keys.ts";
import { stampOf } from "../../src/versions/stamp.ts";
import { ReplicaStage, STAGE_WALL_MS } from "../harness/replica_stage.ts";

const BIG = "x".repeat(500);

/** A complete replica whose disk has just refused a write. */
function full(): ReplicaStage {
  const stage = ReplicaStage.whole();
  stage.put(1, "before");
  stage.disk.roomBytes = 200;
  stage.put(7, BIG);
  assert(stage.status().disk_full);
  return stage;
}

Deno.test("Disk full: writes are refused with advice, reads still work", () => {
  const stage = full();
  const put = stage.put(2, "x");
  assertEquals(stage.outcome(put), "disk_full definite");
  assertStringIncludes(stage.failure(put).message, "the disk of r1 is full; reads still work");
  assertEquals(stage.outcome(stage.delete(1)), "disk_full definite");
  assertEquals(stage.outcome(stage.get(1)), "value before answered=r1");
});

Deno.test("Disk full: a peer's writes are refused with the reason", () => {
  const stage = full();
  const versions = [{ stamp: 5, origin: "r2.e2", value: BIG }];
  stage.takeAll();
  stage.deliver("r2", {
    type: "write",
    round: 1,
    cause: "put",
    entries: [{ keyspace: "main", key: 3, versions }],
  });
  assertEquals(stage.takeSent("refused").map(({ to, message }) => [to, message.code]), [["r2", "disk_full"]]);
  assertEquals(stage.values(3), []);
});

Deno.test("Disk full: a small write that still fits does not end the state", () => {
  const stage = full();
  stage.deliver("r2", {
    type: "write",
    round: 1,
    cause: "put",
    entries: [{ keyspace: "main", key: 3, versions: [{ stamp: 5, origin: "r2.e2", value: "small" }] }],
  });
  assertEquals(stage.values(3), ["small"]);
  assert(stage.status().disk_full);
  stage.tick(1000);
  assert(stage.status().disk_full, "the probe is as large as the refused write");
});

Deno.test("Disk full: a probe ends the state once there is room, and stores nothing", () => {
  const stage = full();
  stage.tick(1000);
  stage.disk.roomBytes = Infinity;
  stage.tick(200);
  assert(!stage.status().disk_full);
  assertEquals(stage.disk.keys("p"), []);
  assertMatch(stage.outcome(stage.put(7, BIG)), /^written acked=r1/);
  assertEquals(stage.values(7), [BIG]);
});

Deno.test("Disk full: a write that was already sent reaches every replica once there is room", () => {
  // The coordinator of a write had no room for its own copy, which must follow once it has.
  const stage = ReplicaStage.whole();
  stage.lose("r4");
  stage.disk.roomBytes = 200;
  const put = stage.put(7, BIG, "TWO");
  const [sent] = stage.takeSent("write");
  for (const peer of ["r2", "r3"]) stage.ack(peer, sent!.message.round);
  assertMatch(stage.outcome(put), /^timeout /);
  assertEquals([stage.values(7), stage.hints()], [[], [0, 0, 0]]);
  stage.disk.roomBytes = Infinity;
  stage.tick(200);
  stage.tick(20);
  assertEquals([stage.values(7), stage.hints()], [[BIG], [0, 0, 1]]);
});

Deno.test("H15: a write that no replica received and the local disk has no room for never happens", () => {
  for (const memberCount of [1, 3]) {
    const stage = ReplicaStage.whole({ memberCount });
    for (const peer of stage.peers()) stage.lose(peer);
    stage.disk.roomBytes = 200;
    const put = stage.put(7, BIG);
    assertEquals(stage.outcome(put), "disk_full definite");
    stage.disk.roomBytes = Infinity;
    stage.tick(5000);
    assertEquals([stage.values(7), stage.disk.keys("o")], [[], []]);
  }
});

Deno.test("Probes of a full disk are as large as the refused write, and do not grow", () => {
  const stage = ReplicaStage.whole();
  stage.disk.roomBytes = 200;
  stage.put(7, "x".repeat(1000));
  stage.tick(60_000);
  stage.disk.roomBytes = 1100;
  stage.tick(2000);
  assertEquals(stage.outcome(stage.put(8, "y")).slice(0, 7), "written");
});

Deno.test("Disk full: a start that is stored late is not taken for an old copy", () => {
  const stage = ReplicaStage.whole();
  stage.put(1, "before");
  stage.disk.roomBytes = 0;
  stage.restart();
  stage.tick();
  stage.meet("r2");
  // When there is room again, the ceiling of the clock may be written before the record of the starts.
  stage.disk.plant(STAMP_CEILING_KEY, encodeStamp(stampOf(STAGE_WALL_MS + 60_000)));
  stage.tick(1000);
  const { start } = stage.takeSent("heartbeat").at(-1)!.message;
  assertEquals(start?.number, 1);
  const heartbeat = { epoch: "e2", known_epochs: [stage.epoch], wall_ms: 0, recovering: false };
  stage.deliver("r2", { type: "heartbeat", ...heartbeat, known_start: start! });
  stage.disk.roomBytes = Infinity;
  stage.tick(1000);
  assertEquals(stage.said.filter((line) => line.includes("older copy")), []);
});
