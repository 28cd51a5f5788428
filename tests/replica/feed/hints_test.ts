/** Tests of the delivery of hints, on real replicas: `src/replica/feed/hinted_handoff.ts` (H9). @module */
import { assert, assertEquals } from "@std/assert";
import { utf8ByteString } from "../../../src/base/bytes.ts";
import { encodeHint } from "../../../src/replica/feed/old_hint.ts";
import { encodeRecord } from "../../../src/versions/record.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import { ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";
import { hintsSent, r4Status, refusalOf, withHintsForR4 } from "./hint_stages.ts";
import { hintKey } from "../../harness/hint_key.ts";

/** A cluster in which `holder` has 1200 hints for r2, which is down. */
function withManyHints(holder = "r1"): StagedCluster {
  // Sets the grace period. Why: replicas refuse older hints, and wait for anti-entropy (H14).
  const settings = { tombstone_grace_ms: 3_600_000 };
  const cluster = new StagedCluster({ memberCount: 3, main: { keys: "text", replication: 3 }, settings });
  cluster.tick(1500);
  cluster.crash("r2");
  cluster.tick(1500);
  for (let i = 0; i < 1200; i++) cluster.stage(holder).put(`key${i}`, "x", "TWO");
  cluster.tick(3000);
  assertEquals(cluster.stage(holder).status().peers.find(({ id }) => id === "r2")!.hints, 1200);
  return cluster;
}

Deno.test("Anti-entropy brings many missed writes at once, and then their hints are removed", () => {
  // The lower id of a pair starts its passes, except if hints wait for one.
  for (const holder of ["r1", "r3"]) {
    const cluster = withManyHints(holder);
    cluster.tick(35_000);
    cluster.start("r2");
    cluster.tick(5000);
    const stage = cluster.stage(holder);
    const { hints } = stage.status().peers.find(({ id }) => id === "r2")!;
    assertEquals([hints, stage.counter("hints_delivered")], [0, 0]);
    assertEquals(cluster.stage("r2").held("key7").length, 1);
  }
});

/**
 * r2 has missed a write that the disk of r1 has not stored yet. The write is delivered, or compared
 * if `isCompared`. Returns the length of the value on r2 after r1 has stored the write.
 */
function deliveredLate({ isCompared }: { readonly isCompared: boolean }): number | undefined {
  const cluster = new StagedCluster({ memberCount: 3, settings: { anti_entropy_interval_ms: 500 } });
  cluster.tick(3000);
  const r1 = cluster.stage("r1");
  r1.put(7, "old");
  cluster.tick(2000);
  r1.disk.roomBytes = 1000;
  cluster.isCarried = ({ to, message }) => !(message.type === "write" && to === "r2");
  r1.put(7, "n".repeat(2000));
  cluster.carry();
  assertEquals(cluster.stage("r3").held(7)[0]!.value?.length, 2000);
  cluster.crash("r3");
  cluster.tick(6000);
  // The disk has room again, but is slow.
  const late: (() => void)[] = [];
  const apply = r1.disk.apply.bind(r1.disk);
  r1.disk.apply = (writes, done) => {
    if (writes[0]!.key.startsWith("dmain")) late.push(() => apply(writes, done));
    else apply(writes, done);
  };
  r1.disk.roomBytes = Infinity;
  cluster.isCarried = ({ message: { type } }) => type !== (isCompared ? "write" : "compare");
  cluster.tick(2000);
  cluster.isCarried = ({ message: { type } }) => type !== "compare";
  cluster.tick(2000);
  for (const write of late) write();
  cluster.tick(2000);
  return cluster.stage("r2").held(7)[0]!.value?.length;
}

Deno.test("A hint waits until the local disk has stored the write", () => {
  assertEquals(deliveredLate({ isCompared: false }), 2000);
});

Deno.test("Anti-entropy removes no hint for a write that the local disk has not stored yet", () => {
  assertEquals(deliveredLate({ isCompared: true }), 2000);
});

Deno.test("Hints with their own versions are delivered, because no copy here shows them to anti-entropy", () => {
  const settings = { tombstone_grace_ms: 3_600_000 };
  const cluster = new StagedCluster({
    main: { keys: "text", replication: 3 },
    others: { zoo: {} },
    settings,
  });
  cluster.tick(3000);
  cluster.crash("r4");
  const r4 = cluster.stage("r4");
  for (let i = 0; i < 1000; i++) {
    const stamp = stampOf(STAGE_WALL_MS + 2000) + i;
    const record = encodeRecord([{ stamp, origin: "r4.e4", value: "x" }]);
    const hint = encodeHint({ sinceMs: STAGE_WALL_MS + 2000, stamp, record });
    r4.disk.plant(hintKey("r1", "main", utf8ByteString(`key${i}`)), hint);
  }
  r4.restart();
  cluster.start("r4");
  cluster.tick(15_000);
  assertEquals(cluster.values("key7"), ["r1=x", "r2=x", "r3=x", "r4="]);
});

Deno.test("Many hints are delivered after a while if no comparison succeeds", () => {
  const cluster = withManyHints();
  cluster.isCarried = ({ message }) => message.type !== "compare";
  cluster.start("r2");
  cluster.tick(25_000);
  const r1 = cluster.stage("r1");
  assertEquals(r1.counter("hints_delivered"), 0);
  cluster.tick(10_000);
  assertEquals([r1.status().peers[0]!.hints, r1.counter("hints_delivered")], [0, 1200]);
});

Deno.test("Hints are delivered when their target returns, and removed only after its acknowledgement", () => {
  const stage = withHintsForR4([1, 2]);
  assertEquals(r4Status(stage).hints, 2);
  stage.meet("r4");
  stage.tick();
  const sent = hintsSent(stage);
  assertEquals(sent.map(({ key }) => key), [1, 2]);
  assertEquals([stage.disk.keys("o").length, r4Status(stage).hints], [2, 2]);
  stage.ack("r4", sent[0]!.round);
  stage.tick();
  assertEquals([stage.disk.keys("o"), r4Status(stage)], [[], { hints: 0, hint_bytes: 0 }]);
  assertEquals(stage.counter("hints_delivered"), 2);
});

Deno.test("Hints are delivered in lines that fit, whatever the values are", () => {
  const stage = ReplicaStage.whole({ settings: { value_bytes_max: 4096 } });
  stage.lose("r4");
  // As JSON, each of these characters takes six bytes.
  for (let key = 0; key < 60; key++) stage.put(key, "\u0001".repeat(1000));
  for (const { to, message } of stage.takeSent("write")) stage.ack(to, message.round);
  stage.tick();
  stage.meet("r4");
  const delivered = new Set<unknown>();
  for (let i = 0; i < 60; i++) {
    stage.tick(50);
    for (const { key, round } of hintsSent(stage)) {
      if (!delivered.has(key)) stage.ack("r4", round);
      delivered.add(key);
    }
  }
  assertEquals([delivered.size, r4Status(stage).hints], [60, 0]);
});

Deno.test("A hint with a later write is not removed by the acknowledgement of the earlier one", () => {
  const stage = withHintsForR4([1]);
  stage.meet("r4");
  stage.tick();
  const [older] = hintsSent(stage);
  stage.lose("r4");
  stage.put(1, "later");
  const { round } = stage.takeSent("write")[0]!.message;
  for (const peer of ["r2", "r3"]) stage.ack(peer, round);
  stage.ack("r4", older!.round);
  stage.meet("r4");
  stage.tick();
  assertEquals(
    stage.takeSent("write").map(({ to, message }) => [to, message.entries[0]!.versions[0]!.value]),
    [[
      "r4",
      "later",
    ]],
  );
});

Deno.test("H8: a write that is missed while the hint of its key is under way is delivered too", () => {
  const stage = withHintsForR4([1]);
  stage.meet("r4");
  stage.tick();
  const [older] = hintsSent(stage);
  stage.put(1, "later");
  const { round } = stage.takeSent("write")[0]!.message;
  for (const peer of ["r2", "r3"]) stage.ack(peer, round);
  stage.deliver("r4", refusalOf(round));
  stage.tick();
  stage.ack("r4", older!.round);
  stage.tick(50);
  assertEquals(hintsSent(stage).map(({ key }) => key), [1]);
});

Deno.test("H8: a pass does not remove the hint of a write that was missed after the pass began", () => {
  const cluster = new StagedCluster({ memberCount: 2, main: { replication: 2, read_repair: "off" } });
  const r1 = cluster.stage("r1");
  let isWritten = false;
  cluster.isCarried = ({ message }) => {
    if (message.type === "compare" && !isWritten) {
      isWritten = true;
      r1.put(7, "x");
      r1.deliver("r2", refusalOf(r1.takeSent("write")[0]!.message.round));
    }
    return message.type !== "write";
  };
  const before = r1.counter("anti_entropy_passes");
  for (let i = 0; i < 1000 && r1.counter("anti_entropy_passes") === before; i++) cluster.tick(50);
  assertEquals([isWritten, cluster.values(7), r1.hints()], [true, ["r1=x", "r2="], [1]]);
});

Deno.test("H9: stamps from peers are accepted however far ahead they are, and so are hints with such stamps", () => {
  const cluster = new StagedCluster();
  const stamp = stampOf(STAGE_WALL_MS + 86_400_000);
  const r1 = cluster.stage("r1");
  r1.deliver("r2", {
    type: "write",
    round: 5,
    cause: "put",
    entries: [{ keyspace: "main", key: 1, versions: [{ stamp, origin: "r2.e2", value: "tomorrow" }] }],
  });
  assertEquals(r1.takeSent("written").map(({ to }) => to), ["r2"]);
  cluster.crash("r3");
  for (const key of [1, 2]) r1.put(key, "and later", "TWO");
  cluster.tick(100);
  assert(r1.held(1)[0]!.stamp > stamp);
  cluster.start("r3");
  cluster.tick(1000);
  for (const key of [1, 2]) {
    assertEquals(cluster.values(key), ["r1", "r2", "r3", "r4"].map((id) => `${id}=and later`));
  }
  assertEquals(r1.counter("hints_refused"), 0);
});

Deno.test("A hint that exceeds its age limit is dropped and counted, not delivered", () => {
  const stage = withHintsForR4([1], { hint_age_max_ms: 5000 });
  stage.tick(4000);
  stage.put(2, "younger");
  const { round } = stage.takeSent("write")[0]!.message;
  for (const peer of ["r2", "r3"]) stage.ack(peer, round);
  stage.tick(1050);
  stage.meet("r4");
  stage.tick();
  assertEquals(hintsSent(stage).map(({ key }) => key), [2]);
  assertEquals([stage.counter("hints_dropped"), r4Status(stage).hints], [1, 1]);
});

Deno.test("Hints are delivered in order, and not faster than the limit", () => {
  const keys = Array.from({ length: 200 }, (_, key) => key);
  const stage = withHintsForR4(keys, { hints_per_second: 100 });
  stage.meet("r4");
  const delivered: unknown[] = [];
  const deliver = (passMs: number): number => {
    stage.tick(passMs);
    const sent = hintsSent(stage);
    delivered.push(...sent.map(({ key }) => key));
    if (sent.length > 0) stage.ack("r4", sent[0]!.round);
    return sent.length;
  };
  assertEquals(deliver(0), 100, "as many as one second allows");
  assertEquals(deliver(0), 0);
  assertEquals(deliver(50), 5);
  for (let i = 0; i < 40; i++) deliver(50);
  assertEquals(r4Status(stage).hints, 0);
  assertEquals(delivered, delivered.toSorted((a, b) => Number(a) - Number(b)));
});

Deno.test("A window of batches is in flight, each with other keys, and an answer removes only its own hints", () => {
  const stage = withHintsForR4(Array.from({ length: 200 }, (_, key) => key), { hints_per_second: 100 });
  stage.meet("r4");
  for (let i = 0; i < 10; i++) stage.tick(50);
  const sent = hintsSent(stage);
  const rounds = [...new Set(sent.map(({ round }) => round))];
  assertEquals([rounds.length, new Set(sent.map(({ key }) => key)).size], [3, sent.length]);
  stage.ack("r4", rounds[2]!);
  const acked = sent.filter(({ round }) => round === rounds[2]).map(({ key }) => key);
  assertEquals(r4Status(stage).hints, 200 - acked.length);
  // The first two batches time out, and their keys are sent again.
  const delivered = [...acked];
  for (let i = 0; i < 200; i++) {
    stage.tick(50);
    const batch = hintsSent(stage);
    delivered.push(...batch.map(({ key }) => key));
    if (batch.length > 0) stage.ack("r4", batch[0]!.round);
  }
  assertEquals([delivered.length, new Set(delivered).size, r4Status(stage).hints], [200, 200, 0]);
});

Deno.test("A hint that its reader can never store is dropped and counted, and the others are delivered", () => {
  const stage = withHintsForR4([1, 2]);
  stage.meet("r4");
  stage.tick();
  const { round } = hintsSent(stage)[0]!;
  const refused = [{ index: 0, code: "malformed_request", message: "no" }] as const;
  stage.deliver("r4", { type: "written", round, refused });
  const counts = ["refused", "dropped", "delivered"].map((name) => stage.counter(`hints_${name}`));
  assertEquals([counts, r4Status(stage).hints], [[1, 1, 1], 0]);
});

Deno.test("The time for which the writer was down does not count towards the age of a hint", () => {
  const stage = withHintsForR4([1], { hint_age_max_ms: 5000 });
  stage.restart();
  stage.nowMs += 6000;
  stage.tick();
  stage.meet("r4");
  stage.tick();
  assertEquals(hintsSent(stage).map(({ key }) => key), [1]);
});

Deno.test("While the writer recovers, a key without a local copy does not delay the other hints", () => {
  const stage = new ReplicaStage({ main: { keys: "text" } });
  const stamp = stampOf(STAGE_WALL_MS);
  for (const key of ["a", "b"]) {
    stage.disk.plant(
      hintKey("r4", "main", utf8ByteString(key)),
      encodeHint({ sinceMs: STAGE_WALL_MS, stamp }),
    );
  }
  stage.plant("b", [{ stamp, origin: "r1.e1", value: "x" }]);
  stage.restart();
  stage.tick();
  for (const peer of stage.peers()) stage.meet(peer, { knownEpochs: ["e0", "e1"] });
  stage.tick();
  assertEquals([hintsSent(stage).map(({ key }) => key), r4Status(stage).hints], [["b"], 2]);
});

Deno.test("A target without room gets all hints after a pause", () => {
  const stage = withHintsForR4([1]);
  stage.meet("r4");
  stage.tick();
  const [first] = hintsSent(stage);
  stage.deliver("r4", { type: "refused", round: first!.round, code: "disk_full", message: "full" });
  stage.tick(900);
  assertEquals([hintsSent(stage), stage.counter("hints_refused")], [[], 0]);
  stage.tick(200);
  assertEquals(hintsSent(stage).length, 1);
});

Deno.test("A new write in a hint is not dropped because of the age of an earlier one", () => {
  const main = { anti_entropy: false, read_repair: "off" };
  const cluster = new StagedCluster({ memberCount: 3, main, settings: { hint_age_max_ms: 10_000 } });
  cluster.crash("r3");
  cluster.tick(2000);
  for (const value of ["first", "second"]) {
    cluster.stage("r1").put(7, value, "TWO");
    cluster.tick(9500);
  }
  cluster.start("r3");
  cluster.tick(5000);
  assertEquals(cluster.values(7), ["r1=second", "r2=second", "r3=second"]);
});

Deno.test("A clock that is wrong for a while makes no hint too old", () => {
  const main = { anti_entropy: false, read_repair: "off" };
  const yearMs = 365 * 24 * 3_600_000;
  for (const [keptMs, sentMs] of [[0, yearMs], [-yearMs, 0]] as const) {
    const cluster = new StagedCluster({ memberCount: 3, main });
    const r1 = cluster.stage("r1");
    cluster.tick(1000);
    cluster.crash("r3");
    r1.skewMs = keptMs;
    r1.put(7, "x", "TWO");
    cluster.tick(1000);
    r1.skewMs = sentMs;
    cluster.start("r3");
    cluster.tick(1000);
    r1.skewMs = 0;
    cluster.tick(5000);
    assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x"], `kept at ${keptMs}, sent at ${sentMs}`);
  }
});

Deno.test("A clock that is always behind makes no hint too old", () => {
  const cluster = new StagedCluster({ main: { anti_entropy: false, read_repair: "off" } });
  for (const id of ["r2", "r3", "r4"]) cluster.stage(id).skewMs = 4 * 3_600_000;
  cluster.tick(1000);
  cluster.crash("r4");
  cluster.stage("r1").put(7, "x", "TWO");
  cluster.tick(1000);
  cluster.start("r4");
  cluster.tick(5000);
  assertEquals(cluster.values(7), ["r1=x", "r2=x", "r3=x", "r4=x"]);
});
