/** Tests of coordinated reads on a real `Replica`: `src/replica/eventual/reads.ts`. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import type { Level } from "../../../src/protocol/level.ts";
import { READ_BYTES_IN_FLIGHT_MAX, REQUESTS_IN_FLIGHT_MAX } from "../../../src/protocol/limits.ts";
import { encodeSession } from "../../../src/protocol/tokens.ts";
import type { Version } from "../../../src/versions/version.ts";
import { known, LOST, MemberStage, table } from "../../harness/member_stage.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";

const OLD: Version = { stamp: 10, origin: "r2.e2", value: "old" };
const NEW: Version = { stamp: 20, origin: "r3.e3", value: "new" };

function answer(stage: ReplicaStage, from: string, round: number, versions: readonly Version[]): void {
  stage.deliver(from, { type: "answer", round, versions });
}

/** The replicas that were sent a read since the last call, and its round. */
function asked(stage: ReplicaStage): { to: string[]; round: number } {
  const sent = stage.takeSent("read");
  return { to: sent.map(({ to }) => to), round: sent[0]?.message.round ?? 0 };
}

/** The round of the last repair that was sent to a replica. */
const repairRounds = new Map<string, number>();

/** The repairs sent since the last call. */
function repairs(stage: ReplicaStage): string[] {
  return stage.takeSent("write").map(({ to, message }) => {
    repairRounds.set(to, message.round);
    return `${message.cause} ${message.entries[0]!.versions[0]!.value} to ${to}`;
  });
}

/** A replica has stored its last repair. */
function onRepaired(stage: ReplicaStage, id: string): void {
  repairs(stage);
  stage.ack(id, repairRounds.get(id)!);
}

/** A replica has no room for its last repair. */
function refuseRepair(stage: ReplicaStage, id: string): void {
  repairs(stage);
  stage.deliver(id, { type: "refused", round: repairRounds.get(id)!, code: "disk_full", message: "full" });
}

Deno.test("A get asks all replicas, and returns the winner of the first answers that meet the level, including the local copy", () => {
  const stage = ReplicaStage.whole();
  stage.plant(7, [OLD]);
  const get = stage.get(7, "TWO");
  const { to, round } = asked(stage);
  assertEquals(to, ["r2", "r3", "r4"]);
  assertEquals(stage.outcome(get), "waiting");
  answer(stage, "r3", round, [NEW]);
  assertEquals(stage.outcome(get), "value new answered=r1,r3");
});

Deno.test("A put after a get through the same coordinator replaces the value that was read, even if a clock was ahead", () => {
  const stage = ReplicaStage.whole();
  const ahead: Version = { stamp: 2 ** 52, origin: "r2.e2", value: "from a clock ahead" };
  const get = stage.get(7, "TWO");
  answer(stage, "r3", asked(stage).round, [ahead]);
  assertEquals(stage.outcome(get), "value from a clock ahead answered=r1,r3");
  assertEquals(stage.outcome(stage.put(7, "mine")), "written acked=r1 owed=r2,r3,r4");
  assertEquals(stage.values(7), ["mine"]);
  stage.plant(8, [{ ...ahead, stamp: 2 ** 52 + 2 ** 40 }]);
  assertEquals(stage.outcome(stage.get(8)), "value from a clock ahead answered=r1");
  stage.put(8, "mine");
  assertEquals(stage.values(8), ["mine"]);

  // Without read repair, only the answer tells the coordinator of the stamp.
  const unrepaired = ReplicaStage.whole({ main: { read_repair: "off" } });
  unrepaired.get(7, "TWO");
  answer(unrepaired, "r3", asked(unrepaired).round, [ahead]);
  unrepaired.put(7, "mine");
  assert(unrepaired.held(7)[0]!.stamp > ahead.stamp);

  // A read without comparison takes a separate path.
  const alone = ReplicaStage.whole({ main: { read_repair: "off" } });
  alone.plant(7, [ahead]);
  assertEquals(alone.outcome(alone.get(7)), "value from a clock ahead answered=r1");
  alone.put(7, "mine");
  assertEquals(alone.values(7), ["mine"]);
});

Deno.test("ONE returns the coordinator's copy, stale or not, and compares at most once per interval", () => {
  const stage = ReplicaStage.whole({ settings: { read_repair_interval_ms: 1000 } });
  stage.plant(7, [OLD]);
  assertEquals(stage.outcome(stage.get(7)), "value old answered=r1");
  stage.tick(100);
  assertEquals(asked(stage).to, ["r2", "r3", "r4"], "the first read compares");
  for (const [passMs, count] of [[0, 0], [700, 0], [0, 3], [0, 0]] as const) {
    stage.tick(passMs);
    stage.takeAll();
    assertEquals(stage.outcome(stage.get(7)), "value old answered=r1");
    stage.tick(100);
    assertEquals(asked(stage).to.length, count, `after ${passMs} ms more`);
  }
  stage.get(8);
  stage.tick(100);
  assertEquals(asked(stage).to.length, 3, "each key has its own interval");
});

Deno.test("read_repair off: ONE never asks other replicas, and no copy is repaired", () => {
  const stage = ReplicaStage.whole({ main: { read_repair: "off" } });
  stage.plant(7, [NEW]);
  stage.get(7);
  assertEquals(asked(stage).to, []);
  const get = stage.get(7, "ALL");
  const { to, round } = asked(stage);
  for (const peer of to) answer(stage, peer, round, []);
  assertEquals(stage.outcome(get), "value new answered=r1,r2,r3,r4");
  assertEquals(repairs(stage), []);
});

Deno.test("read_repair background: stale copies are repaired after the reply, including those that answered late", () => {
  const stage = ReplicaStage.whole();
  stage.plant(7, [OLD]);
  const get = stage.get(7, "TWO");
  const { round } = asked(stage);
  answer(stage, "r3", round, [NEW]);
  assertEquals(stage.outcome(get), "value new answered=r1,r3");
  assertEquals(repairs(stage), [], "two replicas have not answered yet");
  answer(stage, "r4", round, []);
  answer(stage, "r2", round, [NEW]);
  assertEquals(repairs(stage), ["repair new to r4"]);
  assertEquals(stage.values(7), ["new"], "the local copy was repaired too");
  assertEquals(stage.counter("read_repairs"), 2);
});

Deno.test("Read repair does not wait for a silent replica beyond the deadline", () => {
  const stage = ReplicaStage.whole({ settings: { request_timeout_ms: 500 } });
  stage.plant(7, [NEW]);
  stage.get(7, "TWO");
  const { round } = asked(stage);
  answer(stage, "r2", round, [OLD]);
  stage.tick(450);
  assertEquals(repairs(stage), []);
  stage.tick(50);
  assertEquals(repairs(stage), ["repair new to r2"]);
});

Deno.test("A failed background repair never fails the read", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  stage.plant(7, [OLD]);
  stage.disk.roomBytes = 0;
  const get = stage.get(7, "ALL");
  const { round } = asked(stage);
  answer(stage, "r2", round, [OLD]);
  answer(stage, "r3", round, [NEW]);
  assertEquals(stage.outcome(get), "value new answered=r1,r2,r3");
  const sent = stage.takeSent("write");
  stage.deliver("r2", {
    type: "refused",
    round: sent[0]!.message.round,
    code: "disk_full",
    message: "full",
  });
  assertEquals(stage.values(7), ["old"]);
});

Deno.test("read_repair blocking: the reply waits until enough replicas have the winner, and lists the repaired ones", () => {
  const stage = ReplicaStage.whole({ main: { read_repair: "blocking" } });
  stage.plant(7, [OLD]);
  stage.disk.isHeld = true;
  const get = stage.get(7, "THREE");
  const { round } = asked(stage);
  answer(stage, "r3", round, [NEW]);
  answer(stage, "r2", round, [OLD]);
  assertEquals(repairs(stage), ["repair new to r2"]);
  assertEquals(stage.outcome(get), "waiting");
  onRepaired(stage, "r2");
  assertEquals(stage.outcome(get), "waiting", "only r2 and r3 have the winner");
  stage.disk.sync();
  assertEquals(stage.outcome(get), "value new answered=r1,r2,r3 repaired=r1,r2");
  answer(stage, "r4", round, []);
  assertEquals(repairs(stage), ["repair new to r4"], "r1 and r2 are already repaired");
  assertEquals(stage.counter("read_repairs"), 3);
});

Deno.test("read_repair blocking: repaired copies are repaired again if the last answer has a later version", () => {
  const stage = ReplicaStage.whole({ main: { read_repair: "blocking" } });
  stage.plant(7, [NEW]);
  const get = stage.get(7, "TWO");
  const { round } = asked(stage);
  answer(stage, "r2", round, [OLD]);
  assertEquals(repairs(stage), ["repair new to r2"]);
  onRepaired(stage, "r2");
  assertEquals(stage.outcome(get), "value new answered=r1,r2 repaired=r2");
  answer(stage, "r3", round, [NEW]);
  answer(stage, "r4", round, [{ stamp: 30, origin: "r3.e3", value: "newer" }]);
  assertEquals(repairs(stage), ["repair newer to r2", "repair newer to r3"]);
  assertEquals(stage.values(7), ["newer"]);
});

Deno.test("read_repair blocking: a replica that answers late with the winner counts too", () => {
  const stage = ReplicaStage.whole({ main: { read_repair: "blocking" } });
  stage.plant(7, [NEW]);
  const get = stage.get(7, "TWO");
  const { round } = asked(stage);
  answer(stage, "r2", round, []);
  assertEquals(stage.outcome(get), "waiting", "the repair of r2 is not finished");
  answer(stage, "r3", round, [NEW]);
  assertEquals(stage.outcome(get), "value new answered=r1,r2");
});

Deno.test("read_repair blocking: a value that was deleted while the reply waited is not returned (H30)", () => {
  const stage = ReplicaStage.whole({ memberCount: 3, main: { read_repair: "blocking" } });
  stage.plant(7, [OLD]);
  const get = stage.get(7, "TWO");
  const { round } = asked(stage);
  answer(stage, "r2", round, []);
  assertEquals([stage.outcome(get), repairs(stage)], ["waiting", ["repair old to r2"]]);
  stage.deliver("r3", { type: "answer", round, versions: [], floor: OLD.stamp });
  assertEquals(stage.outcome(get), "not_found definite acked=r1,r2,r3");
});

Deno.test("read_repair blocking: a replica that answers late can replace one whose repair failed", () => {
  const stage = ReplicaStage.whole({ main: { read_repair: "blocking" } });
  stage.plant(7, [NEW]);
  const get = stage.get(7, "TWO");
  const { round } = asked(stage);
  answer(stage, "r2", round, [OLD]);
  assertEquals(repairs(stage), ["repair new to r2"]);
  refuseRepair(stage, "r2");
  assertEquals(stage.outcome(get), "waiting");
  answer(stage, "r3", round, [OLD]);
  assertEquals(repairs(stage), ["repair new to r3"]);
  onRepaired(stage, "r3");
  assertEquals(stage.outcome(get), "value new answered=r1,r2 repaired=r3");
});

Deno.test("read_repair blocking: the reply is immediate if all answers are equal", () => {
  const stage = ReplicaStage.whole({ main: { read_repair: "blocking" } });
  stage.plant(7, [NEW]);
  const get = stage.get(7, "TWO");
  answer(stage, "r4", asked(stage).round, [NEW]);
  assertEquals(stage.outcome(get), "value new answered=r1,r4");
});

Deno.test("read_repair blocking: the get fails with a definite timeout if the repair is too slow", () => {
  const stage = ReplicaStage.whole({
    main: { read_repair: "blocking" },
    settings: { request_timeout_ms: 500 },
  });
  stage.plant(7, [NEW]);
  const get = stage.get(7, "TWO");
  answer(stage, "r2", asked(stage).round, []);
  stage.tick(500);
  assertEquals(stage.outcome(get), "timeout definite acked=r1,r2");
  assertMatch(
    stage.failure(get).message,
    /^the copies differ, .* read repair did not succeed on r2 within 500 ms/,
  );
});

Deno.test("read_repair blocking: the get fails at once if too few copies can be repaired, and names the reason", () => {
  const stage = ReplicaStage.whole({ memberCount: 3, main: { read_repair: "blocking" } });
  stage.plant(7, [NEW]);
  const begin = (): { get: number; round: number } => {
    const get = stage.get(7, "TWO");
    const { round } = asked(stage);
    answer(stage, "r2", round, [OLD]);
    return { get, round };
  };
  const refused = begin();
  refuseRepair(stage, "r2");
  assertEquals(stage.outcome(refused.get), "waiting", "r3 has not answered");
  answer(stage, "r3", refused.round, [OLD]);
  refuseRepair(stage, "r3");
  assertEquals(stage.outcome(refused.get), "timeout definite acked=r1,r2,r3");
  assertStringIncludes(stage.failure(refused.get).message, "r3 refused: full");

  const lost = begin();
  answer(stage, "r3", lost.round, [OLD]);
  stage.lose("r2");
  assertEquals(stage.outcome(lost.get), "waiting", "r3 can still be repaired");
  stage.lose("r3");
  assertEquals(stage.outcome(lost.get), "timeout definite acked=r1,r2,r3");
});

Deno.test("read_repair blocking: the get fails at once if the coordinator cannot repair its own copy, and names the reason", () => {
  const cases = [
    { value: "x".repeat(100_000), usedBytes: 0, reason: /r1 refused: .* at most \d+ bytes for a key/ },
    { value: "new", usedBytes: 99, reason: /r1 refused: r1 uses .* of memory/ },
  ];
  for (const { value, usedBytes, reason } of cases) {
    const stage = ReplicaStage.whole({
      memberCount: 3,
      main: { read_repair: "blocking" },
      settings: { value_bytes_max: 1000, segment_bytes: 65_536 },
    });
    stage.plant(7, [OLD]);
    stage.memory = { kind: "memory", usedBytes, limitBytes: 100 };
    stage.tick();
    const get = stage.get(7, "ALL");
    const { round } = asked(stage);
    answer(stage, "r2", round, [{ ...NEW, value }]);
    answer(stage, "r3", round, [{ ...NEW, value }]);
    assertEquals(stage.outcome(get), "timeout definite acked=r1,r2,r3");
    assertMatch(stage.failure(get).message, reason);
    assertEquals(stage.metrics().requestsInFlight, 0);
  }
});

Deno.test("A failed get is definite, because it changes nothing, and reports how many answers were missing", () => {
  const stage = ReplicaStage.whole({ settings: { request_timeout_ms: 500 } });
  const late = stage.get(7, "TWO");
  stage.tick(500);
  assertEquals(stage.outcome(late), "timeout definite acked=r1");
  assertStringIncludes(stage.failure(late).message, "TWO needs 2 answers; 1 arrived (r1) within 500 ms");
  for (const peer of ["r2", "r3", "r4"]) stage.lose(peer);
  assertEquals(stage.outcome(stage.get(7, "TWO")), "unavailable definite");
  assertEquals(stage.outcome(stage.get(7, "ONE")), "not_found definite acked=r1");
});

Deno.test("A get does not wait for a peer that dies", () => {
  const stage = ReplicaStage.whole({ memberCount: 3, settings: { request_timeout_ms: 60_000 } });
  const get = stage.get(7, "ALL");
  answer(stage, "r2", asked(stage).round, []);
  stage.lose("r3");
  assertEquals(stage.outcome(get), "timeout definite acked=r1,r2");
});

Deno.test("A get of a deleted key fails with not_found and names the delete", () => {
  const stage = ReplicaStage.whole();
  stage.plant(7, [{ stamp: 30, origin: "r2.e2" }]);
  const get = stage.get(7);
  const { message, version } = stage.failure(get);
  assertEquals([message, version?.stamp, version?.origin], ["key 7 was deleted", 30, "r2.e2"]);
  assertEquals(stage.failure(stage.get(8)).message, "key 8 does not exist");
});

Deno.test("A coordinator without a copy asks the replicas of the key", () => {
  const stage = ReplicaStage.whole({ id: "r4", epoch: "e4", main: { replication: 3 } });
  const get = stage.get(7, "TWO");
  const { to, round } = asked(stage);
  assertEquals(to, ["r1", "r2", "r3"]);
  answer(stage, "r1", round, [OLD]);
  answer(stage, "r2", round, [NEW]);
  assertEquals(stage.outcome(get), "value new answered=r1,r2");
  answer(stage, "r3", round, [NEW]);
  assertEquals(repairs(stage), ["repair new to r1"]);
  assertEquals(stage.values(7), [], "read repair does not create a copy on the coordinator");
});

Deno.test("Answers to questions from before a restart are ignored", () => {
  const stage = ReplicaStage.whole();
  stage.get(7, "TWO");
  const { round } = asked(stage);
  stage.restart();
  stage.tick();
  for (const peer of stage.peers()) stage.meet(peer);
  stage.takeAll();
  const get = stage.get(7, "TWO");
  const next = asked(stage).round;
  assert(next !== round);
  answer(stage, "r2", round, [NEW]);
  assertEquals(stage.outcome(get), "waiting");
});

Deno.test("The bytes of large local copies that wait for other replicas are limited; small ones always pass", () => {
  const stage = ReplicaStage.whole();
  const mebibyte = 1024 * 1024;
  stage.plant(7, [{ ...OLD, value: "x".repeat(mebibyte) }]);
  stage.plant(8, [OLD]);
  // With a session, the get is not joined with others.
  const getLarge = (): number => getInSession(stage, "TWO", "");
  // A record is slightly larger than its value.
  const count = READ_BYTES_IN_FLIGHT_MAX / mebibyte - 1;
  const gets = Array.from({ length: count }, () => getLarge());
  const rounds = stage.takeSent("read").filter(({ to }) => to === "r2").map(({ message }) => message.round);
  assertEquals(rounds.length, count);
  const refused = getLarge();
  assertEquals(stage.outcome(refused), "overloaded definite");
  assertEquals(asked(stage).to, [], "no other replica was asked");
  assertEquals(stage.outcome(stage.get(8, "TWO")), "waiting");
  stage.takeAll();
  for (const round of rounds) for (const from of ["r2", "r3", "r4"]) answer(stage, from, round, []);
  assert(gets.every((get) => stage.outcome(get).startsWith("value")));
  assertEquals(stage.outcome(getLarge()), "waiting", "there is room again");
});

Deno.test("A get that fails because a replica refused names the replica and the reason", () => {
  const stage = ReplicaStage.whole();
  const get = stage.get(7, "ALL");
  const { round } = asked(stage);
  stage.deliver("r3", { type: "refused", round, code: "overloaded", message: "r3 is asked for too much" });
  assertStringIncludes(stage.failure(get).message, "; r3 refused: r3 is asked for too much; try again");
});

/** A session that has seen a write of a former member. */
const SESSION = encodeSession({ stamp: 5000, vector: { "r9.e9": 5000 } });

function getInSession(stage: ReplicaStage, level: Level, session = SESSION): number {
  return stage.request({ op: "get", key: 7, level, session });
}

/** The outcome of a get, and whether it may lack writes that its session has seen. */
function freshness(stage: ReplicaStage, get: number): string {
  return stage.outcome(get) +
    (JSON.stringify(stage.reply(get))?.includes('"maybe_stale":true') ? " stale" : "");
}

Deno.test("H12: a get with a session waits for a fresh answer, but leaves half of its time to a blocking repair", () => {
  const cases = [
    ["background", undefined, 500, "r1,r2 stale"],
    ["background", [0], 0, "r1,r2"],
    ["blocking", undefined, 250, "r1,r2 repaired=r1 stale"],
    ["blocking", [0], 0, "r1,r2 repaired=r1"],
  ] as const;
  for (const [read_repair, covered, waitMs, ending] of cases) {
    const stage = ReplicaStage.whole({ main: { read_repair }, settings: { request_timeout_ms: 500 } });
    const get = getInSession(stage, "TWO");
    stage.deliver("r2", { type: "answer", round: asked(stage).round, versions: [NEW], covered });
    while (stage.outcome(get) === "waiting" && stage.nowMs < 1000) stage.tick(50);
    assertEquals([freshness(stage, get), stage.nowMs], [`value new answered=${ending}`, waitMs]);
  }
});

Deno.test("A get that stops waiting for a recent write still has its whole time to reach the level", () => {
  const stage = ReplicaStage.whole({ settings: { request_timeout_ms: 500 } });
  const get = stage.request({ op: "get", key: 7, level: "TWO", after_stamp: NEW.stamp });
  const { round } = asked(stage);
  stage.tick(450);
  answer(stage, "r2", round, [NEW]);
  assertEquals(stage.outcome(get), "value new answered=r1,r2");
});

Deno.test("At ONE the local copy is not enough if it lacks a recent write or those of the session", () => {
  for (const fields of [{ after_stamp: NEW.stamp }, { session: SESSION }]) {
    const stage = ReplicaStage.whole({ memberCount: 3, main: { read_repair: "off" } });
    stage.plant(7, [OLD]);
    stage.lose("r3");
    const get = stage.request({ op: "get", key: 7, level: "ONE", ...fields });
    answer(stage, "r2", asked(stage).round, [NEW]);
    assertEquals(stage.outcome(get), "value new answered=r1,r2");
  }
});

Deno.test("H12: a new session that finds the sibling of another session also gets what its writer had seen", () => {
  const stage = ReplicaStage.whole({ memberCount: 2, main: { siblings: true } });
  stage.plant(7, [{ ...NEW, deps: { [OLD.origin]: OLD.stamp } }]);
  const get = getInSession(stage, "ONE", "");
  answer(stage, "r2", asked(stage).round, []);
  answer(stage, "r2", asked(stage).round, [OLD]);
  assertEquals(freshness(stage, get), "value new answered=r1,r2");
  assertStringIncludes(JSON.stringify(stage.reply(get)), '"value":"old"');
});

Deno.test("H12: the sibling of a session makes a get read the local copy again, and give up on a peer that has died", () => {
  const stage = ReplicaStage.whole({ memberCount: 3, main: { siblings: true } });
  const get = getInSession(stage, "ONE");
  const { round } = asked(stage);
  answer(stage, "r3", round, []);
  stage.lose("r3");
  stage.plant(7, [OLD]);
  answer(stage, "r2", round, [{ ...NEW, deps: { [OLD.origin]: OLD.stamp } }]);
  assertEquals(freshness(stage, get), "value new answered=r1,r2,r3 stale");
  assertStringIncludes(JSON.stringify(stage.reply(get)), '"value":"old"');
});

Deno.test("H7: neither the answer nor the repaired copy of a recovering replica counts", () => {
  const stage = new MemberStage(table("r1 r2 r3 r4", { read_repair: "blocking" })).hear("r2 r3 r4", LOST);
  stage.plant(7, [OLD]);
  const get = stage.get(7, "TWO");
  const { round } = asked(stage);
  answer(stage, "r2", round, [NEW]);
  stage.deliver("r3", { type: "answer", round, versions: [], recovering: true });
  answer(stage, "r4", round, [OLD]);
  assertEquals(repairs(stage), ["repair new to r3", "repair new to r4"]);
  stage.deliver("r3", { type: "written", round: repairRounds.get("r3")!, recovering: true });
  assertEquals(stage.outcome(get), "waiting");
  onRepaired(stage, "r4");
  assertEquals(stage.outcome(get), "value new answered=r2,r4 repaired=r1,r3,r4");
});

Deno.test("H26: a get begins again if a move reaches its joint step, and then needs the next replicas", () => {
  const [former, content] = [table("r1 r2 r3", { replication: 2 }), table()];
  const stage = MemberStage.founder(former);
  const get = stage.get(7, "ALL");
  const { round } = asked(stage);
  stage.learn(known(1, content, { former, step: "copy", joint: true })).hear("r2 r3");
  answer(stage, "r2", round, [OLD]);
  assertEquals([stage.outcome(get), asked(stage).to], ["waiting", ["r2", "r3"]]);
  stage.lose("r3");
  assertEquals(stage.failure(get).code, "unavailable");
});

Deno.test("A comparison that waits is forgotten with its keyspace", () => {
  const stage = MemberStage.founder(table("r1 r2 r3", {}, { items: {} }));
  stage.request({ op: "get_many", keyspace: "items", keys: [7], level: "ONE" });
  assertEquals(asked(stage.learn(known(1)).after(100)).to, []);
});

Deno.test("H14: the local copy is not repaired with a version below the floor, and the get does not count it", () => {
  const stage = new MemberStage(table("r1 r2 r3", { read_repair: "blocking" }));
  stage.hear("r2 r3", { collection: { layout: "0".repeat(16), promise: 50, floors: { main: 50 } } }).tick();
  const get = stage.get(7, "ALL");
  const { to, round } = asked(stage);
  for (const peer of to) answer(stage, peer, round, [OLD]);
  assertEquals([stage.outcome(get), stage.values(7)], ["timeout definite acked=r1,r2,r3", []]);
});

Deno.test("H7: a recovering copy that skips a repair below the floor neither counts nor keeps the get waiting", () => {
  // Anti-entropy was turned off after a collection, so all versions up to the peers' floor are skipped.
  const stage = new MemberStage(table("r1 r2 r3", { read_repair: "blocking", anti_entropy: false }));
  const collection = { layout: "0".repeat(16), promise: 50, floors: { main: 50 } };
  stage.hear("r2 r3", { ...LOST, collection }).tick();
  const get = stage.get(7, "QUORUM");
  const { round } = asked(stage);
  answer(stage, "r2", round, [NEW]);
  answer(stage, "r3", round, [OLD]);
  assertEquals([stage.outcome(get), stage.values(7)], ["waiting", []]);
  refuseRepair(stage, "r3");
  assertEquals(stage.outcome(get), "timeout definite acked=r2,r3");
});

Deno.test("read_repair blocking: the get fails if the local disk refuses the repair, or is too slow", () => {
  for (const fault of [{ roomBytes: 0 }, { isHeld: true }]) {
    const stage = ReplicaStage.whole({ memberCount: 2, main: { read_repair: "blocking" } });
    const get = stage.get(7, "ALL");
    Object.assign(stage.disk, fault);
    answer(stage, "r2", asked(stage).round, [NEW]);
    if (fault.isHeld) stage.tick(stage.config.settings.requestTimeoutMs);
    assertEquals(stage.outcome(get), "timeout definite acked=r1,r2");
  }
});

Deno.test("A put after a get_many replaces the value of a clock that was ahead, whether or not the copies agree", () => {
  const ahead = { ...NEW, stamp: 2 ** 52 };
  for (const copy of [true, { versions: [OLD] }] as const) {
    const stage = ReplicaStage.whole({ memberCount: 2, main: { read_repair: "off" } });
    stage.plant(7, [ahead]);
    stage.request({ op: "get_many", keys: [7], level: "ALL" });
    const { round } = stage.takeSent("read_many")[0]!.message;
    stage.deliver("r2", { type: "answer_many", round, copies: [copy] });
    stage.put(7, "mine");
    assertEquals(stage.values(7), ["mine"]);
  }
});

Deno.test("At ONE the local copy is not enough while its replica recovers, or loses the key in a joint step", () => {
  const [former, content] = [table(), table("r1 r2 r3", { replication: 2 })];
  const losing = MemberStage.founder(former, { id: "r3" });
  losing.learn(known(1, content, { former, step: "copy", joint: true })).hear("r1 r2");
  for (const stage of [losing, new MemberStage().hear("r2 r3", LOST)]) {
    const get = stage.withKey().get(7);
    answer(stage, "r2", asked(stage).round, [NEW]);
    assertMatch(stage.outcome(get), /^value new/);
  }
});

Deno.test("H14: a coordinator that has missed a collection does not use its copy, and does not wait for it", () => {
  const collection = { layout: "0".repeat(16), promise: 50, floors: { main: 50 } };
  const stage = MemberStage.founder().withKey().hear("r2 r3", { collection });
  const get = getInSession(stage, "ONE");
  const { to, round } = asked(stage);
  for (const peer of to) answer(stage, peer, round, []);
  assertEquals(stage.outcome(get), "not_found definite acked=r2,r3");
});

Deno.test("A traced get that asks no peer is answered, and the next put replaces its value", () => {
  const stage = ReplicaStage.whole({ main: { read_repair: "off" } });
  stage.plant(7, [{ ...NEW, stamp: 2 ** 52 }]);
  const get = stage.request({ op: "get", key: 7, level: "ONE", trace: true });
  stage.put(7, "mine");
  assertEquals([stage.outcome(get), stage.values(7)], ["value new answered=r1", ["mine"]]);
});

Deno.test("H12: with siblings a session asks the peers even if the local copy has all its writes", () => {
  for (const siblings of [false, true]) {
    const stage = ReplicaStage.whole({ main: { siblings, read_repair: "off" } });
    const put = stage.reply(stage.request({ op: "put", key: 7, value: "v", level: "ONE", session: "" }));
    assert(put?.ok && put.value.kind === "written");
    const get = getInSession(stage, "ONE", put.value.receipt.session);
    assertEquals(stage.outcome(get), siblings ? "waiting" : "value v answered=r1");
  }
});

Deno.test("Gets count towards the limit of requests until they fail", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  for (let count = 0; count < REQUESTS_IN_FLIGHT_MAX; count++) stage.get(7, "ALL");
  assertEquals(stage.outcome(stage.get(7, "TWO")), "overloaded definite");
  stage.lose("r3");
  assertEquals(stage.outcome(stage.get(7, "TWO")), "waiting");
});
