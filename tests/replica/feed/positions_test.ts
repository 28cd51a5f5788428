/** Tests of cursors and gaps: `src/replica/feed/positions.ts` (H12). @module */
import { assert, assertEquals } from "@std/assert";
import { WAIT_MS_MAX } from "../../../src/replica/core/clock.ts";
import type { Heartbeat } from "../../../src/messages/heartbeat.ts";
import { encodeSession } from "../../../src/protocol/tokens.ts";
import { ReplicaStage, STAGE_WALL_MS, type StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

/** The fields of the next heartbeat to a peer. */
function heartbeatTo(stage: ReplicaStage, peer: string): Heartbeat {
  stage.takeAll();
  stage.tick(1050);
  return stage.takeSent("heartbeat").filter(({ to }) => to === peer).at(-1)!.message;
}

/** The stamp that would be reported to a peer now; 0 for none. */
function toldTo(stage: ReplicaStage, peer: string): number {
  return heartbeatTo(stage, peer).complete?.until ?? 0;
}

/** Writes at ONE, with acknowledgements from `acks`. Returns the stamp. */
function put(stage: ReplicaStage, key: number, acks: readonly string[]): number {
  stage.put(key, `v${key}`);
  const sent = stage.takeSent("write").filter(({ message }) => message.entries[0]!.key === key);
  for (const peer of acks) stage.ack(peer, sent[0]!.message.round);
  return sent[0]!.message.entries[0]!.versions[0]!.stamp;
}

const others = ["r2", "r3", "r4"] as const;

Deno.test("H12: an unacknowledged write limits the stamp reported to that peer, but not to others", () => {
  const stage = ReplicaStage.whole();
  const stamp = put(stage, 7, ["r2", "r3"]);
  assert(toldTo(stage, "r2") > stamp);
  assertEquals(toldTo(stage, "r4"), stamp - 1);
});

Deno.test("H12: a write of keys that a peer does not share does not limit the stamp reported to it", () => {
  const stage = ReplicaStage.whole({ main: { replication: 2 } });
  const stamp = put(stage, 7, []);
  assert(toldTo(stage, "r4") > stamp);
  assertEquals(toldTo(stage, "r2"), stamp - 1);
});

Deno.test("H12: no stamp above the clock's ceiling on disk is reported, since the next process starts there", () => {
  const stage = ReplicaStage.whole();
  put(stage, 7, others);
  stage.disk.isHeld = true;
  stage.tick(20_000);
  const told = toldTo(stage, "r2");
  // The clock was set back, so the next process starts at the ceiling.
  stage.skewMs = -3_600_000;
  stage.restart();
  stage.tick();
  for (const peer of stage.peers()) stage.meet(peer);
  stage.tick(WAIT_MS_MAX);
  assert(put(stage, 8, others) > told);
});

Deno.test("H12: while a hint is pending, the reported stamp stays below its write, even after a restart", () => {
  const stage = ReplicaStage.whole();
  stage.lose("r4");
  const stamp = put(stage, 7, ["r2", "r3"]);
  stage.meet("r4");
  assert(toldTo(stage, "r4") < stamp);
  assert(toldTo(stage, "r2") > stamp);
  stage.restart();
  stage.tick();
  for (const peer of others) stage.meet(peer);
  assert(toldTo(stage, "r4") < stamp);
});

Deno.test("H12: a write batch adds to the spans of its reader only after the sync", () => {
  const stage = ReplicaStage.whole();
  const versions = [{ stamp: 5000, origin: "r2.e2", value: "x" }];
  const session = encodeSession({ stamp: 5000, vector: { "r2.e2": 5000 } });
  const get = (): string => stage.outcome(stage.request({ op: "get", key: 7, level: "ONE", session }));
  stage.get(7);
  stage.disk.isHeld = true;
  stage.deliver("r2", {
    type: "write",
    round: 5,
    cause: "put",
    after: 0,
    entries: [{ keyspace: "main", key: 7, versions }],
  });
  assertEquals(get(), "waiting");
  stage.disk.sync();
  assertEquals(get(), "value x answered=r1");
});

Deno.test("H12: a peer with a new directory has a gap up to the present", () => {
  const cluster = new StagedCluster({ memberCount: 3 });
  cluster.stage("r1").put(7, "x", "ALL");
  cluster.tick(1000);
  const { stamp } = cluster.stage("r1").held(7)[0]!;
  cluster.crash("r3");
  cluster.start("r3", { epoch: "e9" });
  const { epoch, after } = heartbeatTo(cluster.stage("r1"), "r3").complete!;
  assertEquals([epoch, after >= stamp], ["e9", true]);
});

Deno.test("H12: after a hint was dropped because of its age, the report to its target excludes the write", () => {
  const stage = ReplicaStage.whole({ settings: { hint_age_max_ms: 5000 } });
  stage.lose("r4");
  const stamp = put(stage, 7, ["r2", "r3"]);
  stage.tick(6000);
  stage.meet("r4");
  assert(heartbeatTo(stage, "r4").complete!.after >= stamp);
  assertEquals(heartbeatTo(stage, "r2").complete!.after, 0, "r2 has missed nothing");
});

Deno.test("H12: after the disk has refused a local copy, sessions with this write need other copies until it is stored", () => {
  const stage = ReplicaStage.whole();
  put(stage, 7, others);
  const isOwnEnough = (stamp: number): boolean => {
    const session = encodeSession({ stamp, vector: { "r1.e1": stamp } });
    return stage.outcome(stage.request({ op: "get", key: 9, level: "ONE", session })) !== "waiting";
  };
  stage.disk.roomBytes = 0;
  stage.put(9, "lost here");
  const { round, entries } = stage.takeSent("write")[0]!.message;
  const { stamp } = entries[0]!.versions[0]!;
  for (const peer of others) stage.ack(peer, round);
  stage.disk.roomBytes = Infinity;
  assert(!isOwnEnough(stamp));
  assert(isOwnEnough(stamp - 1_000_000));
  stage.tick(3000);
  assertEquals(stage.values(9), ["lost here"], "stored late");
  assert(isOwnEnough(stamp));
});

Deno.test("H12: writes that a peer acknowledged before its first heartbeat may have been lost with an earlier directory", () => {
  const stage = new ReplicaStage();
  stage.tick();
  for (const peer of ["r2", "r3"]) stage.meet(peer);
  stage.linkUp("r4");
  stage.tick();
  stage.takeAll();
  const stamp = put(stage, 7, others);
  stage.meet("r4");
  assert(heartbeatTo(stage, "r4").complete!.after >= stamp);
  assertEquals(heartbeatTo(stage, "r2").complete!.after, 0);
});

/** r4, which has lost its directory and is recovering; r1 has never known it. */
function recovering(options: StageOptions = {}): ReplicaStage {
  const stage = new ReplicaStage({ ...options, id: "r4", epoch: "e4" });
  stage.tick();
  for (const peer of ["r2", "r3"]) stage.meet(peer, { knownEpochs: ["dead"] });
  stage.meet("r1");
  tell(stage, 5000);
  stage.tick();
  stage.takeAll();
  return stage;
}

/** r1 reports that r4 has all its writes up to this stamp. */
function tell(stage: ReplicaStage, until: number): void {
  stage.deliver("r1", {
    type: "heartbeat",
    epoch: "e1",
    known_epochs: [stage.epoch],
    wall_ms: STAGE_WALL_MS + stage.nowMs,
    recovering: false,
    complete: { epoch: stage.epoch, after: 0, until },
  });
}

const SEEN = { "r1.e1": 5000 };

Deno.test("H12: a recovering replica never answers as fresh, whatever was reported to it", () => {
  const read = { type: "read", round: 9, keyspace: "main", key: 7, vector: SEEN } as const;
  const stage = recovering();
  stage.deliver("r1", read);
  assertEquals(stage.takeSent("answer").map(({ message }) => [message.recovering, message.covered]), [[
    true,
    undefined,
  ]]);
  stage.request({ op: "get", key: 7, level: "ONE", session: encodeSession({ stamp: 5000, vector: SEEN }) });
  assertEquals(stage.takeSent("read")[0]!.message.vector, SEEN, "the local copy proves nothing");
  const whole = ReplicaStage.whole({ id: "r4", epoch: "e4" });
  tell(whole, 5000);
  whole.takeAll();
  whole.deliver("r1", read, { ...read, round: 10, vector: { "r1.e1": 5001 } });
  assertEquals(whole.takeSent("answer").map(({ message }) => message.covered), [[0], []]);
});

Deno.test("H12: a coordinator without a copy asks the replicas of the key, whatever was reported to it", () => {
  const stage = ReplicaStage.whole({ id: "r4", epoch: "e4", main: { replication: 3 } });
  tell(stage, 5000);
  stage.takeAll();
  const session = encodeSession({ stamp: 5000, vector: SEEN });
  const get = stage.request({ op: "get", key: 7, level: "ONE", session });
  const asked = stage.takeSent("read");
  assertEquals(
    asked.map(({ to, message }) => [to, message.vector]),
    ["r1", "r2", "r3"].map((id) => [id, SEEN]),
  );
  const { round } = asked[0]!.message;
  stage.deliver("r2", { type: "answer", round, versions: [] });
  assertEquals(stage.outcome(get), "waiting");
  stage.deliver("r1", { type: "answer", round, versions: [], recovering: true, covered: [0] });
  assertEquals(stage.outcome(get), "waiting", "an answer that does not count is not fresh");
  stage.deliver("r3", { type: "answer", round, versions: [], covered: [0] });
  assertEquals(stage.outcome(get), "not_found definite acked=r2,r3");
});

Deno.test("H12: after a restart, copies are proven complete only where anti-entropy is on", () => {
  const cluster = new StagedCluster({
    memberCount: 2,
    main: { replication: 2, read_repair: "off", hinted_handoff: false },
    others: { loose: { replication: 2, read_repair: "off", hinted_handoff: false, anti_entropy: false } },
  });
  cluster.tick(1500);
  const r1 = cluster.stage("r1");
  cluster.isCarried = ({ message }) => message.type !== "write";
  const sessions = ["main", "loose"].map((keyspace) => {
    const result = r1.reply(
      r1.request({ op: "put", keyspace, key: 7, value: "x", level: "ONE", session: "" }),
    );
    assert(result?.ok && result.value.kind === "written");
    return result.value.receipt.session!;
  });
  cluster.crash("r1");
  cluster.start("r1");
  cluster.isCarried = () => true;
  cluster.tick(20_000);
  cluster.isCarried = () => false;
  const r2 = cluster.stage("r2");
  const outcomes = ["main", "loose"].map((keyspace, index) =>
    r2.outcome(r2.request({ op: "get", keyspace, key: 7, level: "ONE", session: sessions[index]! }))
  );
  assertEquals(outcomes, ["value x answered=r2", "waiting"]);
});
