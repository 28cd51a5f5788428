/** Tests of quiet groups, whose heartbeats are replaced by beats: `src/replica/strong/beats.ts` and `groups.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { decodeSlots, encodeSlots } from "../../../src/messages/beat.ts";
import type { GroupMessage } from "../../../src/messages/group.ts";
import type { Message } from "../../../src/messages/envelope.ts";
import type { GroupStatus, Status } from "../../../src/protocol/status.ts";
import { Group } from "../../../src/replica/strong/group.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const IDS = ["r1", "r2", "r3"];

interface Quiet extends AsyncDisposable {
  readonly cluster: SimCluster;
  /** The Raft messages that the replicas send within this time. */
  sentWithin(ms: number): Promise<Message[]>;
  status(id: string): Promise<Status>;
  groups(id: string): Promise<readonly GroupStatus[]>;
}

/** Three replicas with the strong keyspaces k0, k1 and so on, all quiet and led by r1. */
async function quietCluster(count = 5): Promise<Quiet> {
  let sent: Message[] = [];
  const cluster = await SimCluster.start({
    replicas: 3,
    keyspace: Object.fromEntries(
      Array.from({ length: count }, (_, i) => [`k${i}`, { mode: "strong", replication: 3 }]),
    ),
    settings: { segment_bytes: 65_536, value_bytes_max: 1000 },
    meter: { onSent: (message) => void sent.push(message), onCommitted: () => {} },
  });
  const status = async (through: string): Promise<Status> => {
    const result = await cluster.request({ op: "status" }, { through });
    assert(result.ok && result.value.kind === "status");
    return result.value.status;
  };
  await cluster.advance(2000);
  return {
    cluster,
    status,
    groups: async (id) => (await status(id)).groups!,
    async sentWithin(ms): Promise<Message[]> {
      sent = [];
      await cluster.advance(ms);
      return sent.filter(({ type }) => type === "group" || type.startsWith("beat"));
    },
    [Symbol.asyncDispose]: () => cluster.stop(),
  };
}

async function assertQuiet({ sentWithin }: Quiet, countMax = 40): Promise<void> {
  const sent = await sentWithin(2000);
  assertEquals(new Set(sent.map(({ type }) => type)), new Set(["beat", "beat_ack"]));
  assert(sent.length <= countMax, `${sent.length} messages in two seconds`);
}

/** One quiet group, in which the test delivers the messages. */
function stagedGroup(): StagedCluster {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", replication: 3 } });
  cluster.tick(4000);
  assert(cluster.stage("r2").counter("received_group_beat") > 0);
  return cluster;
}

/** The ordinary Raft messages that a replica is sent within this time. */
function receivedWithin(cluster: StagedCluster, id: string, ms: number): GroupMessage[] {
  const { isCarried } = cluster;
  const received: GroupMessage[] = [];
  cluster.isCarried = (carried) => {
    if (carried.to === id && carried.message.type === "group") received.push(carried.message);
    return isCarried(carried);
  };
  cluster.tick(ms);
  cluster.isCarried = isCarried;
  return received;
}

Deno.test("A set of slots survives its encoding", () => {
  for (const slots of [[], [0], [3, 4], [2, 5, 999]]) assertEquals(decodeSlots(encodeSlots(slots)), slots);
});

Deno.test("Thirty quiet groups share one beat for each follower, keep their terms, and show fresh answers", async () => {
  await using quiet = await quietCluster(30);
  await assertQuiet(quiet);
  for (const { role, term, members } of await quiet.groups("r1")) {
    assertEquals([role, term], ["leader", 1]);
    assert(members.slice(1).every(({ heard_ms_ago }) => heard_ms_ago! < 300), JSON.stringify(members));
  }
});

Deno.test("A quiet group serves reads and writes at once, and the others stay quiet", async () => {
  await using quiet = await quietCluster();
  const { cluster } = quiet;
  const beginMs = cluster.nowMs;
  assertEquals(await cluster.get(1, { keyspace: "k3", through: "r1" }), undefined);
  await cluster.put(1, "a", { keyspace: "k4", through: "r1" });
  assert(cluster.nowMs - beginMs < 25, `${cluster.nowMs - beginMs} ms`);
  const sent = await quiet.sentWithin(1500);
  assertEquals(
    new Set(sent.flatMap((each) => each.type === "group" ? [each.keyspace] : [])),
    new Set(["k3", "k4"]),
  );
  await assertQuiet(quiet);
  assertEquals(await cluster.get(1, { keyspace: "k4", through: "r3", level: "ONE" }), "a");
});

Deno.test("A watch sees a value of a quiet group expire on time", async () => {
  await using quiet = await quietCluster();
  const { cluster } = quiet;
  assert((await cluster.request({ op: "put", keyspace: "k2", key: 1, value: "a", ttl_ms: 3000 })).ok);
  const beginMs = cluster.nowMs;
  for await (const { changes } of cluster.watch({ keyspace: "k2", through: "r1" })) {
    if (changes.some(({ value }) => value === undefined)) break;
  }
  assert(Math.abs(cluster.nowMs - beginMs - 3000) <= 50, `removed after ${cluster.nowMs - beginMs} ms`);
});

Deno.test("Among more groups than one sweep ticks, values expire on time, and a put leaves the others asleep", () => {
  const strong = { mode: "strong", replication: 1 };
  const others = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`k${i}`, strong]));
  const cluster = new StagedCluster({ memberCount: 1, main: strong, others });
  const stage = cluster.stage("r1");
  cluster.tick(1500);
  const keyspaces = ["k0", "k1", "k2", "k3"];
  for (const keyspace of keyspaces) stage.request({ op: "put", keyspace, key: 1, value: "a", ttl_ms: 1500 });
  cluster.tick(1450);
  assertEquals(stage.counter("values_expired"), 0);
  cluster.tick(150);
  assertEquals(stage.counter("values_expired"), keyspaces.length);
  const { tick } = Group.prototype;
  let tickCount = 0;
  Group.prototype.tick = function (): void {
    tickCount++;
    tick.call(this);
  };
  try {
    for (let i = 0; i < 50; i++) {
      stage.put(i, "a", "LINEARIZABLE");
      cluster.tick(10);
    }
  } finally {
    Group.prototype.tick = tick;
  }
  assert(tickCount < 500, `${tickCount} ticks of groups`);
});

for (const kind of ["pause", "one_way", "kill"] as const) {
  Deno.test(`Quiet groups replace their leader within 1.2 s after the fault ${kind}, and become quiet again`, async () => {
    await using quiet = await quietCluster();
    quiet.cluster.fault({
      kind,
      replicas: ["r1"],
      peers: kind === "one_way" ? ["r2", "r3"] : [],
      forMs: 1e6,
    });
    await quiet.cluster.advance(1200);
    for (const { leader } of await quiet.groups("r2")) assert(leader === "r2" || leader === "r3", leader);
    if (kind === "one_way") return;
    // The dead replica gets no heartbeats.
    await quiet.cluster.advance(5500);
    await assertQuiet(quiet);
  });
}

Deno.test("A quiet leader that hears nobody steps down after two timeouts, and its beats end", async () => {
  await using quiet = await quietCluster();
  quiet.cluster.fault({ kind: "one_way", replicas: ["r2", "r3"], peers: ["r1"], forMs: 1e6 });
  await quiet.cluster.advance(1170);
  assert((await quiet.groups("r1")).every(({ role }) => role !== "leader"));
  await quiet.cluster.advance(1200);
  for (const { leader } of await quiet.groups("r2")) assert(leader === "r2" || leader === "r3", leader);
});

Deno.test("Quiet groups have leaders again after their leader has restarted at once", async () => {
  await using quiet = await quietCluster();
  quiet.cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 1 });
  await quiet.cluster.advance(1200);
  const groups = (await Promise.all(IDS.map(quiet.groups))).flat();
  assertEquals(groups.filter(({ role, term }) => role === "leader" && term > 1).length, 5);
});

Deno.test("A quiet leader whose disk is full hands over", async () => {
  await using quiet = await quietCluster();
  quiet.cluster.fault({ kind: "full_disk", replicas: ["r1"], growthBytes: 20_000, bytes: 1e12, forMs: 1e6 });
  await quiet.cluster.until(async () => (await quiet.status("r1")).disk_full);
  await quiet.cluster.advance(400);
  assert((await quiet.groups("r1")).every(({ role }) => role !== "leader"));
});

Deno.test("A beat does not keep up a group whose leader has stepped down", () => {
  const cluster = stagedGroup();
  // The failure detector still hears everybody.
  cluster.isCarried = ({ to, message }) => to !== "r1" || message.type.startsWith("heartbeat");
  cluster.tick(2200);
  assert(["r2", "r3"].includes(cluster.stage("r2").status().groups![0]!.leader!));
});

Deno.test("A beat confirms no read", () => {
  const cluster = stagedGroup();
  cluster.isCarried = ({ message }) => message.type !== "group";
  const leader = cluster.stage("r1");
  const get = leader.get(1, "LINEARIZABLE");
  cluster.carry();
  leader.deliver("r2", { type: "beat_ack", slots: "1", refused: "" });
  cluster.tick(300);
  assertEquals(leader.outcome(get), "waiting");
});

Deno.test("A follower that has timed out refuses the beat, and gets an ordinary heartbeat", () => {
  const cluster = stagedGroup();
  const follower = cluster.stage("r3");
  follower.tick(1000);
  follower.takeAll();
  assertEquals(follower.status().groups![0]!.leader, undefined);
  cluster.tick(300);
  assertEquals(follower.status().groups![0]!.leader, "r1");
});

Deno.test("A member that knows no slots keeps its heartbeats, as a follower and as a leader", () => {
  for (const [older, beatCounts] of [["r3", [true, false]], ["r1", [false, false]]] as const) {
    const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", replication: 3 } });
    cluster.isCarried = ({ from, to, message }) => {
      if (![from, to].includes(older) || message.type !== "group" || message.slot === undefined) return true;
      const { slot: _, ...plain } = message;
      cluster.stage(to).deliver(from, plain);
      return false;
    };
    cluster.tick(4000);
    assertEquals(["r2", "r3"].map((id) => cluster.stage(id).counter("received_group_beat") > 0), [
      ...beatCounts,
    ]);
    assert(receivedWithin(cluster, "r3", 2000).length >= 8);
    assertEquals(receivedWithin(cluster, "r2", 2000).length > 0, older === "r1");
    assertEquals(cluster.stage("r3").status().groups![0]!.term, 1);
  }
});

Deno.test("A follower whose hash differs does not become quiet", () => {
  const cluster = new StagedCluster({ memberCount: 2, main: { mode: "strong", replication: 2 } });
  cluster.isCarried = ({ from, to, message }) => {
    if (message.type !== "group" || message.copy === undefined) return true;
    cluster.stage(to).deliver(from, { ...message, copy: { ...message.copy, hash: 1 } });
    return false;
  };
  cluster.tick(9000);
  assertEquals(cluster.stage("r2").counter("received_group_beat"), 0);
  assertEquals(cluster.stage("r1").status().warnings?.map(({ name }) => name), ["copies_differ:main"]);
});

Deno.test("A leader sends a dead follower nothing, and brings it up to date when it returns", () => {
  const cluster = stagedGroup();
  const leader = cluster.stage("r1");
  cluster.isCarried = ({ from, to }) => from !== "r3" && to !== "r3";
  leader.silence("r3");
  cluster.tick(5500);
  const put = leader.put(1, "a", "LINEARIZABLE");
  assertEquals(receivedWithin(cluster, "r3", 2000), []);
  assert(leader.reply(put)?.ok);
  cluster.isCarried = () => true;
  cluster.tick(500);
  assertEquals(cluster.stage("r3").status().groups![0]!.applied, leader.status().groups![0]!.applied);
});
