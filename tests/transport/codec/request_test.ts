/** Tests of `src/transport/codec/request.ts`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import * as fc from "fast-check";
import { LEVELS } from "../../../src/protocol/level.ts";
import { BATCH_COUNT_MAX } from "../../../src/protocol/limits.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { encodeRequest, parseRequestLine, type WireId } from "../../../src/transport/codec/request.ts";

function one(text: string): { id: WireId | null; request?: Request; message?: string } {
  const parsed = parseRequestLine(text);
  if (!parsed.ok) return { id: null, message: parsed.failure.message };
  const [item] = parsed.value;
  if (item!.isRequest) return { id: item!.id, request: item!.request };
  assertEquals(item!.failure.code, "malformed_request");
  return { id: item!.id, message: item!.failure.message };
}

const wellFormed = fc.string({ unit: "grapheme" });
const name = fc.stringMatching(/^[a-z0-9]{1,12}$/);
const key = fc.oneof(fc.integer(), wellFormed);
const level = fc.constantFrom(...LEVELS);
const place = { keyspace: name, level, trace: fc.constant(true as const) };
const request: fc.Arbitrary<Request> = fc.oneof(
  fc.record(
    { op: fc.constant("put" as const), key, value: wellFormed, ...place },
    { requiredKeys: ["op", "key", "value"] },
  ),
  fc.record(
    { op: fc.constantFrom("get" as const, "delete" as const), key, ...place },
    { requiredKeys: ["op", "key"] },
  ),
  fc.record({ op: fc.constant("inspect" as const), keys: fc.array(key, { maxLength: 5 }) }),
  fc.record(
    {
      op: fc.constant("inspect" as const),
      keyspace: name,
      after: key,
      limit: fc.integer({ min: 1, max: 256 }),
    },
    { requiredKeys: ["op"] },
  ),
  fc.record(
    {
      op: fc.constant("scan" as const),
      keyspace: name,
      prefix: wellFormed,
      after: key,
      limit: fc.integer({ min: 1, max: 256 }),
      level,
      keys_only: fc.constant(true as const),
    },
    { requiredKeys: ["op"] },
  ),
  fc.record(
    { op: fc.constant("scan" as const), reverse: fc.constant(true as const), before: key },
    { requiredKeys: ["op", "reverse"] },
  ),
  fc.record({ op: fc.constantFrom("status" as const, "compact" as const) }),
  fc.record({
    op: fc.constant("repair" as const),
    keyspace: name,
    dry_run: fc.constant(true as const),
    brief: fc.constant(true as const),
  }, {
    requiredKeys: ["op"],
  }),
);

Deno.test("A reverse scan is refused with a field that only forward scans obey", () => {
  for (const field of ["after", "watch", "snapshot"]) {
    const parsed = one(JSON.stringify({ id: 1, op: "scan", reverse: true, [field]: "a" }));
    assert(JSON.stringify(parsed).includes("only without"), field);
  }
});

Deno.test("A line may begin with a byte-order mark, once", () => {
  assertEquals(one('\uFEFF{"id":1,"op":"status"}'), { id: 1, request: { op: "status" } });
  assertEquals(one('\uFEFF\uFEFF{"id":1,"op":"status"}').id, null);
});

Deno.test("Requests are parsed as they were encoded", () => {
  fc.assert(fc.property(fc.oneof(fc.maxSafeInteger(), name), request, (id, sent) => {
    // Through JSON once, because fast-check's objects have no prototype.
    assertEquals(one(encodeRequest(id, sent)), { id, request: JSON.parse(JSON.stringify(sent)) });
  }));
});

Deno.test("No line makes the request parser throw", () => {
  const almost = fc.record({
    id: fc.jsonValue(),
    op: fc.constantFrom("put", "get", "inspect", "scan", 3),
    key: fc.jsonValue(),
    value: fc.jsonValue(),
    level: fc.jsonValue(),
    keys: fc.jsonValue(),
    limit: fc.jsonValue(),
    prefix: fc.jsonValue(),
    keys_only: fc.jsonValue(),
  }).map((value) => JSON.stringify(value));
  const line = fc.oneof(
    fc.string({ unit: "binary" }),
    fc.jsonValue().map((value) => JSON.stringify(value)),
    almost,
  );
  fc.assert(fc.property(line, (text) => {
    const parsed = parseRequestLine(text);
    if (!parsed.ok) assert(parsed.failure.message.length < 1000);
  }));
  assert(!parseRequestLine(null).ok);
});

Deno.test("A wrong type in any field is refused with the field, its value and the allowed values", () => {
  const good = { id: 1, op: "put", keyspace: "main", key: 7, value: "x", level: "TWO" };
  const wrong: readonly [string, unknown, string][] = [
    ["id", undefined, '"id" is missing; allowed: a safe integer, or a string of 1 to 64 characters'],
    ["id", 1.5, '"id" is 1.5'],
    ["id", "", '"id" is ""'],
    ["id", "x".repeat(65), '"id" is "xxxx'],
    [
      "op",
      "putt",
      '"op" is "putt"; allowed: put, get, delete, put_many, get_many, increment, delete_range, txn, inspect, scan',
    ],
    ["op", undefined, '"op" is missing'],
    ["keyspace", 4, '"keyspace" is 4'],
    ["key", undefined, '"key" is missing'],
    ["key", 7.5, '"key" is 7.5; allowed: a safe integer or a well-formed string'],
    ["key", null, '"key" is null'],
    ["key", { a: 1 }, '"key" is {"a": 1}; allowed'],
    ["expect", { version: "5" }, '"expect" is {"version": "5"}; allowed: {"value": TEXT}'],
    ["once", { client: "c", sequence: 2, acked_below: 9 }, "with acked_below at most sequence"],
    ["value", 5, '"value" is 5; allowed: a well-formed string'],
    ["value", undefined, '"value" is missing'],
    ["value", ["x"], '"value" is an array of length 1'],
    ["level", "FIVE", '"level" is "FIVE"; allowed: ONE, TWO, THREE, QUORUM, ALL, LINEARIZABLE'],
    ["level", null, '"level" is null'],
    ["level", 2, '"level" is 2'],
    ["trace", "on", '"trace" is "on"; allowed: true, false'],
    ["trace", null, '"trace" is null'],
  ];
  for (const [field, value, expected] of wrong) {
    const { id, message } = one(JSON.stringify({ ...good, [field]: value }));
    assertEquals(id, field === "id" ? null : 1);
    assertStringIncludes(message ?? "accepted", expected);
  }
  const inspect = { id: 1, op: "inspect" };
  for (
    const [field, value] of [
      ["keys", 1],
      ["keys", [1.5]],
      ["keys", Array(257).fill(1)],
      ["after", true],
      ["limit", 0],
      ["limit", 257],
      ["keyspace", ""],
    ] as const
  ) {
    assertStringIncludes(
      one(JSON.stringify({ ...inspect, [field]: value })).message ?? "accepted",
      `"${field}" is`,
    );
  }
});

Deno.test("Each wrong field of a scan is refused with its name and the allowed values", () => {
  const wrong: readonly [string, unknown, string][] = [
    ["keyspace", "", '"keyspace" is ""; allowed: a string of 1 to 64 characters'],
    ["prefix", 7, '"prefix" is 7; allowed: a well-formed string'],
    ["prefix", "\ud800", '"prefix" is'],
    ["after", true, '"after" is true; allowed: a safe integer or a well-formed string'],
    ["limit", 0, '"limit" is 0; allowed: an integer from 1 to 256'],
    ["limit", 257, '"limit" is 257'],
    ["limit", "9", '"limit" is "9"'],
    ["level", "MOST", '"level" is "MOST"; allowed: ONE, TWO, THREE, QUORUM, ALL, LINEARIZABLE'],
    ["level", 1, '"level" is 1'],
    ["keys_only", 1, '"keys_only" is 1; allowed: true, false'],
  ];
  for (const [field, value, expected] of wrong) {
    const { id, message } = one(JSON.stringify({ id: 1, op: "scan", [field]: value }));
    assertEquals(id, 1);
    assertStringIncludes(message ?? "accepted", expected);
  }
  assertEquals(one('{"id":1,"op":"scan","level":"one","keys_only":false}').request, {
    op: "scan",
    level: "ONE",
  });
});

Deno.test("Levels are case-insensitive", () => {
  assertEquals(one('{"id":1,"op":"get","key":1,"level":"quorum"}').request, {
    op: "get",
    key: 1,
    level: "QUORUM",
  });
});

Deno.test("A request is traced if trace is true, not if it is false", () => {
  assertEquals(one('{"id":1,"op":"delete","key":1,"trace":true}').request, {
    op: "delete",
    key: 1,
    trace: true,
  });
  assertEquals(one('{"id":1,"op":"delete","key":1,"trace":false}').request, { op: "delete", key: 1 });
});

Deno.test("Unknown fields are refused, and __proto__ is one of them", () => {
  const line = '{"id":1,"op":"get","key":1,"__proto__":{"level":"ALL"},"constructor":{},"later":[1]}';
  assertStringIncludes(one(line).message!, 'unknown field "__proto__"');
  assertStringIncludes(one('{"id":1,"__proto__":{"op":"status"}}').message!, '"op" is missing');
  assertStringIncludes(one('{"id":1,"op":"toString"}').message!, '"op" is "toString"');
});

Deno.test("H25: a lone surrogate in key or value is malformed", () => {
  for (
    const line of [
      '{"id":1,"op":"put","key":"\\ud800","value":"x"}',
      '{"id":1,"op":"put","key":"a","value":"x\\udfff"}',
      '{"id":1,"op":"get","key":"\\ud83d"}',
      '{"id":1,"op":"inspect","keys":["\\ud83d"]}',
      '{"id":"\\ud83d","op":"status"}',
    ]
  ) {
    const { request, message } = one(line);
    assertEquals(request, undefined);
    assert(message!.isWellFormed());
  }
  assertEquals(one('{"id":1,"op":"get","key":"\\ud83d\\ude00"}').request, { op: "get", key: "😀" });
});

Deno.test("JSON of any depth is refused without a crash", () => {
  const deep = "[".repeat(60_000) + "]".repeat(60_000);
  assert(!parseRequestLine(deep).ok);
  assertStringIncludes(
    one(`{"id":1,"op":"put","key":1,"value":${deep}}`).message!,
    '"value" is an array of length 1',
  );
});

Deno.test("A batch gives one outcome for each of its requests", () => {
  const parsed = parseRequestLine('[{"id":1,"op":"status"},{"id":2,"op":"x"},{"op":"status"}]');
  assert(parsed.ok);
  assertEquals(parsed.value.map(({ id, isRequest }) => [id, isRequest]), [
    [1, true],
    [2, false],
    [null, false],
  ]);
});

Deno.test("An empty batch, one over the limit and one without objects are malformed lines", () => {
  for (const count of [0, BATCH_COUNT_MAX + 1]) {
    const parsed = parseRequestLine(JSON.stringify(Array(count).fill({ id: 1, op: "status" })));
    assert(!parsed.ok);
    assertStringIncludes(parsed.failure.message, `array of length ${count}; allowed:`);
  }
  assert(!parseRequestLine('[{"id":1,"op":"status"},7]').ok);
});

Deno.test("Every field of every op is refused if its type is wrong, and the rest of the batch is parsed", () => {
  const full: readonly Readonly<Record<string, unknown>>[] = [
    { op: "put", keyspace: "main", key: 7, value: "x", level: "TWO", trace: true },
    { op: "get", keyspace: "main", key: 7, level: "TWO", trace: true },
    { op: "delete", keyspace: "main", key: 7, level: "TWO", trace: true },
    { op: "inspect", keyspace: "main", keys: [7] },
    { op: "inspect", keyspace: "main", after: 7, limit: 3 },
    { op: "status" },
  ];
  const wrong: readonly unknown[] = [null, 1.5, [], {}, [[1]], { length: 1 }, -1e300, "\ud800", {
    toString: 1,
  }];
  for (const fields of full) {
    const good = { id: 1, ...fields };
    assert(one(JSON.stringify(good)).request !== undefined, JSON.stringify(good));
    for (const name of Object.keys(good)) {
      for (const value of wrong) {
        // An empty list of keys is valid.
        if (name === "keys" && Array.isArray(value) && value.length === 0) continue;
        const line = JSON.stringify([{ ...good, [name]: value }, { id: 2, op: "status" }]);
        const parsed = parseRequestLine(line);
        assert(parsed.ok && parsed.value.length === 2);
        const [first, second] = parsed.value;
        assert(!first!.isRequest && first!.failure.code === "malformed_request", line);
        assertStringIncludes(first!.failure.message, `"${name}"`);
        assert(second!.isRequest);
      }
    }
  }
});

Deno.test("A transaction is parsed with empty lists for absent parts, and an increment adds 1 by default", () => {
  const parsed = parseRequestLine(
    '{"id":1,"op":"txn","if":[{"key":"a","exists":true}],"then":[{"op":"increment","key":"n"}]}',
  );
  assert(parsed.ok && parsed.value[0]!.isRequest);
  assertEquals(parsed.value[0]!.request, {
    op: "txn",
    if: [{ key: "a", exists: true }],
    then: [{ op: "increment", key: "n", by: 1 }],
    else: [],
  });
});

Deno.test("A condition or operation that would not be checked as meant is refused with its place", () => {
  const get = { op: "get", key: "a" };
  const wrong: readonly [object, string][] = [
    [{}, 'the transaction is empty; "then" must be'],
    [{ then: get }, '"then" is {"op": "get", "key": "a"}; allowed: an array'],
    [{ then: [get, { op: "push", key: "a" }] }, '"then[1]" is {"op": "push"'],
    [{ else: [{ op: "put", key: "a" }] }, '"else[0]" is'],
    [{ then: [{ ...get, expect: { absent: true } }] }, '"then[0]" has the unknown field "expect"'],
    [{ then: [{ op: "increment", key: "a", by: 0.5 }] }, '"then[0]" is'],
    [{ if: [{ key: "a" }], then: [get] }, '"if[0]" is {"key": "a"}; allowed: {"key": KEY, …}'],
    [{ if: [{ key: "a", value: "1", version: 2 }], then: [get] }, '"if[0]" is'],
    [{ if: [{ key: "a", absent: false }], then: [get] }, '"if[0]" is'],
    [{ if: [{ key: "a", value: "\ud800" }], then: [get] }, '"if[0]" is'],
    [{ then: Array(129).fill(get) }, "129 conditions and operations; at most 128"],
    [{ then: [get], expect: { absent: true } }, 'its conditions in "if"'],
    [{ then: [get], session: 5 }, '"session" is 5'],
  ];
  for (const [fields, expected] of wrong) {
    assertStringIncludes(
      one(JSON.stringify({ id: 1, op: "txn", ...fields })).message ?? "accepted",
      expected,
    );
  }
  const increment = { id: 1, op: "increment", key: "a" };
  assertStringIncludes(one(JSON.stringify({ ...increment, by: "1" })).message ?? "accepted", '"by" is "1"');
  assertStringIncludes(
    one(JSON.stringify({ ...increment, by: 2 ** 53 })).message ?? "accepted",
    '"by" is 9007',
  );
});

const WRITES = [
  { op: "put", key: "a", value: "x" },
  { op: "delete", key: "a" },
  { op: "increment", key: "a" },
  { op: "put_many", entries: [["a", "x"]] },
];
const CONDITION = { key: "a", absent: true };

Deno.test('a write with "if" is refused, because it would be unconditional', () => {
  for (const write of WRITES) {
    for (const condition of [[CONDITION], CONDITION, "absent", false, 0]) {
      const line = JSON.stringify({ id: 1, ...write, if: condition });
      assertStringIncludes(one(line).message ?? `accepted: ${line}`, 'unknown field "if"');
    }
  }
});

Deno.test('a null or empty "if" of a write is ignored', () => {
  for (const write of WRITES) {
    for (const condition of [null, [], {}, ""]) {
      const line = JSON.stringify({ id: 1, ...write, if: condition });
      assertEquals<unknown>(one(line), { id: 1, request: write });
    }
  }
});

Deno.test('an operation of a txn and an entry of put_many cannot have an "if" either', () => {
  const put = { op: "put", key: "a", value: "x", if: [CONDITION] };
  const messageOf = (fields: object): string => one(JSON.stringify({ id: 1, ...fields })).message ?? "";
  assertStringIncludes(messageOf({ op: "txn", then: [put] }), '"then[0]" has the unknown field "if"');
  assertStringIncludes(messageOf({ op: "txn", else: [put] }), '"else[0]" has the unknown field "if"');
  for (const entry of [put, ["a", "x", { if: [CONDITION] }]]) {
    assertStringIncludes(messageOf({ op: "put_many", entries: [entry] }), "entries[0]");
  }
});
