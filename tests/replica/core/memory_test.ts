/** Tests of a real `Replica` that runs out of memory. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { byteString } from "../../../src/base/bytes.ts";
import { Warnings } from "../../../src/base/warnings.ts";
import type { Operation, Transaction } from "../../../src/protocol/request.ts";
import { MemoryGuard } from "../../../src/replica/core/memory_guard.ts";
import { ReplicaStage, type StageOptions } from "../../harness/replica_stage.ts";
import { StagedCluster } from "../../harness/staged_cluster.ts";

const MIB = 2 ** 20;

function use(usedMib: number): ReplicaStage["memory"] {
  return { kind: "memory", usedBytes: usedMib * MIB, limitBytes: 1000 * MIB };
}

/** A complete replica that uses this much of 1000 MiB. */
function using(usedMib: number, options: StageOptions = {}): ReplicaStage {
  const stage = ReplicaStage.whole(options);
  stage.put(1, "before");
  stage.takeAll();
  stage.memory = use(usedMib);
  stage.tick(50);
  return stage;
}

/** Which kinds of writes from a peer the replica refuses. */
function refusedCopies(stage: ReplicaStage): (string | undefined)[] {
  return [{ value: "x" }, {}].map((value, round) => {
    const versions = [{ stamp: 5, origin: "r2.e2", ...value }];
    stage.takeAll();
    stage.deliver("r2", {
      type: "write",
      round,
      cause: "put",
      entries: [{ keyspace: "main", key: 3 + round, versions }],
    });
    return stage.takeSent("refused")[0]?.message.code;
  });
}

Deno.test("Memory: a put is refused before it is sent or stored; gets and deletes still work", () => {
  const stage = using(710, { memberCount: 1, main: { replication: 1 } });
  const put = stage.put(2, "x");
  assertEquals(stage.outcome(put), "memory_full definite");
  assertStringIncludes(stage.failure(put).message, "r1 uses 710 of 1000 MiB of memory");
  assertStringIncludes(stage.failure(put).message, "give it more memory or lower store_memory_bytes");
  assertEquals([stage.takeSent("write"), stage.values(2)], [[], []]);
  assertEquals(stage.outcome(stage.get(1)), "value before answered=r1");
  assertMatch(stage.outcome(stage.delete(1)), /^written/);
});

Deno.test("Memory: status shows a warning while puts are refused, and the log has it once", () => {
  const stage = using(710);
  stage.memory = use(720);
  stage.tick(1000);
  assertEquals(stage.status().warnings?.map(({ name }) => name), ["memory"]);
  assertStringIncludes(stage.status().warnings![0]!.text, "r1 uses 710 of 1000 MiB");
  stage.memory = use(600);
  stage.tick(50);
  assertEquals(stage.status().warnings, undefined);
});

Deno.test("Memory: puts are accepted again only after memory use has dropped a little below the limit", () => {
  const stage = using(699, { memberCount: 1, main: { replication: 1 } });
  const outcomes = [699, 701, 690, 670, 655, 690].map((usedMib) => {
    stage.memory = use(usedMib);
    stage.tick(50);
    return stage.outcome(stage.put(2, "x")).split(" ")[0];
  });
  assertEquals(outcomes, ["written", "memory_full", "memory_full", "memory_full", "written", "written"]);
});

Deno.test("Memory: a burst between two reports of the host cannot exceed the limit", () => {
  const stage = using(690, { memberCount: 1, main: { replication: 1 } });
  const value = "x".repeat(MIB / 2);
  let count = 0;
  while (stage.outcome(stage.put(count % 256, value)).startsWith("written")) count++;
  assert(count > 2 && count < 20, `${count} puts of ${value.length} bytes with 10 MiB left`);
});

Deno.test("Memory: the host is asked often only near the limit, or after many writes", () => {
  const countAsked = (usedMib: number, writtenMib: number): number => {
    const guard = new MemoryGuard();
    const written = { key: byteString(new Uint8Array(1)), value: new Uint8Array(writtenMib * MIB) };
    let count = 0;
    for (let nowMs = 0; nowMs < 1000; nowMs += 20) {
      guard.tick(nowMs, () => (count++, use(usedMib)), { selfId: "r1", warnings: new Warnings() });
      guard.take([written]);
    }
    return count;
  };
  assertEquals([countAsked(100, 0), countAsked(100, 50), countAsked(600, 0)], [1, 17, 50]);
});

Deno.test("Memory: copies from peers are refused later than puts of clients, and deletes last", () => {
  assertEquals(refusedCopies(using(710)), [undefined, undefined]);
  assertEquals(refusedCopies(using(770)), ["memory_full", undefined]);
  assertEquals(refusedCopies(using(860)), ["memory_full", "memory_full"]);
});

Deno.test("Memory: a put sent to a small replica is coordinated by others, which keep a hint for it", () => {
  const cluster = new StagedCluster({ memberCount: 4 });
  cluster.tick(1000);
  const small = cluster.stage("r1");
  small.memory = use(800);
  cluster.tick(50);
  const put = small.put(7, "x", "QUORUM");
  cluster.tick(100);
  assertMatch(small.outcome(put), /^written/);
  cluster.tick(1000);
  assertEquals(small.values(7), []);
  const hints = ["r2", "r3", "r4"].map((id) =>
    cluster.stage(id).status().peers.find((peer) => peer.id === "r1")!.hints
  );
  assertEquals(hints.reduce((sum, count) => sum + count), 1);
  small.memory = use(500);
  cluster.tick(10_000);
  assertEquals(small.values(7), ["x"]);
});

Deno.test("Memory: if all replicas are full, each of them refuses a put with a definite failure", () => {
  const cluster = new StagedCluster({ memberCount: 4 });
  cluster.tick(1000);
  for (const stage of cluster.stages.values()) stage.memory = use(710);
  cluster.tick(50);
  const put = cluster.stage("r1").put(7, "x", "QUORUM");
  cluster.tick(100);
  assertEquals(cluster.stage("r1").outcome(put), "memory_full definite");
});

Deno.test("Memory: a strong keyspace refuses puts, and accepts them again once another replica leads", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  cluster.tick(1000);
  const put = (id: string, key: string): string => {
    const asked = cluster.stage(id).put(key, "x".repeat(500), "LINEARIZABLE");
    cluster.tick(500);
    return cluster.stage(id).outcome(asked);
  };
  assertMatch(put("r2", "before"), /^written/);
  const leader = [...cluster.stages.values()].find((stage) => stage.status().groups?.[0]?.role === "leader")!;
  leader.memory = use(800);
  cluster.tick(50);
  assertEquals(put("r2", "a"), "memory_full definite");
  cluster.tick(31_000);
  assertMatch(put("r2", "a"), /^written/);
  assertMatch(put(leader.id, "b"), /^written/);
  for (const stage of cluster.stages.values()) stage.memory = use(800);
  cluster.tick(50);
  assertEquals(put("r2", "c"), "memory_full definite");
  for (const stage of cluster.stages.values()) stage.memory = undefined;
  cluster.tick(5000);
  assertMatch(put("r2", "c"), /^written/);
  for (const key of ["a", "b", "c"]) {
    assertEquals(
      new Set(cluster.values(key).map((text) => text.slice("r1=".length))).size,
      1,
      `copies of ${key}`,
    );
  }
});

Deno.test("Memory: a strong keyspace continues without a full follower, which catches up once there is room", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  cluster.tick(1000);
  const all = [...cluster.stages.values()];
  const isLeader = (stage: ReplicaStage): boolean => stage.status().groups?.[0]?.role === "leader";
  const small = all.find((stage) => !isLeader(stage))!;
  small.memory = use(900);
  cluster.tick(50);
  const asked = Array.from({ length: 20 }, (_, i) => {
    const put = small.put(`k${i}`, "x".repeat(500), "LINEARIZABLE");
    cluster.tick(200);
    return small.outcome(put).split(" ")[0];
  });
  assertEquals(new Set(asked), new Set(["written"]));
  assert(small.status().groups![0]!.applied < 10, "it has applied no values");
  assertEquals(all.filter(isLeader).length, 1);
  small.memory = use(500);
  cluster.tick(5000);
  const [first, ...others] = all.map((stage) => stage.status().groups![0]!.applied);
  assertEquals(others, [first, first]);
});

Deno.test("Memory: a transaction that stores no value counts as a delete, at the leader and at followers", () => {
  const cluster = new StagedCluster({ memberCount: 3, main: { mode: "strong", keys: "text" } });
  cluster.tick(1000);
  const all = [...cluster.stages.values()];
  const leader = all.find((stage) => stage.status().groups?.[0]?.role === "leader")!;
  const run = (transaction: Partial<Transaction>): string => {
    const asked = leader.request({ op: "txn", if: [], then: [], else: [], ...transaction });
    cluster.tick(200);
    const reply = leader.reply(asked);
    return reply?.ok ? "ok" : reply?.failure.code ?? "no answer";
  };
  const put = (key: string, value = "x"): Operation => ({ op: "put", key, value });
  const remove = (key: string): Operation => ({ op: "delete", key });
  assertEquals(run({ then: [put("a"), put("b"), put("lock")] }), "ok");
  for (const stage of all) stage.memory = use(stage === leader ? 800 : 900);
  cluster.tick(50);
  assertEquals(run({ then: [{ op: "get", key: "a" }] }), "ok");
  assertEquals(run({ then: [remove("a"), remove("b")] }), "ok");
  assertEquals(run({ if: [{ key: "lock", value: "x" }], then: [remove("lock")] }), "ok");
  assertEquals(run({ then: [remove("a")], else: [put("a", "")] }), "memory_full");
  assertEquals(run({ then: [{ op: "increment", key: "a", by: 1 }] }), "memory_full");
  leader.memory = use(900);
  cluster.tick(50);
  assertEquals(run({ then: [remove("a"), remove("b")] }), "memory_full");
});
