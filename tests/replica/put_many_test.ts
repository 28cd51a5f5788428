/** Tests of the request `put_many`, from its line to its answer. @module */
import { assert, assertArrayIncludes, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { PUT_MANY_MAX } from "../../src/protocol/limits.ts";
import { wholeAnswers } from "../../src/protocol/put_answers.ts";
import type { PutManyRequest, Request } from "../../src/protocol/request.ts";
import { decodeReply, encodeReply } from "../../src/transport/codec/reply.ts";
import { type ParsedRequest, parseRequestLine } from "../../src/transport/codec/request.ts";
import { ReplicaStage } from "../harness/replica_stage.ts";
import { StagedCluster } from "../harness/staged_cluster.ts";

const PUTS: Request = { op: "put_many", level: "ALL", entries: [[1, "a"], [2, "b"], [300, "c"], [1, "d"]] };

function parsed(fields: Record<string, unknown>): ParsedRequest {
  const requests = parseRequestLine(JSON.stringify({ id: 1, op: "put_many", ...fields }));
  assert(requests.ok);
  return requests.value[0]!;
}

Deno.test("put_many is answered when all its puts have ended, and each succeeds or fails on its own", () => {
  const cluster = new StagedCluster();
  const r1 = cluster.stage("r1");
  const id = r1.request(PUTS);
  assertEquals(r1.reply(id), undefined);
  cluster.tick(100);
  const result = r1.reply(id);
  assert(result?.ok && result.value.kind === "answers", r1.outcome(id));
  assertEquals(
    wholeAnswers(result.value.answers).map((answer) => answer.ok ? answer.value.kind : answer.failure.code),
    ["written", "written", "key_out_of_range", "written"],
  );
  assertEquals([1, 2].map((key) => cluster.stage("r2").values(key)), [["d"], ["b"]]);
  const { counts, requestsInFlight } = r1.metrics();
  assertEquals(counts.map(({ op, outcome, count }) => `${op} ${outcome} ${count}`), [
    ...["put ok 3", "put key_out_of_range 1"],
  ]);
  assertEquals(requestsInFlight, 0);
});

Deno.test("On the wire, a receipt of put_many that repeats the one before it is only its stamp", () => {
  const cluster = new StagedCluster();
  const r1 = cluster.stage("r1");
  const id = r1.request({ ...PUTS, entries: [[1, "a"], [2, "b"], [3, "c"], [1, "d"], [300, "e"], [2, "f"]] });
  cluster.tick(100);
  const result = r1.reply(id)!;
  const sent = JSON.parse(encodeReply(1, result));
  // The fourth put differs from the third, because it creates no key.
  assertEquals(sent.answers.map((answer: unknown) => typeof answer === "number"), [
    ...[false, true, true, false, false, false],
  ]);
  assertEquals(decodeReply(sent)?.result, result);
});

Deno.test("An answer to put_many that begins with a stamp cannot be read", () => {
  const result = decodeReply({ id: 1, ok: true, answers: [3584000000000000] })?.result;
  assertEquals(result?.ok === false && result.failure.code, "internal");
});

Deno.test("A malformed put_many is refused as a whole, and the message names the field", () => {
  const entries = [["a", "1"]];
  const cases: [Record<string, unknown>, string][] = [
    [{}, "entries"],
    [{ entries: [] }, `1 to ${PUT_MANY_MAX} pairs`],
    [{ entries: Array(PUT_MANY_MAX + 1).fill(["a", "1"]) }, `1 to ${PUT_MANY_MAX} pairs`],
    [{ entries: [["a", "1"], ["b", 2]] }, "entries[1]"],
    [{ entries: [["a", "\ud800"]] }, "entries[0]"],
    [{ entries: [["a", null]] }, "entries[0]"],
    [{ entries: [[]] }, "entries[0]"],
    [{ entries: [["a", "1", 0]] }, "entries[0]"],
    [{ entries, level: "SOME" }, "level"],
    [{ entries, ttl_ms: 60_000 }, "ttl_ms"],
    [{ entries, session: "" }, "session"],
  ];
  for (const [fields, words] of cases) {
    const request = parsed(fields);
    assert(!request.isRequest, JSON.stringify(fields));
    assertStringIncludes(request.failure.message, words);
  }
  assert(parsed({ entries: Array(PUT_MANY_MAX).fill(["a", "1"]) }).isRequest);
});

Deno.test("The puts of a put_many share one write batch if their keys have the same replicas, in whatever order", () => {
  const main = { keys: "text", partitioner: "consistent-hash", replication: 3 };
  const stage = ReplicaStage.whole({ main, memberCount: 3 });
  stage.request({ op: "put_many", entries: Array.from({ length: 50 }, (_, at) => [`k${at}`, "v"]) });
  const sent = stage.takeSent("write").filter(({ to }) => to === "r2");
  assertEquals(sent.map(({ message }) => message.entries.length), [50]);
});

/** Sends a `put_many`, and returns the outcome of each entry. */
function outcomesOf(stage: ReplicaStage, entries: PutManyRequest["entries"], more = {}): string[] {
  const request = parsed({ entries, ...more });
  assert(request.isRequest);
  const id = stage.request(request.request);
  stage.tick(100);
  const result = stage.reply(id);
  assert(result?.ok && result.value.kind === "answers", stage.outcome(id));
  return wholeAnswers(result.value.answers).map((answer) => {
    if (!answer.ok) return answer.failure.code;
    return "receipt" in answer.value && answer.value.receipt.created ? "created" : "written";
  });
}

const ALONE = { memberCount: 1, main: { replication: 1 } };

Deno.test("An entry of put_many that has only a key deletes that key, in the order of the entries", () => {
  const stage = ReplicaStage.whole(ALONE);
  assertEquals(outcomesOf(stage, [[1, "a"], [2], [1], [3], [3, "b"], [300]]), [
    ...["created", "written", "written", "written", "created", "key_out_of_range"],
  ]);
  assertMatch(stage.outcome(stage.get(1)), /^not_found/);
  assertMatch(stage.outcome(stage.get(3)), /^value b/);
  const counts = stage.metrics().counts.map(({ op, outcome, count }) => `${op} ${outcome} ${count}`);
  assertArrayIncludes(counts, ["put ok 2", "delete ok 3"]);
  assertEquals(outcomesOf(stage, [[3], [4]], { deadline_stamp: 1 }), ["timeout", "timeout"]);
});

Deno.test("A replica without memory for puts admits the deletes of a put_many, and only those", () => {
  const stage = ReplicaStage.whole(ALONE);
  stage.put(1, "a");
  stage.memory = { kind: "memory", usedBytes: 710 * 2 ** 20, limitBytes: 1000 * 2 ** 20 };
  stage.tick(50);
  assertEquals(outcomesOf(stage, [[1], [2, "b"], [3]]), ["written", "memory_full", "written"]);
});
