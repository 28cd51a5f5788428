/** Tests of strong keyspaces under rare faults of disks and directories, on whole replicas. @module */
import { assert, assertEquals, assertMatch, assertNotEquals } from "@std/assert";
import type { GroupStatus } from "../../../src/protocol/status.ts";
import type { Once, Request } from "../../../src/protocol/request.ts";
import { writesForLost } from "../../../src/placement/lost_keys.ts";
import { dataRange } from "../../../src/placement/store_keys.ts";
import { configOf } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const ELECTION_MS = 500;
const MAIN = { mode: "strong", keys: "text" } as const;
/** The log is kept so short that a replica needs a snapshot after a short absence. */
const SHORT_LOG = { value_bytes_max: 1024, segment_bytes: 65_536 };

/** Three replicas with r1 as leader. */
function ledCluster(settings: Readonly<Record<string, number>> = {}): StagedCluster {
  const cluster = new StagedCluster({ memberCount: 3, main: MAIN, settings });
  cluster.tick(1000);
  assertEquals(groupOf(cluster, "r1").role, "leader");
  return cluster;
}

function groupOf(cluster: StagedCluster, id: string): GroupStatus {
  return cluster.stage(id).status().groups![0]!;
}

/** The answer to a client of `id` within `passMs`. */
function ask(cluster: StagedCluster, id: string, request: Request, passMs = 50): string {
  const stage = cluster.stage(id);
  const asked = stage.request(request);
  cluster.tick(passMs);
  return stage.outcome(asked);
}

function write(key: string, value?: string, once?: Once): Request {
  return { op: "put", key, value: value ?? "x", ...(once && { once }) };
}

/** Makes r3 the leader, and reads from it. */
function readAt3(cluster: StagedCluster, key: string): string {
  ask(cluster, "r1", { op: "transfer", keyspace: "main", to: "r3" }, 1000);
  assertEquals(groupOf(cluster, "r3").role, "leader");
  return ask(cluster, "r3", { op: "get", key });
}

Deno.test("A write that a full disk refused does not overwrite a newer snapshot", () => {
  const cluster = ledCluster(SHORT_LOG);
  const { disk } = cluster.stage("r3");
  disk.roomBytes = 2000;
  for (let i = 0; i < 60; i++) ask(cluster, "r1", write(`k${i % 10}`, `old${"x".repeat(500)}`));
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  for (let i = 0; i < 300; i++) ask(cluster, "r1", write(`k${i % 10}`, i < 280 ? "y".repeat(500) : "new"));
  cluster.tick(12_000);
  cluster.isCarried = () => true;
  cluster.tick(2000);
  disk.roomBytes = Infinity;
  cluster.tick(3000);
  cluster.crash("r3");
  cluster.start("r3");
  cluster.tick(1500);
  assertMatch(readAt3(cluster, "k1"), /^value new/);
});

Deno.test("H19: outcomes are deleted only after the state that no longer needs them is stored", () => {
  const cluster = ledCluster();
  ask(cluster, "r1", { op: "register", keyspace: "main", client: "c" });
  const first = { client: "c", sequence: 0, acked_below: 0 };
  assertMatch(ask(cluster, "r1", write("k", "v1", first)), /^written/);
  cluster.tick(2500);
  // Each write fits into the log, but their changes do not fit into one store.
  cluster.stage("r3").disk.roomBytes = 1000;
  for (let i = 0; i < 5; i++) ask(cluster, "r1", write(`f${i}`, "x".repeat(300)), 0);
  ask(cluster, "r1", write("k", "v2"), 0);
  ask(cluster, "r1", write("k", "v1", first), 0);
  ask(cluster, "r1", write("other", "1", { client: "c", sequence: 1, acked_below: 1 }), 2500);
  cluster.crash("r3");
  cluster.stage("r3").disk.roomBytes = Infinity;
  cluster.start("r3");
  cluster.tick(1500);
  assertMatch(readAt3(cluster, "k"), /^value v2/);
});

Deno.test("H19: a replica that the group has forgotten does not reuse the numbers of its writes", () => {
  const cluster = ledCluster();
  assertMatch(ask(cluster, "r2", write("first")), /^written/);
  for (let i = 0; i < 4100; i++) {
    ask(cluster, "r1", { op: "register", keyspace: "main", client: `c${i}` }, i % 500 === 0 ? 50 : 0);
  }
  let isLost = false;
  cluster.isCarried = ({ message }) => {
    if (isLost || message.type !== "forward" || !("key" in message.request) || message.request.key !== "b") {
      return true;
    }
    isLost = true;
    return false;
  };
  const stage = cluster.stage("r2");
  const asked = ["a", "b", "c"].map((key) => stage.request(write(key)));
  cluster.tick(ELECTION_MS);
  const later = ["d", "e", "f", "g"].filter((key) => ask(cluster, "r2", write(key)).startsWith("written"));
  assertEquals(later.length, 4);
  for (const key of later) assertMatch(ask(cluster, "r2", { op: "get", key }), /^value/, key);
  assert(asked.every((id) => stage.outcome(id) !== "waiting"));
});

Deno.test("A member whose snapshot was interrupted by a power failure recovers with another one that has the whole log", () => {
  const cluster = ledCluster(SHORT_LOG);
  const put = (index: number): void => void ask(cluster, "r1", write(`k${index % 10}`, "x".repeat(500)));
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  for (let i = 0; i < 230; i++) {
    put(i);
    // So r2 stores its state at other times than r1.
    if (i === 20) cluster.crash("r2");
    if (i === 20) cluster.start("r2");
  }
  let isBack = false;
  cluster.isCarried = ({ from, to, message }) => {
    const { applied } = groupOf(cluster, "r1");
    // The snapshot that started while r3 was away is dropped. The next one is at an entry that r2 does not
    // know as committed.
    if (message.type === "group" && message.body.kind === "snapshot") {
      isBack ||= message.body.applied.index > applied - 3;
    }
    return isBack || from !== "r3" && to !== "r3";
  };
  const { disk } = cluster.stage("r3");
  const apply = disk.apply.bind(disk);
  let isTorn = false;
  disk.apply = (writes, done) => {
    // The first write of the snapshot is on disk, the next ones are not.
    if (isTorn) disk.isHeld = true;
    isTorn ||= writes.some(({ value }) => new TextDecoder().decode(value).includes('"isTorn":true'));
    apply(writes, done);
  };
  for (let i = 0; i < 400 && !isTorn; i++) put(i);
  disk.apply = apply;
  for (const id of ["r1", "r2", "r3"]) cluster.crash(id);
  for (const id of ["r2", "r3"]) cluster.start(id);
  cluster.tick(10_000);
  assertMatch(ask(cluster, "r2", write("a"), 2500), /^written/);
});

Deno.test("A replica that lost values with a damaged table does not vote for one without its acknowledged writes", () => {
  const cluster = ledCluster();
  assertMatch(ask(cluster, "r1", write("k", "old"), 1500), /^written/);
  cluster.isCarried = ({ from, to }) => from !== "r2" && to !== "r2";
  assertMatch(ask(cluster, "r1", write("k", "new")), /^written/);
  cluster.isCarried = () => true;
  for (const id of ["r1", "r2", "r3"]) cluster.crash(id);
  const { disk } = cluster.stage("r3");
  const config = configOf({ memberCount: 3, main: MAIN });
  const writes = writesForLost([dataRange("main")], disk.reader, { config, selfId: "r3" })!;
  for (const { key, value } of writes) disk.plant(key, value);
  cluster.crash("r3");
  for (const id of ["r2", "r3"]) cluster.start(id);
  cluster.tick(5000);
  assertNotEquals(groupOf(cluster, "r2").role, "leader");
  cluster.start("r1");
  cluster.tick(5000);
  assertMatch(readAt3(cluster, "k"), /^value new/);
});

Deno.test("A request is not forwarded in a fast loop between two replicas that name each other as leader", () => {
  const cluster = ledCluster();
  assertMatch(ask(cluster, "r2", write("a")), /^written/);
  let forwardCount = 0;
  cluster.isCarried = ({ from, to, message }) => {
    if (message.type === "forward") forwardCount++;
    // r2 does not hear that r3 is the leader, and r1 names r3 each time.
    return forwardCount < 1000 && `${from}${to}` !== "r2r3" && `${from}${to}` !== "r3r2";
  };
  ask(cluster, "r1", { op: "transfer", keyspace: "main", to: "r3" }, 0);
  ask(cluster, "r2", write("b"), 0);
  assert(forwardCount > 0 && forwardCount < 10, `${forwardCount} times`);
});

Deno.test("H20: while all disks are full there is a leader, and reads work", () => {
  const cluster = ledCluster();
  assertMatch(ask(cluster, "r1", write("a"), 1500), /^written/);
  for (const id of ["r1", "r2", "r3"]) cluster.stage(id).disk.roomBytes = 1000;
  assertMatch(ask(cluster, "r1", write("big", "x".repeat(2000)), 3000), /^timeout/);
  const { term } = groupOf(cluster, "r1");
  for (let i = 0; i < 20; i++) {
    for (const id of ["r1", "r2", "r3"]) {
      assertMatch(ask(cluster, id, { op: "get", key: "a" }, 200), /^value x/);
    }
  }
  assertEquals(groupOf(cluster, "r1").term, term);
});

Deno.test("H20: a leader without a majority accepts only a limited number of writes, and says so", () => {
  const cluster = ledCluster();
  for (const id of ["r2", "r3"]) cluster.stage(id).disk.roomBytes = 1000;
  const value = "x".repeat(500_000);
  const outcomes = new Set<string>();
  for (let i = 0; i < 80; i++) outcomes.add(ask(cluster, "r1", write(`k${i}`, value), 100).split(" ")[0]!);
  assertEquals([...outcomes], ["waiting", "overloaded"]);
  const { last, commit } = groupOf(cluster, "r1");
  assert(last - commit < 60, `${last - commit} writes of half a megabyte`);
  assertMatch(ask(cluster, "r1", { op: "get", key: "a" }), /^not_found/);
});

Deno.test("A leader whose disk hangs hands over to another replica", () => {
  const cluster = ledCluster();
  assertMatch(ask(cluster, "r2", write("a"), 1500), /^written/);
  cluster.stage("r1").disk.isHeld = true;
  for (let i = 0; i < 40; i++) ask(cluster, "r2", write(`k${i}`, "x".repeat(1000)));
  assert(groupOf(cluster, "r2").leader !== "r1");
  assertMatch(ask(cluster, "r2", write("b"), 500), /^written/);
});

Deno.test("A leader stays while the disks of its followers are slow", () => {
  const cluster = ledCluster();
  const { term } = groupOf(cluster, "r1");
  for (const id of ["r2", "r3"]) cluster.stage(id).disk.isHeld = true;
  const asked = cluster.stage("r1").request(write("a"));
  cluster.tick(3 * ELECTION_MS);
  for (const id of ["r2", "r3"]) {
    cluster.stage(id).disk.isHeld = false;
    cluster.stage(id).disk.sync();
  }
  cluster.tick(100);
  assertMatch(cluster.stage("r1").outcome(asked), /^written/);
  assertEquals(groupOf(cluster, "r1").term, term);
});

Deno.test("H17: a learner that always lags by one entry becomes a voter", () => {
  const cluster = ledCluster();
  for (let i = 0; i < 20; i++) ask(cluster, "r1", write(`k${i}`), 10);
  cluster.crash("r3");
  cluster.start("r3", { epoch: "e9" });
  const { disk } = cluster.stage("r3");
  for (let i = 0; i < 500 && !groupOf(cluster, "r3").voter; i++) {
    disk.isHeld = true;
    ask(cluster, "r1", write(`k${i % 20}`), 10);
    disk.sync();
  }
  assert(groupOf(cluster, "r3").voter);
});

Deno.test("H17: a snapshot that takes long to store is not started again", () => {
  const cluster = ledCluster();
  for (let i = 0; i < 20; i++) ask(cluster, "r1", write(`k${i}`), 10);
  cluster.tick(1500);
  cluster.crash("r3");
  cluster.start("r3", { epoch: "e9" });
  const { disk } = cluster.stage("r3");
  const ids = new Set<number>();
  cluster.isCarried = ({ message }) => {
    if (message.type !== "group" || message.body.kind !== "snapshot") return true;
    disk.isHeld ||= ids.size === 0;
    ids.add(message.body.id);
    return true;
  };
  for (let i = 0; i < 300; i++) ask(cluster, "r1", write(`k${i % 20}`));
  disk.isHeld = false;
  disk.sync();
  cluster.tick(3000);
  assertEquals(ids.size, 1);
  assert(groupOf(cluster, "r3").voter);
});

Deno.test("A get at ONE that waits for later entries gets no value from a state that a snapshot is replacing", () => {
  const cluster = ledCluster(SHORT_LOG);
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  for (let i = 0; i < 300; i++) ask(cluster, "r1", write(`k${i % 10}`, "x".repeat(500)));
  const last = cluster.stage("r1").request({ op: "put", key: "last", value: "x", session: "" });
  cluster.tick(50);
  const reply = cluster.stage("r1").reply(last);
  assert(reply?.ok && reply.value.kind === "written");
  const { session } = reply.value.receipt;
  const waiting = cluster.stage("r3").request({ op: "get", key: "k0", level: "ONE", session: session! });
  // Only the first part of the snapshot arrives.
  let isTorn = false;
  cluster.isCarried = ({ message }) => {
    if (message.type !== "group" || message.body.kind !== "snapshot") return true;
    isTorn ||= message.body.part > 0;
    return message.body.part === 0;
  };
  cluster.tick(6000);
  assert(isTorn);
  assertMatch(cluster.stage("r3").outcome(waiting), /^timeout/);
});

Deno.test("H17: a member that starts again while it stores a part of a snapshot gets another snapshot", () => {
  const cluster = ledCluster(SHORT_LOG);
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  for (let i = 0; i < 300; i++) ask(cluster, "r1", write(`k${i % 10}`, "x".repeat(500)));
  const { disk } = cluster.stage("r3");
  cluster.isCarried = ({ message }) => {
    disk.isHeld ||= message.type === "group" && message.body.kind === "snapshot";
    return true;
  };
  cluster.tick(5000);
  assert(disk.isHeld);
  for (const id of ["r1", "r2"]) cluster.crash(id);
  cluster.stage("r1").restart({ acceptLoss: ["main"] });
  cluster.start("r1");
  cluster.tick(3000);
  cluster.isCarried = () => true;
  disk.isHeld = false;
  disk.sync();
  cluster.tick(10_000);
  assert(groupOf(cluster, "r3").voter);
  assertMatch(readAt3(cluster, "k1"), /^value x/);
});

Deno.test("H17: a leader that dies while it sends a snapshot is replaced with the vote of the receiver, which gets another one", () => {
  for (const lastPart of [0, 1, 3]) {
    const cluster = ledCluster(SHORT_LOG);
    cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
    for (let i = 0; i < 300; i++) ask(cluster, "r1", write(`k${i % 10}`, `${i}`.padEnd(500, "x")));
    let isSent = false;
    cluster.isCarried = ({ from, message }) => {
      if (message.type !== "group" || message.body.kind !== "snapshot" || from !== "r1") return true;
      isSent ||= message.body.part > lastPart;
      return !isSent;
    };
    while (!isSent) cluster.tick(50);
    cluster.crash("r1");
    cluster.tick(4000);
    assertEquals(groupOf(cluster, "r2").role, "leader");
    assertMatch(ask(cluster, "r3", write("new"), 2000), /^written/);
    for (let i = 0; i < 10; i++) {
      assertMatch(
        ask(cluster, "r3", { op: "get", key: `k${i}`, level: "ONE" }),
        new RegExp(`^value ${290 + i}x.*=r3$`),
      );
    }
  }
});

Deno.test("H18: a member confirms the leader while it receives a snapshot", () => {
  const cluster = ledCluster(SHORT_LOG);
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  for (let i = 0; i < 300; i++) ask(cluster, "r1", write(`k${i % 10}`, "x".repeat(500)));
  let partCount = 0;
  cluster.isCarried = ({ message }) => {
    if (message.type !== "group" || message.body.kind !== "snapshot") return true;
    partCount++;
    return message.body.part === 0;
  };
  while (partCount < 2) cluster.tick(50);
  cluster.crash("r2");
  for (let i = 0; i < 20; i++) {
    assertMatch(ask(cluster, "r1", { op: "get", key: "k1" }, 200), /^value x/);
  }
  assertEquals(groupOf(cluster, "r1").role, "leader");
});

Deno.test("H17: a replica that was started once with a wrong directory becomes a member again with its own", () => {
  const cluster = ledCluster();
  assertMatch(ask(cluster, "r1", write("a"), 1500), /^written/);
  const own = cluster.stage("r3");
  cluster.crash("r3");
  cluster.start("r3", { epoch: "e9" });
  cluster.tick(2000);
  cluster.crash("r3");
  own.nowMs = cluster.stage("r3").nowMs;
  cluster.stages.set("r3", own);
  cluster.start("r3");
  cluster.tick(5000);
  cluster.crash("r2");
  cluster.tick(1000);
  assertMatch(ask(cluster, "r1", write("b"), 2000), /^written/);
});

Deno.test("A first replica that loses power after it asked for votes creates the group again", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: MAIN });
  let isOver = false;
  cluster.isCarried = ({ from, message }) => {
    if (message.type !== "group") return true;
    isOver ||= message.body.kind === "vote";
    return !isOver || from !== "r1";
  };
  for (let i = 0; i < 100 && !isOver; i++) {
    // Writes of r1 from here on are not on disk when the power fails.
    cluster.stage("r1").disk.isHeld ||= groupOf(cluster, "r1").role !== "outside";
    cluster.tick(10);
  }
  assert(isOver);
  cluster.crash("r1");
  cluster.isCarried = () => true;
  cluster.start("r1");
  cluster.tick(5000);
  assertMatch(ask(cluster, "r1", write("a"), 2000), /^written/);
});

Deno.test("H17: --accept-loss on a replica that has lost its data is refused, and does not replace the data of the others", () => {
  const cluster = ledCluster(SHORT_LOG);
  for (let i = 0; i < 300; i++) ask(cluster, "r1", write(`k${i % 10}`, "x".repeat(500)));
  for (const id of ["r1", "r2", "r3"]) cluster.crash(id);
  for (const id of ["r2", "r3"]) cluster.start(id, { epoch: `f${id.slice(1)}` });
  cluster.crash("r2");
  cluster.stage("r2").restart({ acceptLoss: ["main"] });
  cluster.start("r2");
  cluster.tick(1000);
  assert(cluster.stage("r2").said.some((line) => /^error: .*--accept-loss/.test(line)));
  // r2 becomes a member before it gets the state.
  cluster.isCarried = ({ to, message }) =>
    to !== "r2" || message.type !== "group" || message.body.kind !== "snapshot";
  cluster.stage("r1").restart({ acceptLoss: ["main"] });
  cluster.start("r1");
  cluster.tick(1000);
  cluster.isCarried = () => true;
  cluster.tick(5000);
  assertMatch(ask(cluster, "r3", { op: "get", key: "k1" }), /^value x/);
});

Deno.test("H17: --accept-loss on a replica with an incomplete state is refused, and the log says so", () => {
  const cluster = ledCluster(SHORT_LOG);
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  for (let i = 0; i < 300; i++) ask(cluster, "r1", write(`k${i % 10}`, "x".repeat(500)));
  // Only the first part of the snapshot arrives.
  cluster.isCarried = ({ message }) =>
    message.type !== "group" || message.body.kind !== "snapshot" || message.body.part === 0;
  cluster.tick(3000);
  cluster.crash("r3");
  cluster.stage("r3").restart({ acceptLoss: ["main"] });
  cluster.start("r3");
  cluster.tick(1000);
  assert(cluster.stage("r3").said.some((line) => /^error: .*--accept-loss/.test(line)));
  cluster.isCarried = () => true;
  cluster.tick(5000);
  assertEquals(groupOf(cluster, "r3").role, "follower");
  assertMatch(readAt3(cluster, "k1"), /^value x/);
});

Deno.test("H17: a member remembers its vote although a full disk refused the beginning of a snapshot before it", () => {
  const cluster = ledCluster(SHORT_LOG);
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  for (let i = 0; i < 300; i++) ask(cluster, "r1", write(`k${i % 10}`, "x".repeat(500)));
  const { disk } = cluster.stage("r3");
  // There is room for a vote, but not for the record of an incomplete state.
  disk.roomBytes = 120;
  let hasSnapshot = false;
  cluster.isCarried = ({ message }) => {
    hasSnapshot ||= message.type === "group" && message.body.kind === "snapshot";
    return true;
  };
  while (!hasSnapshot) cluster.tick(50);
  cluster.crash("r1");
  let term = 0;
  cluster.isCarried = ({ from, message }) => {
    if (term > 0) return false;
    const vote = from === "r3" && message.type === "group" && message.body.kind === "vote" && message.body;
    if (vote && vote.granted && !vote.pre) term = vote.term;
    return true;
  };
  while (term === 0) cluster.tick(10);
  disk.roomBytes = Infinity;
  cluster.tick(300);
  cluster.crash("r3");
  cluster.start("r3");
  assertEquals(groupOf(cluster, "r3").term, term);
});

Deno.test("H15: a former leader that starts again in a recovered group accepts no write for the old group", () => {
  const cluster = ledCluster();
  cluster.crash("r1");
  cluster.tick(2000);
  const old = ["r2", "r3"].find((id) => groupOf(cluster, id).role === "leader")!;
  assertMatch(ask(cluster, old, write("a", "old")), /^written/);
  const { disk } = cluster.stage(old);
  disk.isHeld = true;
  cluster.stage("r1").restart({ acceptLoss: ["main"] });
  cluster.start("r1");
  cluster.tick(1000);
  const asked = cluster.stage(old).put("b", "new", "LINEARIZABLE");
  cluster.tick(100);
  disk.isHeld = false;
  disk.sync();
  cluster.tick(1500);
  assertMatch(cluster.stage(old).outcome(asked), /^written/);
  assertMatch(ask(cluster, "r1", { op: "get", key: "b" }), /^value new/);
});
