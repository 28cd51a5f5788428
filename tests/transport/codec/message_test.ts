/** Tests of `src/transport/codec/message.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import * as fc from "fast-check";
import { encodeText } from "../../../src/base/bytes.ts";
import { fail, ok } from "../../../src/base/failure.ts";
import {
  lineBytesMin,
  PAGE_COUNT_MAX,
  SIBLINGS_TOGETHER_MAX,
  TOKEN_CHARS_MAX,
} from "../../../src/protocol/limits.ts";
import type { Message } from "../../../src/messages/envelope.ts";
import type { ForwardedMessage } from "../../../src/messages/reads_and_writes.ts";
import { encodeMessage, parseMessage, parseMessageLine } from "../../../src/transport/codec/message.ts";
import { joinMessages } from "../../../src/transport/codec/ndjson.ts";
import { STAMP_MAX } from "../../../src/versions/stamp.ts";
import { roundTripMessages } from "../../harness/round_trip.ts";

const LINE_BYTES_MAX = lineBytesMin(1024 * 1024);

const origin = fc.stringMatching(/^r[0-9]\.[0-9a-f]{8}$/);
const stamp = fc.integer({ min: 1, max: STAMP_MAX - 1 });
const vector = fc.dictionary(origin, stamp, { maxKeys: 3, noNullPrototype: true });
const text = fc.string({ unit: "grapheme" });
const version = fc.record(
  { stamp, origin, value: text, seen: vector, deps: vector },
  { requiredKeys: ["stamp", "origin"], noNullPrototype: true },
);
const versions = fc.array(version, { maxLength: 3 });
const round = fc.maxSafeNat();
const key = fc.oneof(fc.integer({ min: 0, max: 255 }), text);
const keyspace = fc.constant("main");
const epoch = fc.stringMatching(/^[0-9a-f]{8}$/);
const message: fc.Arbitrary<Message> = fc.oneof(
  fc.record(
    {
      type: fc.constantFrom("heartbeat" as const, "heartbeat_ack" as const),
      epoch: fc.stringMatching(/^[0-9a-f]{8}$/),
      known_epochs: fc.array(fc.stringMatching(/^[0-9a-f]{8}$/), { maxLength: 3 }),
      wall_ms: fc.nat(),
      recovering: fc.boolean(),
      complete: fc.record({
        epoch: fc.stringMatching(/^[0-9a-f]{8}$/),
        after: fc.oneof(fc.constant(0), stamp),
        until: stamp,
      }),
      run: stamp,
      collection: fc.record(
        {
          layout: fc.stringMatching(/^[0-9a-f]{16}$/),
          promise: fc.oneof(fc.constant(0), stamp),
          floors: fc.dictionary(fc.constantFrom("main", "items"), stamp),
          foreign: fc.array(keyspace, { maxLength: 2 }),
          wants: fc.constant(true as const),
          own: fc.dictionary(fc.constantFrom("main", "items"), stamp),
          changes: fc.record(
            {
              number: fc.nat(),
              since: fc.nat(),
              top: stamp,
              rows: fc.dictionary(keyspace, fc.tuple(stamp, fc.oneof(stamp, fc.constant(true as const)))),
            },
            { requiredKeys: ["number"] },
          ),
          has: fc.nat(),
          doubt: stamp,
        },
        { requiredKeys: ["layout", "promise"] },
      ),
      lives: fc.nat(3).map((age) => ({ ids: ["r2", "r3"], counts: [age, 1], ages: [0, age] })),
      unreached: fc.array(fc.constantFrom("r2", "r3"), { maxLength: 2 }),
      reached: fc.array(fc.constantFrom("r2", "r3"), { maxLength: 2 }),
    },
    { requiredKeys: ["type", "epoch", "known_epochs", "wall_ms", "recovering"] },
  ),
  fc.record({
    type: fc.constant("write" as const),
    epoch,
    round,
    cause: fc.constantFrom("put" as const, "repair" as const, "hint" as const),
    entries: fc.array(
      fc.record({ keyspace, key, versions: fc.array(version, { minLength: 1, maxLength: 3 }) }),
      { minLength: 1, maxLength: 3 },
    ),
  }),
  fc.record({
    type: fc.constant("written" as const),
    round,
    superseded: fc.array(fc.record({ index: fc.nat(9), stamp, origin }), { minLength: 1, maxLength: 2 }),
    recovering: fc.constant(true as const),
  }, {
    requiredKeys: ["type", "round"],
  }),
  fc.record({
    type: fc.constant("refused" as const),
    round,
    code: fc.constant("disk_full" as const),
    message: text,
  }),
  fc.record(
    { type: fc.constant("read" as const), round, keyspace, key, vector },
    { requiredKeys: ["type", "round", "keyspace", "key"] },
  ),
  fc.record(
    {
      type: fc.constant("answer" as const),
      round,
      versions,
      recovering: fc.constant(true as const),
      covered: fc.array(fc.nat(), { maxLength: 3 }),
      floor: stamp,
    },
    {
      requiredKeys: ["type", "round", "versions"],
    },
  ),
  fc.record(
    { type: fc.constant("fill" as const), round, keyspace, after: key },
    { requiredKeys: ["type", "round", "keyspace"] },
  ),
  fc.record({
    type: fc.constant("filled" as const),
    round,
    entries: fc.array(fc.record({ key, versions }), { maxLength: 3 }),
    more: fc.boolean(),
  }),
  fc.record(
    {
      type: fc.constant("scan" as const),
      round,
      keyspace,
      prefix: text,
      after: key,
      limit: fc.integer({ min: 1, max: 256 }),
      keys_only: fc.constant(true as const),
    },
    { requiredKeys: ["type", "round", "keyspace", "limit"] },
  ),
  fc.record(
    {
      type: fc.constant("scanned" as const),
      round,
      entries: fc.array(fc.record({ key, versions }), { maxLength: 3 }),
      more: fc.boolean(),
      recovering: fc.constant(true as const),
      floor: stamp,
    },
    { requiredKeys: ["type", "round", "entries", "more"] },
  ),
  fc.record({
    type: fc.constant("compare" as const),
    round,
    keyspace,
    width: fc.nat(),
    parts: fc.nat(),
    ranges: fc.array(fc.nat(), { maxLength: 3 }),
    hashes: fc.stringMatching(/^([A-Za-z0-9_-]{11}){0,3}$/),
  }),
  fc.record(
    {
      type: fc.constant("compared" as const),
      round,
      differ: fc.array(fc.nat(), { maxLength: 3 }),
      lacking: fc.array(fc.nat(), { maxLength: 3 }),
      epoch,
      promise: stamp,
    },
    { requiredKeys: ["type", "round", "differ", "lacking"] },
  ),
  fc.record(
    {
      type: fc.constant("list" as const),
      floor: stamp,
      round,
      keyspace,
      spans: fc.array(fc.nat(), { maxLength: 4 }).filter(({ length }) => length % 2 === 0),
      after: key,
      until: key,
      digests: fc.array(fc.tuple(key, stamp, fc.stringMatching(/^[A-Za-z0-9_-]{11}$/)), { maxLength: 3 }),
      dry_run: fc.constant(true as const),
    },
    { requiredKeys: ["type", "round", "keyspace", "spans", "digests"] },
  ),
  fc.record(
    {
      type: fc.constant("listed" as const),
      floor: stamp,
      round,
      entries: fc.array(fc.record({ key, versions }), { maxLength: 3 }),
      wants: fc.array(key, { maxLength: 3 }),
      epoch,
      last: key,
    },
    { requiredKeys: ["type", "round", "entries", "wants"] },
  ),
  fc.record(
    {
      type: fc.constant("give" as const),
      floor: stamp,
      round,
      keyspace,
      entries: fc.array(fc.record({ key, versions: fc.array(version, { minLength: 1, maxLength: 3 }) }), {
        maxLength: 3,
      }),
      epoch,
    },
    { requiredKeys: ["type", "round", "keyspace", "entries"] },
  ),
  fc.record(
    {
      type: fc.constant("given" as const),
      round,
      entries: fc.array(fc.record({ key, versions }), { maxLength: 3 }),
      more: fc.constant(true as const),
      floor: stamp,
    },
    { requiredKeys: ["type", "round", "entries"] },
  ),
  fc.record(
    {
      type: fc.constant("passed" as const),
      round,
      differing: fc.nat(),
      agreed: fc.boolean(),
      took_ms: fc.nat(),
      view: fc.stringMatching(/^[0-9a-f]{16}$/),
      until: stamp,
    },
    { requiredKeys: ["type", "round", "differing", "agreed", "took_ms"] },
  ),
);

Deno.test("Messages are parsed as they were encoded, and share no object with the originals", () => {
  fc.assert(fc.property(message, (sent) => {
    const came = roundTripMessages([sent], LINE_BYTES_MAX)[0]!;
    assertEquals(came, JSON.parse(JSON.stringify(sent)));
    assert(came !== sent);
  }));
});

Deno.test("Any messages fit into lines under the limit, in order", () => {
  fc.assert(
    fc.property(fc.array(message, { maxLength: 40 }), fc.integer({ min: 3000, max: 6000 }), (sent, max) => {
      const encoded = sent.map(encodeMessage).filter((one) => encodeText(one).length + 2 <= max);
      const lines = joinMessages(encoded, max).split("\n");
      assertEquals(lines.pop(), "");
      for (const line of lines) assert(encodeText(line).length <= max);
      const came = lines.flatMap((line) => parseMessageLine(line)!.messages);
      assertEquals(
        came.map(encodeMessage),
        encoded.map((one) => encodeMessage(parseMessage(JSON.parse(one))!)),
      );
    }),
  );
});

Deno.test("The value with the longest encoding that a limit allows fits into one line of that limit", () => {
  const max = lineBytesMin(100_000);
  const value = "\u0001".repeat(100_000);
  const sent: Message = {
    type: "write",
    round: Number.MAX_SAFE_INTEGER,
    cause: "put",
    entries: [{
      keyspace: "main",
      key: "k".repeat(1024),
      versions: [{ stamp: STAMP_MAX - 1, origin: "r1.0123456789abcdef", value }],
    }],
  };
  assertEquals(roundTripMessages([sent], max), [sent]);
  const [short, long] = ["{}", encodeMessage(sent)];
  assertEquals(joinMessages([short, long, short], 100_000), `[{}]\n[${long}]\n[{}]\n`);
});

Deno.test("No line from a peer makes the parser throw, and no junk becomes a message", () => {
  fc.assert(
    fc.property(fc.oneof(fc.string(), fc.jsonValue().map((value) => JSON.stringify(value))), (line) => {
      parseMessageLine(line);
    }),
  );
  assertEquals(parseMessageLine(null), undefined);
  assertEquals(parseMessageLine("{}"), undefined);
  assertEquals(parseMessageLine("[7]"), undefined);
  assertEquals(parseMessageLine("[]"), { messages: [], skippedCount: 0 });
});

Deno.test("A wrong value in any field of any message is noticed", () => {
  const good: readonly Message[] = [
    { type: "heartbeat", epoch: "ab", known_epochs: ["cd"], wall_ms: 1, recovering: false },
    {
      type: "heartbeat",
      epoch: "ab",
      known_epochs: [],
      wall_ms: 1,
      recovering: false,
      complete: { epoch: "cd", after: 1, until: 2 },
      run: 3,
    },
    {
      type: "write",
      round: 1,
      cause: "put",
      entries: [{ keyspace: "main", key: 1, versions: [{ stamp: 1, origin: "r1.a" }] }],
    },
    {
      type: "written",
      round: 1,
      superseded: [{ index: 0, stamp: 1, origin: "r1.a" }],
      refused: [{ index: 1, code: "too_large", message: "large" }],
    },
    { type: "refused", round: 1, code: "disk_full", message: "full" },
    { type: "read", round: 1, keyspace: "main", key: 1 },
    { type: "read", round: 1, keyspace: "main", key: 1, vector: { "r1.a": 1 } },
    { type: "answer", round: 1, versions: [] },
    { type: "fill", round: 1, keyspace: "main", after: 1 },
    { type: "filled", round: 1, entries: [], more: false },
    { type: "compare", round: 1, keyspace: "main", width: 1, parts: 1, ranges: [0], hashes: "AAAAAAAAAAA" },
    { type: "compared", round: 1, differ: [1], lacking: [1] },
    {
      type: "list",
      round: 1,
      keyspace: "main",
      spans: [0, 1],
      after: 1,
      until: 2,
      digests: [[1, 2, "AAAAAAAAAAA"]],
      dry_run: true,
    },
    { type: "listed", round: 1, entries: [], wants: [1], last: 1 },
    {
      type: "give",
      round: 1,
      keyspace: "main",
      entries: [{ key: 1, versions: [{ stamp: 1, origin: "r1.a" }] }],
    },
    { type: "given", round: 1, entries: [], more: true },
    { type: "passed", round: 1, differing: 1, agreed: true, took_ms: 1 },
  ];
  for (const message of good) {
    const sent = JSON.parse(encodeMessage(message)) as Record<string, unknown>;
    assertEquals(parseMessage(sent), message);
    for (const field of Object.keys(sent)) {
      for (const wrong of [null, 1.5, true, "\ud800", { a: 1 }, [[]], -1]) {
        // A boolean is valid in a boolean field, and any text in the message of a refusal.
        const current = sent[field];
        if (
          typeof current === typeof wrong &&
          ["recovering", "more", "message", "dry_run", "agreed"].includes(field)
        ) continue;
        if (field === "wall_ms" && typeof wrong === "number") continue;
        if (["key", "after", "until", "last"].includes(field) && wrong === -1) continue;
        assertEquals(
          parseMessage({ ...sent, [field]: wrong }),
          undefined,
          `${sent.type}.${field} = ${wrong}`,
        );
      }
    }
  }
});

Deno.test("A forwarded request must be valid for a client, and must name keyspace and level", () => {
  const request = { op: "put", keyspace: "main", key: 1, value: "x", level: "ONE" };
  const good = { type: "forward", round: 2, life: 1, request };
  assertEquals<unknown>(parseMessage(good), good);
  const traced = { ...good, request: { ...request, trace: true, session: "", context: "" } };
  assertEquals<unknown>(parseMessage(traced), traced);
  const { keyspace: _, ...unplaced } = request;
  const { level: __, ...unlevelled } = request;
  for (
    const wrong of [
      { life: -1 },
      { life: "1" },
      { round: null },
      { request: undefined },
      { request: [request] },
      { request: unplaced },
      { request: unlevelled },
      { request: { ...request, op: "status" } },
      { request: { ...request, level: "MOST" } },
      { request: { ...request, value: "\ud800" } },
      { request: { ...request, value: undefined } },
      { request: { ...request, key: "\ud800" } },
      { request: { ...request, trace: 1 } },
      { request: { ...request, session: "x".repeat(TOKEN_CHARS_MAX + 1) } },
    ]
  ) assertEquals(parseMessage({ ...good, ...wrong }), undefined, JSON.stringify(wrong).slice(0, 200));
});

Deno.test("A forwarded reply is accepted only if it answers a request that replicas forward", () => {
  const receipt = {
    coordinator: "r2",
    keyspace: "main",
    level: "ONE",
    required: 1,
    copies: 3,
    acked: ["r2"],
    owed: [],
    repaired: [],
  } as const;
  const replies: ForwardedMessage["reply"][] = [
    ok({ kind: "written", receipt: { ...receipt, created: true, session: "3584000000000000" } }),
    ok({
      kind: "value",
      value: "x",
      receipt: { ...receipt, maybe_stale: true, trace: [{ at_ms: 1, what: "level_met" }] },
    }),
    fail({ code: "timeout", message: "TWO needs 2", definite: true, required: 2, acked: ["r2"] }),
    fail({ code: "disk_full", message: "full" }),
  ];
  for (const reply of replies) {
    const sent: Message = { type: "forwarded", round: 3, reply };
    assertEquals(roundTripMessages([sent], LINE_BYTES_MAX), [sent]);
  }
  const good = { ok: true, ...receipt };
  assert(parseMessage({ type: "forwarded", round: 3, reply: good }) !== undefined);
  for (
    const reply of [
      undefined,
      null,
      [good],
      "x",
      { ...good, ok: undefined },
      { ...good, acked: "r2" },
      { ...good, coordinator: 1 },
      { ok: true, replica: "r2", faults: [] },
      { ok: true, replica: "r2", entries: [], more: false },
      { ok: false, error: "timeout", message: "no" },
    ]
  ) assertEquals(parseMessage({ type: "forwarded", round: 3, reply }), undefined, JSON.stringify(reply));
});

Deno.test("A heartbeat with an incomplete report on complete copies is refused", () => {
  const heartbeat = { type: "heartbeat", epoch: "ab", known_epochs: [], wall_ms: 1, recovering: false };
  const complete = { epoch: "cd", after: 0, until: 2 };
  assert(parseMessage({ ...heartbeat, complete }) !== undefined);
  for (
    const wrong of [
      { epoch: "x" },
      { until: 0.5 },
      { until: -1 },
      { after: -1 },
      { after: undefined },
      { until: 2 ** 60 },
    ]
  ) {
    assertEquals(parseMessage({ ...heartbeat, complete: { ...complete, ...wrong } }), undefined);
  }
});

Deno.test("A heartbeat with malformed news or ids is refused", () => {
  const heartbeat = { type: "heartbeat", epoch: "ab", known_epochs: [], wall_ms: 1, recovering: false };
  const lives = { ids: ["r2"], counts: [1], ages: [0] };
  assert(parseMessage({ ...heartbeat, lives, unreached: ["r3"], reached: [] }) !== undefined);
  for (
    const wrong of [{ ids: ["r2", "r3"] }, { ids: [2] }, { counts: [-1] }, { counts: 1 }, { ages: [0.5] }]
  ) {
    assertEquals(parseMessage({ ...heartbeat, lives: { ...lives, ...wrong } }), undefined);
  }
  for (const ids of ["r2", [2], [""]]) {
    assertEquals(parseMessage({ ...heartbeat, unreached: ids }), undefined);
    assertEquals(parseMessage({ ...heartbeat, reached: ids }), undefined);
  }
});

Deno.test("A wall clock must be finite", () => {
  const line = '[{"type":"heartbeat","epoch":"ab","known_epochs":[],"wall_ms":-1e400,"recovering":false}]';
  assertEquals(parseMessageLine(line), { messages: [], skippedCount: 1 });
});

Deno.test("Limits on versions, entries and epochs apply", () => {
  const version = { stamp: 1, origin: "r1.a" };
  const answer = { type: "answer", round: 1 };
  assert(parseMessage({ ...answer, versions: Array(SIBLINGS_TOGETHER_MAX).fill(version) }) !== undefined);
  assertEquals(
    parseMessage({ ...answer, versions: Array(SIBLINGS_TOGETHER_MAX + 1).fill(version) }),
    undefined,
  );
  const entries = Array(PAGE_COUNT_MAX + 1).fill({ key: 1, versions: [] });
  assertEquals(parseMessage({ type: "filled", round: 1, entries, more: false }), undefined);
  assertEquals(
    parseMessage({
      type: "write",
      round: 1,
      cause: "put",
      entries: [{ keyspace: "main", key: 1, versions: [] }],
    }),
    undefined,
  );
});

Deno.test("Messages of unknown types are skipped, and the others of the line are parsed", () => {
  const parsed = parseMessageLine('[{"type":"sing","round":1},{"type":"written","round":2,"tune":"la"}]');
  assertEquals(parsed, { messages: [{ type: "written", round: 2 }], skippedCount: 1 });
});

Deno.test("H25: a message with a lone surrogate is refused", () => {
  const line = '[{"type":"write","round":1,"cause":"put","keyspace":"main","key":"\\ud800",' +
    '"versions":[{"stamp":1,"origin":"r1.a","value":"x"}]},' +
    '{"type":"answer","round":1,"versions":[{"stamp":1,"origin":"r1.a","value":"\\udc00"}]}]';
  assertEquals(parseMessageLine(line), { messages: [], skippedCount: 2 });
});
