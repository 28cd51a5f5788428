/**
 * Tests of when one copy may answer a read with a session: `src/replica/sessions/coverage.ts` (H12).
 * @module
 */
import { assert, assertEquals } from "@std/assert";
import { FILLED_KEY } from "../../../src/placement/store_keys.ts";
import { encodeText } from "../../../src/base/bytes.ts";
import { SPANS_KEY } from "../../../src/placement/store_keys.ts";
import { encodeSession, parseSession, TOKEN_ORIGINS_MAX } from "../../../src/protocol/tokens.ts";
import { stampOf } from "../../../src/versions/stamp.ts";
import { ReplicaStage, STAGE_WALL_MS, type StageOptions } from "../../harness/replica_stage.ts";
import { StageDisk } from "../../harness/stage_disk.ts";
import { type Carried, StagedCluster } from "../../harness/staged_cluster.ts";

const MAIN = { read_repair: "off" };

/** Four replicas without read repair. */
function four(options: StageOptions = {}): StagedCluster {
  return new StagedCluster({ ...options, main: { ...MAIN, ...options.main } });
}

/** Writes at ONE and returns the session after it. */
function put(cluster: StagedCluster, through: string, key: number, value: string, session = ""): string {
  const stage = cluster.stage(through);
  const id = stage.request({ op: "put", key, value, level: "ONE", session });
  cluster.carry();
  const result = stage.reply(id);
  assert(result?.ok && result.value.kind === "written", stage.outcome(id));
  return result.value.receipt.session!;
}

/** The outcome of a get at ONE if no other replica answers: `waiting` if the local copy is not enough. */
function alone(cluster: StagedCluster, through: string, key: number, session: string): string {
  const { isCarried } = cluster;
  cluster.isCarried = (carried) => carried.message.type !== "read" && isCarried(carried);
  const stage = cluster.stage(through);
  const id = stage.request({ op: "get", key, level: "ONE", session });
  cluster.carry();
  cluster.isCarried = isCarried;
  return stage.outcome(id);
}

/** Sends a get and waits for its answer. */
function ask(cluster: StagedCluster, through: string, key: number, session: string): string {
  const stage = cluster.stage(through);
  const id = stage.request({ op: "get", key, level: "ONE", session });
  cluster.carry();
  for (let i = 0; i < 200 && stage.outcome(id) === "waiting"; i++) cluster.tick(50);
  const result = stage.reply(id)!;
  const about = !result.ok ? result.failure : result.value.kind === "value" ? result.value.receipt : {};
  return `${stage.outcome(id)}${"maybe_stale" in about ? " maybe stale" : ""}`;
}

const isWriteTo = (id: string) => ({ to, message }: Carried): boolean =>
  to === id && message.type === "write";
const isPass = ({ message: { type } }: Carried): boolean =>
  ["compare", "list", "give", "fill"].includes(type);

Deno.test("H12: one copy can answer a get with a session once its replica knows that it is complete", () => {
  const cluster = four();
  const session = put(cluster, "r1", 7, "x");
  assertEquals(alone(cluster, "r2", 7, session), "value x answered=r2", "r2 has received all writes of r1");
  assertEquals(alone(cluster, "r1", 7, session), "value x answered=r1", "r1 knows its own write");
  cluster.tick(1500);
  for (const id of ["r2", "r3", "r4"]) {
    assertEquals(alone(cluster, id, 7, session), `value x answered=${id}`);
    assertEquals(alone(cluster, id, 8, session), `not_found definite acked=${id}`);
  }
  assert(cluster.stage("r2").counter("session_gets_fresh") >= 2);
});

Deno.test("H12: a session forgets the writes that all replicas provably have", () => {
  const cluster = four();
  const session = put(cluster, "r1", 7, "x");
  cluster.crash("r2");
  cluster.start("r2");
  cluster.tick(20_000);
  const r3 = cluster.stage("r3");
  const result = r3.reply(r3.request({ op: "get", key: 7, level: "ONE", session }));
  assert(result?.ok && result.value.kind === "value");
  assertEquals(parseSession(result.value.receipt.session!)!.vector, {});
});

Deno.test("H12: one fresh answer is enough, and the others are not awaited", () => {
  const cluster = four();
  cluster.isCarried = ({ from, to, message }) =>
    !isWriteTo("r2")({ from, to, message }) && !(message.type === "read" && to !== "r1");
  const session = put(cluster, "r1", 7, "x");
  const r2 = cluster.stage("r2");
  const get = r2.request({ op: "get", key: 7, level: "ONE", session });
  cluster.carry();
  assertEquals(r2.outcome(get), "value x answered=r1,r2", "r3 and r4 have not answered");
  const two = r2.request({ op: "get", key: 7, level: "THREE", session });
  cluster.carry();
  assertEquals(r2.outcome(two), "waiting", "the level must be met too");
});

Deno.test("H12: a later write does not make a replica fresh that has missed an earlier one", () => {
  const cluster = four();
  cluster.isCarried = (carried) => !isWriteTo("r2")(carried) && !isPass(carried);
  const first = put(cluster, "r1", 7, "x");
  cluster.isCarried = (carried) => !isPass(carried);
  const session = put(cluster, "r1", 8, "y", first);
  assertEquals([cluster.stage("r2").values(7), cluster.stage("r2").values(8)], [[], ["y"]]);
  assertEquals(alone(cluster, "r2", 7, session), "waiting");
  assertEquals(alone(cluster, "r3", 7, session), "value x answered=r3");
});

Deno.test("H12: after a missed write a replica is not fresh until it has received the hint", () => {
  const cluster = four();
  cluster.isCarried = (carried) => !isWriteTo("r2")(carried) && !isPass(carried);
  const session = put(cluster, "r1", 7, "x");
  for (let i = 0; i < 8; i++) {
    cluster.tick(1000);
    assertEquals(alone(cluster, "r2", 7, session), "waiting");
    assertEquals(
      alone(cluster, "r3", 7, session),
      i === 0 ? alone(cluster, "r3", 7, session) : "value x answered=r3",
    );
  }
  assertEquals(cluster.stage("r1").hints(), [1, 0, 0]);
  cluster.isCarried = (carried) => !isPass(carried);
  cluster.tick(3000);
  assertEquals(cluster.stage("r1").hints(), [0, 0, 0]);
  // The next heartbeat reports the position.
  cluster.tick(1000);
  assertEquals(alone(cluster, "r2", 7, session), "value x answered=r2");
});

Deno.test("H12: after a dropped hint a replica is not fresh until it has had passes with all others", () => {
  const cluster = four({ settings: { hint_count_max: 0 } });
  cluster.isCarried = (carried) => !isWriteTo("r2")(carried) && !isPass(carried);
  cluster.stage("r1").lose("r2");
  const session = put(cluster, "r1", 7, "x");
  assertEquals(cluster.stage("r1").counter("hints_dropped"), 1);
  cluster.stage("r1").linkUp("r2");
  cluster.tick(8000);
  const told = cluster.stage("r1").status().peers.find(({ id }) => id === "r2")!.complete_told;
  assert((told ?? 0) > stampOf(STAGE_WALL_MS), "r2 does not know yet whether it has the write");
  assertEquals(
    [alone(cluster, "r2", 7, session), ask(cluster, "r2", 7, session)],
    ["waiting", "value x answered=r1,r2"],
  );
  cluster.isCarried = (carried) => !(isPass(carried) && (carried.from === "r4" || carried.to === "r4"));
  cluster.tick(8000);
  assertEquals(cluster.values(7)[1], "r2=x");
  assertEquals(alone(cluster, "r2", 7, session), "waiting", "r4 may have a write that r1 has lost");
  cluster.isCarried = () => true;
  cluster.tick(8000);
  assertEquals(alone(cluster, "r2", 7, session), "value x answered=r2");
});

Deno.test("H12: the same applies to a missed write without hints", () => {
  const cluster = four({ main: { hinted_handoff: false } });
  cluster.isCarried = (carried) => !isWriteTo("r2")(carried) && !isPass(carried);
  const session = put(cluster, "r1", 7, "x");
  cluster.tick(9000);
  assertEquals(alone(cluster, "r2", 7, session), "waiting");
  cluster.isCarried = () => true;
  cluster.tick(8000);
  assertEquals(alone(cluster, "r2", 7, session), "value x answered=r2");
});

Deno.test("H12: without anti-entropy a replica is never fresh again after a missed write, and all replicas are asked", () => {
  const cluster = four({ main: { hinted_handoff: false, anti_entropy: false } });
  cluster.isCarried = (carried) => !isWriteTo("r2")(carried);
  const session = put(cluster, "r1", 7, "x");
  cluster.tick(20_000);
  assertEquals(
    [alone(cluster, "r2", 7, session), ask(cluster, "r2", 7, session)],
    ["waiting", "value x answered=r1,r2"],
  );
});

Deno.test("H12: a wiped replica ignores reports for its earlier directory", () => {
  const cluster = four();
  const session = put(cluster, "r1", 7, "x");
  cluster.tick(1500);
  assertEquals(alone(cluster, "r4", 7, session), "value x answered=r4");
  cluster.crash("r4");
  cluster.isCarried = (carried) => !isPass(carried);
  cluster.start("r4", { epoch: "e9" });
  cluster.tick(5000);
  cluster.stage("r4").deliver("r1", {
    type: "heartbeat",
    epoch: "e1",
    known_epochs: ["e4"],
    wall_ms: STAGE_WALL_MS,
    recovering: false,
    complete: { epoch: "e4", after: 0, until: stampOf(STAGE_WALL_MS + 100_000) },
  });
  assertEquals(alone(cluster, "r4", 7, session), "waiting");
  cluster.isCarried = (carried) => carried.message.type !== "compare";
  cluster.tick(5000);
  assertEquals(cluster.values(7)[3], "r4=x", "filled");
  assertEquals(alone(cluster, "r4", 7, session), "waiting");
  cluster.isCarried = () => true;
  cluster.tick(15_000);
  assertEquals(alone(cluster, "r4", 7, session), "value x answered=r4");
});

/** r1 sent a write that only r3 received, lost power before the write was on its disk, and restarted. */
function withLostWrite(
  options: StageOptions = {},
): { readonly cluster: StagedCluster; readonly session: string } {
  const cluster = four(options);
  cluster.tick(1500);
  // Not the first write after a pause, which would wait for the disk before it is sent.
  put(cluster, "r1", 1, "before");
  const r1 = cluster.stage("r1");
  r1.disk.isHeld = true;
  cluster.isCarried = ({ to, message }) => message.type !== "write" || to === "r3";
  r1.put(7, "x");
  cluster.carry();
  cluster.crash("r1");
  const [version] = cluster.stage("r3").held(7);
  assertEquals(cluster.values(7), ["r1=", "r2=", "r3=x", "r4="]);
  const session = encodeSession({ stamp: version!.stamp, vector: { [version!.origin]: version!.stamp } });
  return { cluster, session };
}

Deno.test("H12: after a coordinator has lost a write in a crash, no replica is fresh until it has had passes with all others", () => {
  const { cluster, session } = withLostWrite();
  cluster.isCarried = (carried) => !isPass(carried);
  cluster.start("r1");
  for (let i = 0; i < 6; i++) {
    cluster.tick(1000);
    for (const id of ["r1", "r2", "r4"]) assertEquals(alone(cluster, id, 7, session), "waiting");
  }
  assertEquals(ask(cluster, "r2", 7, session), "value x answered=r1,r2,r3");
  cluster.isCarried = () => true;
  for (let i = 0; i < 300; i++) {
    cluster.tick(50);
    for (const id of ["r1", "r2", "r4"]) {
      const outcome = alone(cluster, id, 7, session);
      assert(outcome === "waiting" || outcome === `value x answered=${id}`, outcome);
    }
  }
  const later = put(cluster, "r1", 8, "y");
  cluster.tick(1500);
  for (const id of ["r1", "r2", "r3", "r4"]) {
    assertEquals(alone(cluster, id, 7, session), `value x answered=${id}`);
    assertEquals(alone(cluster, id, 8, later), `value y answered=${id}`);
  }
});

Deno.test("H12: the local copy is not fresh while a local write is being stored, or was refused by the disk", () => {
  const cluster = four();
  const session = put(cluster, "r1", 7, "x");
  const r1 = cluster.stage("r1");
  r1.disk.isHeld = true;
  r1.put(8, "y");
  cluster.carry();
  r1.disk.isHeld = false;
  assertEquals(
    alone(cluster, "r1", 7, session),
    "value x answered=r1",
    "it is later than all writes of this session",
  );
  const { stamp } = cluster.stage("r2").held(8)[0]!;
  const seen = encodeSession({ stamp, vector: { "r1.e1": stamp } });
  assertEquals(alone(cluster, "r1", 7, seen), "waiting");
  r1.disk.sync();
  assertEquals(alone(cluster, "r1", 7, seen), "value x answered=r1");
});

Deno.test("H12: a single replica is fresh right after a restart", () => {
  const stage = ReplicaStage.whole({ memberCount: 1 });
  stage.put(7, "x");
  stage.restart();
  stage.tick(100);
  const session = encodeSession({ stamp: 5000, vector: { "r1.e1": 5000 } });
  assertEquals(stage.outcome(stage.request({ op: "get", key: 7, session })), "value x answered=r1");
  assertEquals(stage.counter("session_gets_fresh"), 1);
});

Deno.test("H12: without faults no answer is maybe_stale, even if the session names a former member", () => {
  const cluster = four();
  const sessions = ["r1", "r2", "r3", "r4"].map((id, index) => put(cluster, id, index, `v${index}`));
  for (const session of [...sessions, encodeSession({ stamp: 5000, vector: { "r9.dead": 5000 } })]) {
    for (const id of ["r1", "r2", "r3", "r4"]) {
      for (const key of [0, 1, 2, 3]) {
        assertEquals(ask(cluster, id, key, session).split(" ").slice(0, 2), ["value", `v${key}`]);
        assert(!ask(cluster, id, key, session).includes("maybe stale"));
      }
    }
  }
});

Deno.test("H12: if a replica that may have a later version is unreachable, the answer comes at the deadline with maybe_stale", () => {
  const cluster = four({ settings: { request_timeout_ms: 1000 } });
  const session = encodeSession({ stamp: 5000, vector: { "r9.dead": 5000 } });
  cluster.isCarried = ({ to, message }) => !(to === "r4" && message.type === "read");
  assertEquals(ask(cluster, "r1", 7, session), "not_found definite acked=r1,r2,r3 maybe stale");
});

Deno.test("The completeness of writes is known for every coordinator, however many there are", () => {
  const stage = ReplicaStage.whole({ memberCount: 40, main: { replication: 3 } });
  for (const peer of stage.peers()) {
    const epoch = `e${peer.slice(1)}`;
    const wall_ms = STAGE_WALL_MS + stage.nowMs;
    const complete = { epoch: "e1", after: 0, until: stampOf(wall_ms) };
    stage.deliver(peer, {
      type: "heartbeat",
      epoch,
      known_epochs: ["e1"],
      wall_ms,
      recovering: false,
      complete,
    });
  }
  const isFresh = (peer: string): boolean => {
    const session = encodeSession({ stamp: 5000, vector: { [`${peer}.e${peer.slice(1)}`]: 5000 } });
    return stage.outcome(stage.request({ op: "get", key: 7, level: "ONE", session })) !== "waiting";
  };
  assertEquals(stage.peers().filter((peer) => !isFresh(peer)), []);
});

Deno.test("A coordinator without copies accepts sessions of replicas whose stamps are ahead of its clock", () => {
  const cluster = four({ main: { replication: 3 } });
  cluster.tick(1000);
  const r1 = cluster.stage("r1");
  const others = ["r2", "r3", "r4"];
  for (const id of others) {
    r1.lose(id);
    cluster.stage(id).lose("r1");
  }
  // The clock is wrong for a while, and no peer notices.
  r1.skewMs = 60_000;
  r1.tick(100);
  r1.put(7, "ahead", "ONE");
  r1.tick(200);
  r1.skewMs = 0;
  for (const id of others) {
    r1.linkUp(id);
    cluster.stage(id).linkUp("r1");
  }
  cluster.tick(10_000);
  const session = put(cluster, "r2", 8, "x");
  const r4 = cluster.stage("r4");
  const get = r4.request({ op: "get", key: 8, level: "ONE", session });
  cluster.tick(100);
  assertEquals(r4.outcome(get).split(" ").slice(0, 2), ["value", "x"]);
});

Deno.test("If a session has seen a write that was lost with a disk, answers are maybe_stale while a replica is unreachable", () => {
  const cluster = four({ main: { hinted_handoff: false } });
  cluster.tick(1000);
  put(cluster, "r1", 7, "old");
  cluster.isCarried = ({ message }) => message.type !== "write";
  const session = put(cluster, "r1", 7, "new");
  cluster.isCarried = () => true;
  cluster.crash("r1");
  cluster.start("r1", { epoch: "f1" });
  cluster.tick(20_000);
  cluster.crash("r4");
  const stage = cluster.stage("r2");
  const get = stage.request({ op: "get", key: 7, level: "ONE", session });
  cluster.tick(3000);
  const result = stage.reply(get);
  assert(result?.ok && result.value.kind === "value");
  assertEquals([result.value.value, result.value.receipt.maybe_stale], ["old", true]);
});

Deno.test("H12: a proof does not hold for a member that was away while others proved it", () => {
  const first = four();
  first.tick(1500);
  put(first, "r4", 7, "old");
  first.tick(1500);
  first.isCarried = ({ from }) => from !== "r4";
  const session = put(first, "r4", 7, "new");
  first.crash("r4");
  const three = new StagedCluster({ memberCount: 3, main: MAIN }, { before: first });
  three.tick(30_000);
  three.stages.set("r4", first.stage("r4"));
  // As after a move, the directories are complete for four members again.
  const layout = first.stage("r4").disk.entries.get(FILLED_KEY)!;
  for (const { disk } of three.stages.values()) disk.entries.set(FILLED_KEY, layout);
  const back = new StagedCluster({ memberCount: 4, main: MAIN }, { before: three, up: ["r1", "r2", "r3"] });
  back.tick(3000);
  assertEquals(alone(back, "r1", 7, session), "waiting");
});

Deno.test("H12: a session does not grow with each restart of its replica", () => {
  const stage = ReplicaStage.whole({ memberCount: 1 });
  let session = "";
  const lengths: number[] = [];
  for (let i = 0; i < 12; i++) {
    const id = stage.request({ op: "put", key: i, value: "x", session });
    for (let j = 0; j < 40 && stage.outcome(id) === "waiting"; j++) stage.tick(50);
    const result = stage.reply(id);
    assert(result?.ok && result.value.kind === "written");
    session = result.value.receipt.session!;
    lengths.push(session.length);
    stage.restart();
    stage.tick(1500);
  }
  assertEquals(lengths.at(-1), lengths.at(6));
});

Deno.test("H12: a write that its coordinator cannot store is not taken for one that all replicas have", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { read_repair: "off" } });
  const r1 = cluster.stage("r1");
  r1.delete(1, "ALL");
  cluster.carry();
  cluster.isCarried = ({ to, message: { type } }) => type !== "compare" && (type !== "write" || to === "r2");
  r1.disk.roomBytes = 0;
  r1.put(7, "x".repeat(500), "ONE");
  cluster.tick(10_000);
  assertEquals(["r1", "r2", "r3"].map((id) => cluster.stage(id).values(7).length), [0, 1, 0]);
  const r2 = cluster.stage("r2");
  const read = r2.reply(r2.request({ op: "get", key: 7, level: "ONE", session: "" }));
  assert(read?.ok && read.value.kind === "value");
  assertEquals(alone(cluster, "r3", 7, read.value.receipt.session!), "waiting", "r3 asks the others");
});

Deno.test("H12: a session that has seen more origins than its token has room for gets no old value as fresh", () => {
  // r1 has all writes of these origins, but lacks the write of r2, which is the oldest in the session.
  const origins = Array.from({ length: TOKEN_ORIGINS_MAX }, (_, index) => `r${index + 10}.ab`);
  const disk = new StageDisk();
  const spans = origins.map((origin) => [origin, { spans: [{ after: 0, until: 9000 }], runs: [] }]);
  // The replica forgets a few of the oldest.
  const older = Array.from({ length: 20 }, (_, index) => [`r${index + 10}.cd`, { spans: [], runs: [1] }]);
  disk.entries.set(SPANS_KEY, encodeText(JSON.stringify([...older, ...spans])));
  const stage = ReplicaStage.whole({ memberCount: 2, disk });
  stage.plant(7, [{ stamp: 1000, origin: "r10.ab", value: "old" }]);
  stage.plant(8, [{ stamp: 5000, origin: origins.at(-1)!, value: "x" }]);
  const vector = Object.fromEntries(origins.slice(0, -1).map((origin) => [origin, 4000]));
  let session = encodeSession({ stamp: 5000, vector: { ...vector, "r2.e2": 3000 } });
  stage.lose("r2");
  for (const key of [7, 8, 8, 7]) {
    const found = stage.reply(stage.request({ op: "get", key, level: "ONE", session }));
    assert(found?.ok && found.value.kind === "value");
    assert(found.value.receipt.maybe_stale, `key ${key}`);
    session = found.value.receipt.session!;
    assert(parseSession(session) !== undefined);
  }
});
