/** Tests of `src/replica/watch/watches.ts` with one real replica. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { FIRST_CURSOR } from "../../../src/protocol/cursor.ts";
import { WATCH_CHANGES_MAX, WATCHES_MAX } from "../../../src/protocol/limits.ts";
import type { Changes } from "../../../src/protocol/reply.ts";
import type { WatchRequest } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { ReplicaStage, STAGE_WALL_MS } from "../../harness/replica_stage.ts";

const TEXT = { main: { keys: "text" }, memberCount: 1 };

function watch(stage: ReplicaStage, request: Omit<WatchRequest, "op"> = {}): number {
  return stage.request({ op: "watch", ...request });
}

function changesOf(stage: ReplicaStage, id: number): Changes {
  const reply = stage.reply(id);
  assert(reply?.ok && reply.value.kind === "changes", JSON.stringify(reply));
  return reply.value.changes;
}

function pairsOf({ changes }: Changes): unknown[] {
  return changes.map(({ key, value }) => [key, value]);
}

Deno.test("A watch waits for the first change after its cursor, and then gets all changes of the turn", () => {
  const stage = ReplicaStage.whole(TEXT);
  const { next: after, changes } = changesOf(stage, watch(stage));
  assertEquals(changes, []);
  const ids = [
    watch(stage, { after, prefix: "a" }),
    watch(stage, { after, key: "b" }),
    watch(stage, { after, prefix: "c", wait_ms: 500 }),
  ];
  stage.put("a1", "x");
  stage.put("b", "y");
  stage.delete("b");
  const [first, second] = ids.map((id) => stage.reply(id) && changesOf(stage, id));
  assertEquals(pairsOf(first!), [["a1", "x"]]);
  assertEquals(pairsOf(second!), [["b", "y"]]);
  assertEquals(pairsOf(changesOf(stage, watch(stage, { after: second!.next }))), [["b", undefined]]);
  assertEquals(stage.reply(ids[2]!), undefined);
  stage.tick(500);
  const { next, changes: none } = changesOf(stage, ids[2]!);
  assertEquals(none, []);
  assert(next !== after, "a watch without changes hears of progress");
});

Deno.test("A watch of an eventual keyspace reports only the latest state of a key, and only real changes", () => {
  const stage = ReplicaStage.whole({ ...TEXT, memberCount: 2 });
  const { next: after } = changesOf(stage, watch(stage));
  stage.put("a", "1");
  stage.put("a", "2");
  const version = { stamp: (STAGE_WALL_MS - 1000) * 2048, origin: "r2.e2", value: "old" };
  stage.deliver("r2", {
    type: "write",
    round: 1,
    cause: "hint",
    entries: [{ keyspace: "main", key: "a", versions: [version] }],
  });
  const seen = changesOf(stage, watch(stage, { after }));
  assertEquals(pairsOf(seen), [["a", "2"]]);
  stage.deliver("r2", {
    type: "write",
    round: 2,
    cause: "repair",
    entries: [{ keyspace: "main", key: "a", versions: stage.held("a") }],
  });
  assertEquals(changesOf(stage, watch(stage, { after: seen.next, wait_ms: 0 })).changes, []);
});

Deno.test("A watch reports no value that has expired, even before it is removed from the disk", () => {
  const stage = ReplicaStage.whole(TEXT);
  const { next: after } = changesOf(stage, watch(stage));
  stage.request({ op: "put", key: "a", value: "x", ttl_ms: 1000 });
  stage.nowMs += 999;
  assertEquals(pairsOf(changesOf(stage, watch(stage, { after }))), [["a", "x"]]);
  stage.nowMs += 1;
  assertEquals(stage.failure(stage.get("a")).message, 'key "a" has expired');
  assertEquals(pairsOf(changesOf(stage, watch(stage, { after }))), [["a", undefined]]);
});

Deno.test("Cursors of another process or from before the first watch are compacted, and wrong ones malformed", () => {
  const stage = ReplicaStage.whole(TEXT);
  const { next: after } = changesOf(stage, watch(stage));
  assertEquals(stage.failure(watch(stage, { after: FIRST_CURSOR })).code, "compacted");
  stage.restart();
  stage.tick();
  assertEquals(stage.failure(watch(stage, { after })).code, "compacted");
  assertEquals(stage.failure(stage.request({ op: "scan", watch: after, level: "ONE" })).code, "compacted");
  const { next } = changesOf(stage, watch(stage));
  assertEquals(stage.outcome(stage.request({ op: "scan", watch: next, level: "ONE" })), "page");
  assertEquals(stage.failure(watch(stage, { after: "7" })).code, "malformed_request");
  assertStringIncludes(stage.failure(watch(stage, { key: "a", prefix: "b" })).message, "not both");
  assertEquals(stage.failure(watch(stage, { keyspace: "none" })).code, "unknown_keyspace");
});

Deno.test("A stopping replica ends its watches, definitely, and their number is limited", () => {
  const stage = ReplicaStage.whole(TEXT);
  const { next: after } = changesOf(stage, watch(stage));
  const ids = Array.from({ length: WATCHES_MAX }, () => watch(stage, { after }));
  assertEquals(stage.failure(watch(stage, { after })).code, "overloaded");
  stage.leave();
  for (const id of [...ids, watch(stage, { after })]) {
    assertEquals([stage.outcome(id), stage.failure(id).elsewhere], ["unavailable definite", true]);
  }
});

Deno.test("If all places are taken, a new watch ends the oldest one, whose client may have disconnected", () => {
  const stage = ReplicaStage.whole(TEXT);
  const { next: after } = changesOf(stage, watch(stage));
  const ids = Array.from({ length: WATCHES_MAX }, () => watch(stage, { after, wait_ms: 60_000 }));
  stage.tick(950);
  assertEquals(stage.failure(watch(stage, { after })).code, "overloaded");
  stage.tick(50);
  const further = [watch(stage, { after }), watch(stage, { after })];
  assertEquals([...ids.slice(0, 3), ...further].map((id) => stage.outcome(id)), [
    "changes",
    "changes",
    "waiting",
    "waiting",
    "waiting",
  ]);
  assertEquals(changesOf(stage, ids[0]!).changes, []);
});

Deno.test("A replica without some keys follows another one, and its cursors end when that one dies", () => {
  const stage = ReplicaStage.whole({
    main: { keys: "byte", partitioner: "byte-ordered", replication: 1 },
    memberCount: 2,
  });
  const first = watch(stage);
  assertEquals(stage.reply(first), undefined, "the other replica must answer first");
  const [asked] = stage.takeSent("forward");
  assertEquals(asked?.message.request, { op: "watch", keyspace: "main", wait_ms: 2000 });
  const answer = (changes: Changes["changes"], next: string): void => {
    const [{ message }] = [stage.takeSent("forward").at(-1) ?? asked!];
    const reply = { replica: "r2", keyspace: "main", changes, next };
    stage.deliver("r2", {
      type: "forwarded",
      round: message.round,
      reply: { ok: true, value: { kind: "changes", changes: reply } },
    });
  };
  answer([], "1.00000000000000aa");
  const { next: after } = changesOf(stage, first);
  const waiting = watch(stage, { after });
  answer(
    [{ key: 200, value: "x" }, { key: 3, value: "a key of r1, which reports it itself" }],
    "2.00000000000000aa",
  );
  const seen = changesOf(stage, waiting);
  assertEquals(pairsOf(seen), [[200, "x"]]);
  const later = watch(stage, { after: seen.next });
  stage.lose("r2");
  stage.tick();
  assertEquals(stage.failure(later).code, "compacted");
  assertStringIncludes(
    stage.failure(watch(stage)).message,
    "the replicas of some keys are not live",
  );
});

Deno.test("A watch of a quiet key that ends to make room keeps its place, whatever has changed elsewhere", () => {
  const stage = ReplicaStage.whole({ main: { keys: "text" }, memberCount: 1 });
  const reply = stage.reply(watch(stage));
  assert(reply?.ok && reply.value.kind === "changes");
  const after = reply.value.changes.next;
  const ids = Array.from(
    { length: WATCHES_MAX },
    () => watch(stage, { after, key: "quiet", wait_ms: 60_000 }),
  );
  for (let i = 0; i <= WATCH_CHANGES_MAX; i++) stage.put("busy", `${i}`);
  stage.tick(10_000);
  watch(stage, { after, key: "quiet" });
  watch(stage, { after, key: "quiet" });
  const first = stage.reply(ids[0]!);
  assertEquals(first?.ok === false ? first.failure.code : stage.outcome(ids[0]!), "changes");
});

Deno.test("Empty keyspaces take no memory from the history of a busy one", async () => {
  const empty = Object.fromEntries(Array.from({ length: 30 }, (_, i) => [`empty${i}`, {}]));
  const keyspace = { main: { keys: "text", mode: "strong" }, ...empty };
  await using cluster = await SimCluster.start({ replicas: 1, keyspace });
  await cluster.put("k", "");
  const first = await cluster.request({ op: "watch" });
  assert(first.ok && first.value.kind === "changes");
  for (let i = 0; i < 60; i++) await cluster.put("k", "x".repeat(20_000));
  const next = await cluster.request({ op: "watch", after: first.value.changes.next });
  assert(next.ok, next.ok ? "" : next.failure.message);
});

Deno.test("5000 quiet watches all wait until their time is over", () => {
  const stage = ReplicaStage.whole(TEXT);
  const { next: after } = changesOf(stage, watch(stage));
  const ids = Array.from({ length: 5000 }, () => watch(stage, { after, wait_ms: 200 }));
  for (const outcome of ["waiting", "changes"]) {
    stage.tick(150);
    assertEquals(new Set(ids.map((id) => stage.outcome(id))), new Set([outcome]));
  }
});
