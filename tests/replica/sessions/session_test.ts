/** Tests of session and context tokens in requests and answers: `src/replica/sessions/tokens.ts`. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import { KEYSPACES_MAX } from "../../../src/protocol/limits.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { encodeSession, parseSession, TOKEN_ORIGINS_MAX } from "../../../src/protocol/tokens.ts";
import { ReplicaStage } from "../../harness/replica_stage.ts";

type KeyRequest = Extract<Request, { op: "get" | "put" | "delete" }>;

/** The tokens in the answer to a request that the replica can answer alone. */
function tokens(
  stage: ReplicaStage,
  request: KeyRequest,
): { session?: string; context?: string; maybe_stale?: true } {
  const result = stage.reply(stage.request(request));
  assert(result !== undefined, "no answer yet");
  if (!result.ok) {
    assertEquals(result.failure.code, "not_found", result.failure.message);
    return result.failure;
  }
  assert(result.value.kind === "written" || result.value.kind === "value");
  return result.value.receipt;
}

function alone(): ReplicaStage {
  return ReplicaStage.whole({ memberCount: 1 });
}

Deno.test("Every put and get returns a greater session token, and requests without a token get none", () => {
  const stage = alone();
  const requests: KeyRequest[] = [
    { op: "put", key: 7, value: "x" },
    { op: "get", key: 7 },
    { op: "get", key: 8 },
    { op: "get", key: 8 },
    { op: "delete", key: 7 },
    { op: "get", key: 7 },
  ];
  let session = "";
  for (const request of requests) {
    assertEquals(tokens(stage, request).session, undefined);
    const next = tokens(stage, { ...request, session }).session;
    assert(next !== undefined && next > session, `${next} after ${session}`);
    session = next;
  }
});

Deno.test("H11: the version of a put has a greater stamp than its session, and records the session in `deps`", () => {
  const stage = alone();
  const session = "3584000010000000-r9.ab:3uw";
  tokens(stage, { op: "put", key: 7, value: "x", session });
  const [version] = stage.held(7);
  assert(version!.stamp > 3584000010000000, String(version!.stamp));
  assertEquals(Object.keys(version!.deps ?? {}), ["r9.ab"]);
});

Deno.test("After a read the session includes everything that the writer had seen", () => {
  const stage = alone();
  stage.plant(7, [{ stamp: 5000, origin: "r2.e2", value: "u", deps: { "r3.e3": 4000 } }]);
  assertMatch(tokens(stage, { op: "get", key: 7, session: "" }).session!, /^\d{16}-r2\.e2:3uw,r3\.e3:334$/);
});

Deno.test("H12: a get with a session waits for all reachable replicas at any level, and is maybe_stale if some are not", () => {
  const stage = ReplicaStage.whole({ memberCount: 3 });
  const session = "0000000000005000-r2.e2:3uw";
  const get = stage.request({ op: "get", key: 7, level: "ONE", session });
  const [{ message } = { message: undefined }] = stage.takeSent("read");
  assertEquals(stage.outcome(get), "waiting");
  stage.deliver("r2", { type: "answer", round: message!.round, versions: [] });
  assertEquals(stage.outcome(get), "waiting", "r3 may have a later version");
  stage.deliver("r3", {
    type: "answer",
    round: message!.round,
    versions: [{ stamp: 5000, origin: "r2.e2", value: "t" }],
  });
  const fresh = stage.reply(get);
  assert(fresh?.ok && fresh.value.kind === "value");
  assertEquals([fresh.value.value, fresh.value.receipt.maybe_stale], ["t", undefined]);

  stage.lose("r3");
  const second = stage.request({ op: "get", key: 7, level: "ONE", session });
  const [asked] = stage.takeSent("read");
  stage.deliver("r2", { type: "answer", round: asked!.message.round, versions: [] });
  const stale = stage.reply(second);
  assert(stale !== undefined);
  assert(maybeStaleOf(stale));
});

function maybeStaleOf(result: NonNullable<ReturnType<ReplicaStage["reply"]>>): boolean {
  if (!result.ok) return result.failure.maybe_stale === true;
  return result.value.kind === "value" && result.value.receipt.maybe_stale === true;
}

Deno.test("Tokens that are invalid, of another key or from the far future are refused, and nothing is written", () => {
  const stage = alone();
  const { context } = tokens(stage, { op: "put", key: 7, value: "x", context: "" });
  for (
    const [wrong, sentence] of [
      [{ session: "abc" }, /"session" is not a session/],
      [{ session: "0000000000000001-r1.e1:zz" }, /"session" is not a session/],
      [{ context: "r1" }, /"context" is not a context of this key; .* unchanged, or leave it out/],
      [{ session: "8000000000000000" }, /has stamp 8000000000000000; at most \d+ is allowed now/],
    ] as const
  ) {
    const refusal = stage.failure(stage.request({ op: "put", key: 9, value: "y", ...wrong }));
    assertEquals(refusal.code, "malformed_request");
    assertMatch(refusal.message, sentence);
  }
  const foreign = stage.failure(stage.request({ op: "put", key: 9, value: "y", context: context! }));
  assertMatch(foreign.message, /"context" is not a context of this key/);
  assertEquals(stage.held(9), []);
  assert(tokens(stage, { op: "put", key: 7, value: "z", context: context! }).context! !== context);
});

Deno.test("A get with a session answers at its deadline with maybe_stale, or fails if the level is not met", () => {
  // r3 is live, but does not answer.
  const stage = ReplicaStage.whole({ memberCount: 3, settings: { request_timeout_ms: 500 } });
  const session = "0000000000005000-r2.e2:3uw";
  const one = stage.request({ op: "get", key: 7, level: "ONE", session });
  const three = stage.request({ op: "get", key: 7, level: "ALL", session });
  for (const { to, message } of stage.takeSent("read")) {
    if (to === "r2") stage.deliver("r2", { type: "answer", round: message.round, versions: [] });
  }
  assertEquals([stage.outcome(one), stage.outcome(three)], ["waiting", "waiting"]);
  stage.tick(600);
  const result = stage.reply(one);
  assert(result !== undefined && maybeStaleOf(result));
  assertEquals(stage.failure(three).code, "timeout");
});

Deno.test("A get with a session leaves time for a blocking read repair if one replica does not answer", () => {
  const settings = { request_timeout_ms: 500 };
  const stage = ReplicaStage.whole({ memberCount: 3, main: { read_repair: "blocking" }, settings });
  stage.plant(7, [{ stamp: 4000, origin: "r2.e2", value: "old" }]);
  const get = stage.request({ op: "get", key: 7, level: "TWO", session: "0000000000005000-r3.e3:3uw" });
  const { round } = stage.takeSent("read")[0]!.message;
  stage.deliver("r2", { type: "answer", round, versions: [{ stamp: 4500, origin: "r2.e2", value: "new" }] });
  stage.tick(300);
  stage.tick(50);
  const result = stage.reply(get);
  assert(result?.ok && result.value.kind === "value", stage.outcome(get));
  assertEquals([result.value.value, result.value.receipt.maybe_stale], ["new", true]);
});

Deno.test("The largest value can be stored together with the longest session, here and on peers", () => {
  const valueBytesMax = 1024;
  const origins = Array.from(
    { length: TOKEN_ORIGINS_MAX },
    (_, index) => `${"x".repeat(28)}${1000 + index}.${"f".repeat(16)}`,
  );
  const session = encodeSession({
    stamp: 3584000000000000,
    vector: Object.fromEntries(origins.map((origin) => [origin, 3584000000000000])),
  });
  const r1 = ReplicaStage.whole({ memberCount: 2, settings: { value_bytes_max: valueBytesMax } });
  r1.request({ op: "put", key: 7, value: "v".repeat(valueBytesMax), level: "ALL", session });
  const [sent] = r1.takeSent("write");
  assertEquals(Object.keys(sent!.message.entries[0]!.versions[0]!.deps ?? {}).length, TOKEN_ORIGINS_MAX);
  const r2 = ReplicaStage.whole({ id: "r2", memberCount: 2, settings: { value_bytes_max: valueBytesMax } });
  r2.deliver("r1", sent!.message);
  assertEquals(r2.takeSent("refused"), []);
  assertEquals(r2.held(7).length, 1);
});

Deno.test("A late fresh answer during blocking read repair does not make the reply fresh", () => {
  const stage = ReplicaStage.whole({ memberCount: 3, main: { read_repair: "blocking" } });
  // The session has written "mine" at ONE, and only r3 has it.
  const get = stage.request({ op: "get", key: 7, level: "TWO", session: "0000000000005000-r3.e3:3uw" });
  const { round } = stage.takeSent("read")[0]!.message;
  stage.deliver("r2", { type: "answer", round, versions: [{ stamp: 4000, origin: "r2.e2", value: "old" }] });
  assertEquals(stage.outcome(get), "waiting", "r3 may have a later version");
  stage.disk.isHeld = true;
  stage.silence("r3");
  stage.tick(1500);
  assertEquals(stage.outcome(get), "waiting", "the local copy is repaired first");
  stage.deliver("r3", { type: "answer", round, versions: [{ stamp: 5000, origin: "r3.e3", value: "mine" }] });
  stage.disk.sync();
  const result = stage.reply(get);
  assert(result?.ok && result.value.kind === "value");
  const { value, receipt } = result.value;
  assertEquals([value, receipt.maybe_stale], ["old", true]);
});

Deno.test("A session token is accepted again, however many strong keyspaces the session has seen", () => {
  const logs = Object.fromEntries(Array.from({ length: KEYSPACES_MAX }, (_, index) => [`space${index}`, 7]));
  assertEquals(parseSession(encodeSession({ stamp: 5000, vector: {}, logs }))?.logs, logs);
});
