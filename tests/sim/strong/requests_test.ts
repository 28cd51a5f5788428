/** Tests of client requests to strong keyspaces: `src/replica/strong/requests/`. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { isDefinite } from "../../../src/protocol/failure.ts";
import { ONCE_CLIENTS_MAX } from "../../../src/protocol/limits.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { encodeSession } from "../../../src/protocol/tokens.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const TIMEOUT_MS = 2000;
const ELECTION_MS = 500;

/** Three replicas with r1 as leader. r2 and r3 have each forwarded a write. */
function ledCluster(): StagedCluster {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  cluster.tick(1000);
  for (const id of ["r2", "r3"]) {
    assertMatch(answerOf(cluster, id, { op: "put", key: `first of ${id}`, value: "x" }), /^written/);
  }
  assertEquals(leaderOf(cluster), "r1");
  return cluster;
}

function leaderOf(cluster: StagedCluster): string | undefined {
  const leaders = [...cluster.stages].filter(([, stage]) => stage.status().groups?.[0]?.role === "leader");
  return leaders[0]?.[0];
}

/** The answer to a client, at once or after `passMs`. */
function answerOf(cluster: StagedCluster, id: string, request: Request, passMs = 50): string {
  const stage = cluster.stage(id);
  const asked = stage.request(request);
  cluster.tick(passMs);
  return stage.outcome(asked);
}

Deno.test("H19: a write that is forwarded again because its answer was lost happens once", () => {
  const cluster = ledCluster();
  cluster.isCarried = ({ message }) => message.type !== "forwarded";
  const stage = cluster.stage("r2");
  // A second execution would find that the key exists.
  const asked = stage.request({ op: "put", key: "a", value: "1", expect: { absent: true } });
  cluster.tick(50);
  assertEquals([stage.outcome(asked), cluster.stage("r1").counter("received_forward")], ["waiting", 5]);
  cluster.isCarried = () => true;
  // Far less than an election takes: a lost message must not cost as much as a lost leader.
  cluster.tick(ELECTION_MS / 4);
  assertEquals(cluster.stage("r1").counter("received_forward"), 6);
  assertMatch(stage.outcome(asked), /^written acked=r1/);
});

Deno.test("A write that is repeated while it is pending is in the log once", () => {
  const cluster = ledCluster();
  const lastIndex = (): number => cluster.stage("r1").status().groups![0]!.last;
  const [before, stage] = [lastIndex(), cluster.stage("r2")];
  cluster.isCarried = ({ message }) => message.type !== "group" || message.body.kind !== "appended";
  const asked = stage.request({ op: "put", key: "a", value: "1", expect: { absent: true } });
  cluster.tick(ELECTION_MS);
  assertEquals([stage.outcome(asked), cluster.stage("r1").counter("received_forward")], ["waiting", 7]);
  assertEquals(lastIndex(), before + 1);
  cluster.isCarried = () => true;
  cluster.tick(ELECTION_MS);
  assertMatch(stage.outcome(asked), /^written/);
});

Deno.test("H19: a write is not repeated by the next leader when the first one dies before it answers", () => {
  const cluster = ledCluster();
  cluster.isCarried = ({ message }) => message.type !== "forwarded";
  const stage = cluster.stage("r2");
  const asked = stage.request({ op: "put", key: "a", value: "1", expect: { absent: true } });
  cluster.tick(100);
  cluster.isCarried = () => true;
  cluster.crash("r1");
  cluster.tick(TIMEOUT_MS - 200);
  assert(["r2", "r3"].includes(leaderOf(cluster)!));
  assertMatch(stage.outcome(asked), /^written/);
  assertMatch(answerOf(cluster, "r3", { op: "get", key: "a" }), /^value 1/);
});

Deno.test("Answers to strong and eventual keyspaces are told apart when both forward requests", () => {
  const spread = { replication: 3, keys: "text", coordination: "spread" };
  const cluster = new StagedCluster({
    memberCount: 3,
    main: { mode: "strong", keys: "text" },
    others: { spread },
  });
  cluster.tick(1000);
  const stage = cluster.stage("r2");
  for (const keyspace of ["main", "spread"]) {
    assertMatch(answerOf(cluster, "r2", { op: "put", keyspace, key: "a", value: keyspace }), /^written/);
  }
  // Sends many requests. Why: only some are forwarded, and each kind has its own numbers.
  const asked = Array.from({ length: 40 }, (_, index) => {
    const keyspace = index % 2 === 0 ? "main" : "spread";
    return { keyspace, id: stage.request({ op: "get", keyspace, key: "a" }) };
  });
  cluster.tick(50);
  for (const { keyspace, id } of asked) assertMatch(stage.outcome(id), new RegExp(`^value ${keyspace}`));
});

Deno.test("A request that waits for a leader is answered by the next one", () => {
  const cluster = ledCluster();
  cluster.crash("r1");
  const asked = ["r2", "r3"].map((id) => {
    const stage = cluster.stage(id);
    return [stage, stage.put(`of ${id}`, "1", "LINEARIZABLE")] as const;
  });
  cluster.tick();
  for (const [stage, id] of asked) assertEquals(stage.outcome(id), "waiting");
  cluster.tick(TIMEOUT_MS - 200);
  for (const [stage, id] of asked) assertMatch(stage.outcome(id), /^written/);
});

Deno.test("A request that was forwarded to an unreachable leader goes to the next one as soon as it is elected", () => {
  const cluster = ledCluster();
  cluster.isCarried = ({ from, to }) => from !== "r1" && to !== "r1";
  const others = ["r2", "r3"].map((id) => cluster.stage(id));
  const asked: number[] = [];
  while (!others.some((stage) => stage.status().groups?.[0]?.role === "leader")) {
    assert(asked.length < 40, "there is no leader");
    asked.push(others[0]!.put(`key ${asked.length}`, "1", "LINEARIZABLE"));
    cluster.tick(50);
  }
  cluster.tick(200);
  for (const id of asked) assertMatch(others[0]!.outcome(id), /^written/);
});

Deno.test("A leader reports the cause of its election", () => {
  const cluster = ledCluster();
  const causeOf = (id: string): string | undefined => cluster.stage(id).status().groups?.[0]?.elected?.cause;
  assertEquals(causeOf("r1"), "founding");
  assertMatch(answerOf(cluster, "r3", { op: "transfer", keyspace: "main", to: "r2" }, 200), /^led/);
  assertEquals([leaderOf(cluster), causeOf("r2")], ["r2", "handover"]);
  cluster.crash("r2");
  cluster.tick(3 * ELECTION_MS);
  assertEquals(causeOf(leaderOf(cluster)!), "broken_connection");
  const cut = leaderOf(cluster)!;
  cluster.start("r2");
  cluster.isCarried = ({ from, to }) => from !== cut && to !== cut;
  cluster.tick(4 * ELECTION_MS);
  assert(leaderOf(cluster) !== cut);
  assertEquals(causeOf(leaderOf(cluster)!), "silence");
});

Deno.test("A transfer moves the leadership once, whichever replica is asked", () => {
  for (const id of ["r1", "r2", "r3"]) {
    for (const to of [undefined, "r2", "r3"]) {
      const cluster = ledCluster();
      const stage = cluster.stage(id);
      const asked = stage.request({ op: "transfer", keyspace: "main", ...(to && { to }) });
      cluster.tick(ELECTION_MS);
      const { leader = "nobody", term } = stage.status().groups![0]!;
      const about = `${id} was asked for ${to ?? "any leader"}`;
      assertEquals([leader, term], [to ?? "r2", 2], about);
      assertEquals(
        stage.reply(asked),
        { ok: true, value: { kind: "led", keyspace: "main", leader, term } },
        about,
      );
    }
  }
});

Deno.test("A transfer to one replica continues when another one becomes the leader first", () => {
  const cluster = ledCluster();
  const stage = cluster.stage("r2");
  cluster.isCarried = ({ message }) => message.type !== "forward";
  const asked = stage.request({ op: "transfer", keyspace: "main", to: "r3" });
  cluster.tick();
  cluster.isCarried = () => true;
  cluster.stage("r1").request({ op: "transfer", keyspace: "main", to: "r2" });
  cluster.tick(ELECTION_MS);
  assertEquals(leaderOf(cluster), "r3");
  assertEquals(stage.reply(asked), {
    ok: true,
    value: { kind: "led", keyspace: "main", leader: "r3", term: 3 },
  });
});

Deno.test("H17: when most disks are lost there is no leader until an operator accepts the loss", () => {
  const cluster = ledCluster();
  for (const id of ["r1", "r2", "r3"]) cluster.crash(id);
  cluster.start("r1");
  cluster.start("r2", { epoch: "f2" });
  cluster.start("r3", { epoch: "f3" });
  cluster.tick(4 * TIMEOUT_MS);
  assertEquals(leaderOf(cluster), undefined);
  const asked = cluster.stage("r1").put("a", "1", "LINEARIZABLE");
  cluster.tick(2 * TIMEOUT_MS);
  const refused = cluster.stage("r1").reply(asked);
  assert(refused !== undefined && !refused.ok);
  assertMatch(refused.failure.message, /r2 r3 restarted without .* --accept-loss main/);
  cluster.crash("r1");
  cluster.stage("r1").restart({ acceptLoss: ["main"] });
  cluster.start("r1");
  cluster.tick(2 * TIMEOUT_MS);
  assertMatch(answerOf(cluster, "r2", { op: "get", key: "first of r2" }), /^value x/);
  // The others are members again, and do not need the replica that had the remaining copy.
  cluster.crash("r1");
  cluster.tick(TIMEOUT_MS);
  assertMatch(answerOf(cluster, "r2", { op: "get", key: "first of r3" }), /^value x/);
});

Deno.test("H17: a learner forwards requests to the others, also at ONE", () => {
  const cluster = ledCluster();
  cluster.crash("r3");
  cluster.tick(100);
  cluster.start("r3", { epoch: "f3" });
  // It learns that it is a member, but gets no state from the others.
  cluster.isCarried = ({ to, message }) =>
    to !== "r3" || message.type !== "group" || message.body.kind !== "snapshot";
  const get = { op: "get", key: "first of r2", level: "ONE" } as const;
  cluster.tick(ELECTION_MS);
  assertEquals(cluster.stage("r3").status().groups![0]!.role, "follower");
  assertMatch(answerOf(cluster, "r3", get, 200), /^value x/);
  cluster.isCarried = () => true;
  cluster.tick(2 * ELECTION_MS);
  assert(cluster.stage("r3").status().groups![0]!.voter);
  assertMatch(answerOf(cluster, "r3", get), /^value x/);
});

Deno.test("A replica passes on that a client was forgotten", () => {
  const cluster = ledCluster();
  const once = { client: "nobody", sequence: 1, acked_below: 0 };
  for (const id of ["r1", "r2"]) {
    assertMatch(answerOf(cluster, id, { op: "put", key: "a", value: "1", once }), /^session_expired/);
  }
});

Deno.test("H19: a write through a replica that the group has forgotten succeeds, unless it may have happened before", () => {
  const cluster = ledCluster();
  const forget = (round: string): void => {
    for (let i = 0; i < ONCE_CLIENTS_MAX; i++) {
      cluster.stage("r1").request({ op: "register", client: `${round} ${i}` });
    }
    cluster.tick(100);
  };
  forget("first");
  assertMatch(answerOf(cluster, "r2", { op: "put", key: "a", value: "1" }, 100), /^written/);
  forget("second");
  const stage = cluster.stage("r2");
  cluster.isCarried = ({ message }) => message.type !== "forward";
  const asked = stage.put("b", "1", "LINEARIZABLE");
  cluster.tick();
  // r1 did not get the write, but r2 cannot know this.
  answerOf(cluster, "r1", { op: "transfer", keyspace: "main", to: "r2" }, 100);
  assertEquals(leaderOf(cluster), "r2");
  assertMatch(stage.outcome(asked), /^timeout indefinite/);
});

Deno.test("Members without a leader ask each other less and less often, and the next leader at once", () => {
  const cluster = new StagedCluster({ memberCount: 5, main: { mode: "strong", keys: "text" } });
  cluster.tick(1000);
  for (const id of ["r4", "r5"]) answerOf(cluster, id, { op: "put", key: id, value: "x" });
  const isCutOff = (id: string): boolean => id === "r4" || id === "r5";
  cluster.isCarried = ({ from, to }) => isCutOff(from) === isCutOff(to);
  for (const id of ["r1", "r2", "r3"]) cluster.stage("r4").lose(id);
  cluster.tick(2 * ELECTION_MS);
  const heardBefore = cluster.stage("r5").counter("received_forward");
  const asked = cluster.stage("r4").put("a", "1", "LINEARIZABLE");
  cluster.tick(TIMEOUT_MS - 400);
  const heard = cluster.stage("r5").counter("received_forward") - heardBefore;
  assert(heard > 0 && heard < 8, `${heard} times`);
  cluster.isCarried = () => true;
  for (const id of ["r1", "r2", "r3"]) cluster.stage("r4").linkUp(id);
  cluster.tick(ELECTION_MS);
  assertMatch(cluster.stage("r4").outcome(asked), /^written/);
});

Deno.test("H15: no_leader is returned only if nothing entered a log", () => {
  const cluster = ledCluster();
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  // No replica was asked, and none will be.
  cluster.stage("r3").lose("r1");
  cluster.stage("r3").lose("r2");
  assertEquals(
    answerOf(cluster, "r3", { op: "put", key: "a", value: "1" }, TIMEOUT_MS + 500).replace(/ acked.*/, ""),
    "no_leader definite",
  );
  // The write is in the leader's log, but no other member answers: it may still happen.
  cluster.isCarried = ({ message }) => message.type !== "group";
  assertMatch(
    answerOf(cluster, "r1", { op: "put", key: "b", value: "1" }, TIMEOUT_MS + 500),
    /^timeout indefinite/,
  );
  assertMatch(answerOf(cluster, "r2", { op: "get", key: "b" }, TIMEOUT_MS + 500), / definite/);
});

Deno.test("H15: a late refusal by the former leader does not refuse a write that the next leader has in its log", () => {
  const cluster = ledCluster();
  const stage = cluster.stage("r2");
  let round = 0;
  cluster.isCarried = ({ message }) => {
    if (message.type === "forward") ({ round } = message);
    return message.type !== "forward";
  };
  const asked = stage.put("a", "1", "LINEARIZABLE");
  cluster.tick();
  assert(round > 0);
  assertMatch(answerOf(cluster, "r1", { op: "transfer", keyspace: "main", to: "r2" }, 0), /^waiting/);
  assertEquals(leaderOf(cluster), "r2");
  // r2 adds the write to its own log, but no other member acknowledges it yet.
  cluster.isCarried = ({ message }) => message.type !== "group";
  cluster.tick(50);
  const failure = { code: "overloaded", message: "r1 has too many requests" } as const;
  stage.deliver("r1", { type: "forwarded", round, reply: { ok: false, failure } });
  assertEquals(stage.outcome(asked), "waiting");
  cluster.isCarried = () => true;
  cluster.tick(ELECTION_MS);
  assertMatch(stage.outcome(asked), /^written/);
});

Deno.test("A late refusal by the former leader does not end a get that the next leader was asked", () => {
  const cluster = ledCluster();
  const stage = cluster.stage("r2");
  const rounds: number[] = [];
  cluster.isCarried = ({ message }) => {
    if (message.type === "forward") rounds.push(message.round);
    return message.type !== "forward";
  };
  const asked = stage.get("first of r2", "LINEARIZABLE");
  cluster.tick();
  answerOf(cluster, "r1", { op: "transfer", keyspace: "main", to: "r3" }, 100);
  assertEquals([leaderOf(cluster), rounds.length], ["r3", 2]);
  const failure = { code: "overloaded", message: "r1 has too many requests" } as const;
  stage.deliver("r1", { type: "forwarded", round: rounds[0]!, reply: { ok: false, failure } });
  cluster.isCarried = () => true;
  cluster.tick(ELECTION_MS);
  assertMatch(stage.outcome(asked), /^value x/);
});

Deno.test("A get at ONE is answered by the replica that is asked, and with a session it waits for the entries it has seen", () => {
  const cluster = ledCluster();
  const stage = cluster.stage("r1");
  cluster.isCarried = ({ to }) => to !== "r3";
  const put = stage.request({ op: "put", key: "a", value: "1", session: "" });
  cluster.tick(50);
  const reply = stage.reply(put);
  assert(reply?.ok && reply.value.kind === "written");
  const { session } = reply.value.receipt;
  assertMatch(answerOf(cluster, "r3", { op: "get", key: "a", level: "ONE" }), /^not_found/);
  const asked = cluster.stage("r3").request({ op: "get", key: "a", level: "ONE", session: session! });
  cluster.tick(50);
  assertEquals(cluster.stage("r3").outcome(asked), "waiting");
  cluster.isCarried = () => true;
  cluster.tick(ELECTION_MS);
  assertEquals(cluster.stage("r3").outcome(asked), "value 1 answered=r3");
});

Deno.test("A value and the one it is compared with fit into the log together, or are refused", () => {
  const cluster = new StagedCluster({
    memberCount: 1,
    main: { mode: "strong", keys: "text" },
    settings: { value_bytes_max: 1024 },
  });
  cluster.tick(1000);
  const [half, escaped] = ["a".repeat(500), "\u0001".repeat(200)];
  const write = (expected: string, value: string): string =>
    answerOf(cluster, "r1", { op: "put", key: "k", value, expect: { value: expected } });
  assertMatch(answerOf(cluster, "r1", { op: "put", key: "k", value: half }), /^written/);
  assertMatch(write(half, escaped), /^written/);
  assertMatch(write(half, half + half), /^too_large definite/);
  assertMatch(write(escaped, ""), /^too_large definite/);
  assertMatch(
    answerOf(cluster, "r1", { op: "delete", key: "k", expect: { value: half + half + half } }),
    /^too_large definite/,
  );
});

/** Sends requests while messages are lost and replicas crash. In the end, every answer must be correct. */
function checkAnswers(seed: number): number {
  const random = new Random(seed);
  const cluster = ledCluster();
  const lossPerMille = random.pick([0, 50, 300]);
  const ids = [...cluster.stages.keys()];
  const asked: {
    readonly id: string;
    readonly number: number;
    readonly key: string;
    readonly life: number;
  }[] = [];
  const lives = new Map(ids.map((id) => [id, 0]));
  let down: string | undefined;
  cluster.isCarried = () => !random.chance(lossPerMille);
  for (let at = 0; at < 120; at++) {
    const id = random.pick(ids);
    if (id !== down) {
      const key = `k${at}`;
      const number = cluster.stage(id).request({ op: "put", key, value: "1", expect: { absent: true } });
      asked.push({ id, number, key, life: lives.get(id)! });
    }
    if (down === undefined && random.chance(60)) {
      down = random.pick(ids);
      lives.set(down, lives.get(down)! + 1);
      cluster.crash(down);
    } else if (down !== undefined && random.chance(60)) {
      cluster.start(down);
      down = undefined;
    }
    cluster.tick(50);
  }
  cluster.isCarried = () => true;
  if (down !== undefined) cluster.start(down);
  cluster.tick(2 * TIMEOUT_MS);
  let okCount = 0;
  for (const { id, number, key, life } of asked) {
    // A crashed replica loses the answers of its clients.
    if (lives.get(id) !== life) continue;
    const reply = cluster.stage(id).reply(number);
    // Messages wait for the end of a tick. With long ticks the leader would find its links slow, and hand over.
    const isThere = answerOf(cluster, "r1", { op: "get", key }, 10).startsWith("value");
    const about = `seed ${seed}: ${id} said of ${key}: ${cluster.stage(id).outcome(number)}`;
    assert(reply !== undefined, about);
    if (reply.ok) okCount++;
    // A conflict could only be with the same write.
    else assert(reply.failure.code !== "conflict", about);
    if (reply.ok || isDefinite(reply.failure)) assertEquals(isThere, reply.ok, about);
  }
  return okCount;
}

Deno.test("H15, H19: under lost messages and crashes, a write happens at most once, and a refused one never", () => {
  let okCount = 0;
  for (let seed = 1; seed <= 12; seed++) okCount += checkAnswers(seed);
  assert(okCount > 300, `only ${okCount} writes succeeded`);
});

Deno.test("H12: a get at ONE goes to the leader if the session's token had no room for the keyspace", () => {
  const cluster = ledCluster();
  const get = { op: "get", key: "first of r2", level: "ONE" } as const;
  const sessionOf = (count: number): string => {
    const names = Array.from({ length: count }, (_, at) => `${at}`.padEnd(32, "x"));
    return encodeSession({ stamp: 0, vector: {}, logs: Object.fromEntries(names.map((name) => [name, 9])) });
  };
  const leader = leaderOf(cluster)!;
  const other = ["r1", "r2", "r3"].find((id) => id !== leader)!;
  assertMatch(answerOf(cluster, other, { ...get, session: sessionOf(100) }), new RegExp(`=${other}$`));
  assertMatch(answerOf(cluster, other, { ...get, session: sessionOf(999) }), new RegExp(`=${leader}$`));
});

Deno.test("The message of a timeout names the replica that got the write, also after that replica has died", () => {
  const cluster = ledCluster();
  cluster.isCarried = ({ message }) => message.type !== "forwarded";
  const stage = cluster.stage("r2");
  const asked = stage.put("a", "1", "LINEARIZABLE");
  cluster.tick(50);
  for (const id of ["r1", "r3"]) cluster.crash(id);
  cluster.tick(2 * TIMEOUT_MS);
  assertMatch(stage.failure(asked).message, /^r1, which was handling the put, did not answer/);
});

Deno.test("Without a level, writes to a strong keyspace are counted as linearizable, and gets at the default level", () => {
  const cluster = new StagedCluster({
    memberCount: 3,
    main: { mode: "strong", keys: "text", default_level: "ONE" },
  });
  cluster.tick(1000);
  answerOf(cluster, "r1", { op: "put", key: "a", value: "1" });
  answerOf(cluster, "r1", { op: "increment", key: "n" });
  answerOf(cluster, "r1", { op: "get", key: "a" });
  const { counts } = cluster.stage("r1").metrics();
  assertEquals(counts.map(({ op, level, outcome }) => `${op} ${level} ${outcome}`), [
    "put LINEARIZABLE ok",
    "increment LINEARIZABLE ok",
    "get ONE ok",
  ]);
});

Deno.test("A refusal without a leader counts live replicas that still copy eventual keyspaces, and tells of a missing vote", () => {
  const stage = new ReplicaStage({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  stage.tick();
  for (const peer of stage.peers()) stage.meet(peer, { isRecovering: true });
  const asked = stage.put("a", "1", "LINEARIZABLE");
  stage.tick(TIMEOUT_MS + 500);
  const { code, live, message } = stage.failure(asked);
  assertEquals([code, live], ["no_leader", 3]);
  assertMatch(message, /3 are live \(r1 r2 r3\), but r1 has not joined their group, and has no vote; /);
  assertMatch(message, /has no vote; status shows the cause; .* only --accept-loss main helps/);
});

Deno.test("Every replica takes a delete, also if it does not lead", async () => {
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  for (const through of ["r1", "r2", "r3"]) {
    await cluster.put("k", "v");
    assertEquals(
      (await cluster.ask({ op: "delete", keyspace: "main", key: "k", level: "LINEARIZABLE" }, { through }))
        .outcome,
      "ok",
      through,
    );
  }
});
