/**
 * Tests of stamps and their ceiling: `src/replica/core/clock.ts`, alone and inside a `Replica` (H6, H10).
 * @module
 */
import { assert, assertEquals, assertMatch } from "@std/assert";
import * as fc from "fast-check";
import { Clock, WAIT_MS_MAX } from "../../../src/replica/core/clock.ts";
import { encodeStamp, STAMP_CEILING_KEY } from "../../../src/placement/store_keys.ts";
import { STAMP_MAX, stampOf, wallMsOf } from "../../../src/versions/stamp.ts";
import type { Version } from "../../../src/versions/version.ts";
import { ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";
import { roundTripMessages } from "../../harness/round_trip.ts";

/** A stamp a minute ahead of the stage's clock. */
const AHEAD = stampOf(STAGE_WALL_MS + 60_000);

function writeFromPeer(stage: ReplicaStage, stamp: number, value = "x"): void {
  const versions = [{ stamp, origin: "r2.e2", value }];
  stage.deliver("r2", {
    type: "write",
    round: 1,
    cause: "put",
    entries: [{ keyspace: "main", key: 9, versions }],
  });
}

function stampsSent(stage: ReplicaStage): number[] {
  return stage.takeSent("write").filter(({ to, message }) => to === "r2" && message.cause === "put").map((
    { message },
  ) => message.entries[0]!.versions[0]!.stamp);
}

function meetAll(stage: ReplicaStage): void {
  stage.tick();
  for (const peer of stage.peers()) stage.meet(peer);
  stage.tick(WAIT_MS_MAX);
  stage.takeAll();
}

Deno.test("Clock gives increasing stamps below its ceiling, and requests a higher one in advance", () => {
  const clock = new Clock();
  clock.recover(undefined);
  assertEquals(clock.next(5000), undefined, "there are no stamps without a ceiling");
  const ceiling = clock.dueStampCeiling(5000);
  assertEquals(ceiling, stampOf(6000));
  assertEquals(clock.dueStampCeiling(5000), undefined, "one at a time");
  clock.onStampCeilingStored(ceiling);
  assertEquals(
    [clock.next(5000), clock.next(5000), clock.next(4000)],
    [1, 2, 3].map((step) => stampOf(5000) + step - 1),
  );
  assertEquals(clock.dueStampCeiling(5499), undefined);
  assertEquals(clock.dueStampCeiling(5500), stampOf(6500));
  clock.onStampCeilingStored(undefined);
  assertEquals(clock.next(6000), undefined, "the write failed, so the old ceiling still applies");
  assertEquals(clock.dueStampCeiling(6000), stampOf(7000), "a higher one is requested again");
});

Deno.test("A hundred restarts within a second move stamps only a few seconds ahead of the wall clock", () => {
  let ceiling: number | undefined;
  let last = 0;
  for (let life = 0; life < 100; life++) {
    const clock = new Clock();
    clock.recover(ceiling);
    ceiling = clock.dueStampCeiling(5000 + 10 * life);
    clock.onStampCeilingStored(ceiling);
    const stamp = clock.next(5000 + 10 * life)!;
    assert(stamp > last, "stamps never go back");
    last = stamp;
  }
  assert(last < stampOf(6000 + 15_000), `${last}`);
});

Deno.test("H6: after a restart stamps are greater than all that were given before it", () => {
  const stage = ReplicaStage.whole();
  stage.put(7, "first");
  const [first] = stampsSent(stage);
  stage.skewMs = -50_000;
  stage.restart();
  meetAll(stage);
  stage.put(7, "second");
  assert(stampsSent(stage)[0]! > first!, "even though the wall clock went back");
  assertEquals(stage.values(7), ["second"]);
});

Deno.test("H6: after a peer's stamp from far ahead, puts wait until a higher ceiling is on disk", () => {
  const stage = ReplicaStage.whole();
  stage.disk.isHeld = true;
  writeFromPeer(stage, AHEAD);
  const put = stage.put(7, "x", "TWO");
  assertEquals([stage.outcome(put), stampsSent(stage)], ["waiting", []]);
  stage.disk.sync();
  const [sent] = stage.takeSent("write");
  assert(sent!.message.entries[0]!.versions[0]!.stamp > AHEAD);
  stage.disk.sync();
  stage.ack("r2", sent!.message.round);
  assertEquals(stage.outcome(put), "written acked=r1,r2 owed=r3,r4");
});

Deno.test("H15: a put is refused without being sent if the higher ceiling is not on disk in time", () => {
  const stage = ReplicaStage.whole({ settings: { request_timeout_ms: 500 } });
  stage.disk.isHeld = true;
  writeFromPeer(stage, AHEAD);
  const put = stage.put(7, "x");
  stage.tick(500);
  assertEquals([stage.outcome(put), stampsSent(stage)], ["overloaded definite", []]);
  stage.disk.isHeld = false;
  stage.disk.sync();
  assertEquals(stage.values(7), []);
});

Deno.test("H15: a put is refused at its deadline if each new ceiling is too low again", () => {
  const stage = ReplicaStage.whole({ settings: { request_timeout_ms: 5000 } });
  stage.disk.isHeld = true;
  stage.tick(3000);
  const put = stage.put(7, "x");
  for (let round = 0; round < 4; round++) {
    stage.tick(1500);
    stage.disk.sync();
  }
  assertEquals([stage.outcome(put), stampsSent(stage)], ["overloaded definite", []]);
});

Deno.test("H6: a dot that was sent just before a crash is never used for another value", () => {
  const stage = ReplicaStage.whole();
  writeFromPeer(stage, AHEAD);
  stage.put(7, "shipped");
  stage.disk.isHeld = true;
  stage.put(7, "sent, not synced");
  const shipped = stampsSent(stage);
  assertEquals(shipped.length, 2);
  stage.restart();
  meetAll(stage);
  stage.put(7, "after the restart");
  assert(stampsSent(stage)[0]! > Math.max(...shipped));
});

Deno.test("H6: no stamp is given twice, whatever happens to clocks, disks, peers and power", () => {
  const act = fc.oneof(
    { weight: 6, arbitrary: fc.constant({ kind: "put" as const }) },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constant("peer" as const),
        aheadMs: fc.integer({ min: -9, max: 90_000 }),
      }),
    },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constant("skew" as const),
        ms: fc.integer({ min: -90_000, max: 90_000 }),
      }),
    },
    {
      weight: 3,
      arbitrary: fc.record({ kind: fc.constant("pass" as const), ms: fc.integer({ min: 0, max: 800 }) }),
    },
    { weight: 2, arbitrary: fc.constant({ kind: "hold" as const }) },
    { weight: 3, arbitrary: fc.constant({ kind: "sync" as const }) },
    { weight: 1, arbitrary: fc.constant({ kind: "crash" as const }) },
  );
  const play = fc.array(act, { minLength: 10, maxLength: 60 });
  fc.assert(
    fc.property(play, (acts) => {
      const stage = ReplicaStage.whole({ settings: { clock_skew_max_ms: 86_400_000 } });
      const given: number[] = [];
      for (const each of acts) {
        if (each.kind === "put") stage.put(7, "x");
        else if (each.kind === "peer") {
          writeFromPeer(stage, stampOf(STAGE_WALL_MS + stage.nowMs + each.aheadMs));
        } else if (each.kind === "skew") stage.skewMs = each.ms;
        else if (each.kind === "pass") stage.tick(each.ms);
        else if (each.kind === "hold") stage.disk.isHeld = true;
        else if (each.kind === "sync") {
          stage.disk.isHeld = false;
          stage.disk.sync();
        }
        given.push(...stampsSent(stage));
        if (each.kind !== "crash") continue;
        stage.restart();
        meetAll(stage);
      }
      for (let i = 1; i < given.length; i++) {
        assert(given[i]! > given[i - 1]!, `${given[i]} after ${given[i - 1]}`);
      }
    }),
    { numRuns: 60 },
  );
});

Deno.test("H6: if one dot has two values, every replica keeps the greater one and counts a conflict", () => {
  const orders = [["a", "b"], ["b", "a"], ["b", "a", "b", "a"]];
  for (const order of orders) {
    const stage = ReplicaStage.whole();
    for (const value of order) writeFromPeer(stage, 20, value);
    assertEquals(stage.values(9), ["b"], order.join());
    assert(stage.counter("dot_conflicts") > 0, order.join());
    assert(stage.said.some((line) => line.startsWith("error: two writes have the same version")));
  }
  const stage = ReplicaStage.whole();
  for (const value of ["a", "a"]) writeFromPeer(stage, 20, value);
  assertEquals(stage.counter("dot_conflicts"), 0, "a repeated write is not a conflict");
});

Deno.test("H10: a write that others stored and the writer lost in a crash is not overwritten", () => {
  const cluster = new StagedCluster();
  const r1 = cluster.stage("r1");
  r1.disk.isHeld = true;
  const lost = r1.put(7, "shipped", "ONE");
  cluster.carry();
  assertEquals(r1.outcome(lost), "waiting", "the local copy is not on disk");
  cluster.crash("r1");
  assertEquals(cluster.values(7), ["r1=", "r2=shipped", "r3=shipped", "r4=shipped"]);
  const { stamp } = cluster.stage("r2").held(7)[0]!;
  cluster.start("r1");
  const put = r1.put(7, "later", "QUORUM");
  cluster.carry();
  assertEquals(r1.outcome(put), "written acked=r1,r2,r3 owed=r4");
  assertEquals(cluster.values(7), ["r1=later", "r2=later", "r3=later", "r4=later"]);
  assert(r1.held(7)[0]!.stamp > stamp);
});

Deno.test("A put after a restart replaces the stored version, even if that came from a clock that was ahead", () => {
  const stage = ReplicaStage.whole();
  writeFromPeer(stage, AHEAD);
  assertEquals(stage.held(9).map(({ stamp }) => stamp), [AHEAD]);
  stage.restart();
  meetAll(stage);
  assertEquals(stage.outcome(stage.put(9, "mine")), "written acked=r1 owed=r2,r3,r4");
  assertEquals(stage.values(9), ["mine"]);
});

Deno.test("H15: a put beyond the greatest stamp is refused and not sent", () => {
  const byPeer = ReplicaStage.whole();
  writeFromPeer(byPeer, STAMP_MAX - 1);
  assertEquals([byPeer.outcome(byPeer.put(8, "x")), stampsSent(byPeer)], ["clock_skew definite", []]);
  const byClock = ReplicaStage.whole();
  byClock.skewMs = 200 * 365 * 86_400_000;
  assertEquals([byClock.outcome(byClock.put(8, "x")), stampsSent(byClock)], ["clock_skew definite", []]);
  byClock.skewMs = 0;
  byClock.tick(1000);
  assertEquals(byClock.outcome(byClock.put(8, "x")), "written acked=r1 owed=r2,r3,r4");
});

Deno.test("A replica that starts with a clock past the last stamp accepts puts once the clock is set", () => {
  for (const isRestarted of [false, true]) {
    const stage = new ReplicaStage();
    stage.skewMs = 200 * 365 * 86_400_000;
    meetAll(stage);
    assertEquals(stage.outcome(stage.put(7, "x")), "clock_skew definite");
    stage.skewMs = 0;
    if (isRestarted) stage.restart();
    meetAll(stage);
    assertEquals(stage.outcome(stage.put(7, "x")), "written acked=r1 owed=r2,r3,r4");
  }
});

Deno.test("A directory whose ceiling is past the last stamp gives no stamps, and peers can read its heartbeats", () => {
  const command = "QUARTET_SECRET_FILE=/secret quartet replica --config /c.toml --id r1 --data /r1";
  const stage = new ReplicaStage({ command });
  stage.disk.entries.set(STAMP_CEILING_KEY, encodeStamp(STAMP_MAX + stampOf(1000)));
  stage.restart();
  stage.tick();
  for (const peer of stage.peers()) stage.meet(peer);
  stage.tick(WAIT_MS_MAX);
  const heartbeats = stage.takeSent("heartbeat").map(({ message }) => message);
  assert(heartbeats.length > 0);
  assertEquals(roundTripMessages(heartbeats, stage.config.settings.lineBytesMax), heartbeats);
  const put = stage.put(7, "x");
  assertEquals([stage.outcome(put), stampsSent(stage)], ["clock_skew definite", []]);
  assertMatch(stage.failure(put).message, /^the last timestamp of r1 has reached .* --rebuild/);
  assertEquals(stage.failure(put).remedy?.command, `${command} --rebuild`);
});

Deno.test("H9: a replica that starts with a clock an hour ahead gives no stamps from then once the clock is set", () => {
  for (const isRestarted of [false, true]) {
    const stage = new ReplicaStage();
    stage.skewMs = 3_600_000;
    meetAll(stage);
    assertEquals(stage.outcome(stage.put(7, "x")), "clock_skew definite");
    stage.skewMs = 0;
    if (isRestarted) stage.restart();
    meetAll(stage);
    stage.put(7, "x");
    const aheadMs = wallMsOf(stage.held(7)[0]!.stamp) - STAGE_WALL_MS - stage.nowMs;
    assert(aheadMs < 1000, `${aheadMs} ms ahead`);
  }
});

Deno.test("H9: a clock that was an hour ahead for a moment does not give stamps from then if only peers wrote", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  const r1 = cluster.stage("r1");
  cluster.tick(1000);
  r1.skewMs = 3_600_000;
  for (let key = 0; key < 25; key++) {
    cluster.stage("r2").put(key, "x", "ALL");
    cluster.tick(100);
  }
  assertEquals(r1.outcome(r1.put(7, "refused")), "clock_skew definite");
  r1.skewMs = 0;
  cluster.tick(60_000);
  r1.put(7, "right", "ONE");
  cluster.carry();
  const [{ stamp }] = r1.held(7) as [Version];
  const aheadMs = wallMsOf(stamp) - STAGE_WALL_MS - r1.nowMs;
  assert(Math.abs(aheadMs) < 1000, `${aheadMs} ms ahead`);
});

Deno.test("After a restart stamps are greater than those of all versions that were received or shown before", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  const versions = [{ stamp: stampOf(STAGE_WALL_MS + 8000), origin: "r2.e2", value: "old" }];
  stage.put(1, "x");
  stage.takeAll();
  const get = stage.get(7, "TWO");
  const { round } = stage.takeSent("read")[0]!.message;
  for (const peer of stage.peers()) stage.deliver(peer, { type: "answer", round, versions });
  assertMatch(stage.outcome(get), /^value old/);
  stage.restart();
  stage.tick();
  for (const peer of stage.peers()) stage.meet(peer);
  stage.tick(WAIT_MS_MAX);
  stage.put(7, "new", "ONE");
  assertEquals(stage.values(7), ["new"]);
});
