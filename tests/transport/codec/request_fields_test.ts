/** Tests that the table of fields, the parsers and the types of requests agree. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import type { Condition, Expectation, Once, Request } from "../../../src/protocol/request.ts";
import {
  type CONDITION_FIELDS,
  type DataOp,
  ENVELOPE_FIELDS,
  type EXPECT_FIELDS,
  type FieldOf,
  type ONCE_FIELDS,
  REQUEST_FIELDS,
} from "../../../src/protocol/request_fields.ts";
import { parseForwardable, parseOperation, parseRequestLine } from "../../../src/transport/codec/request.ts";

/** The message with which a client's request is refused, or "accepted". */
function verdictOn(request: object): string {
  const parsed = parseRequestLine(JSON.stringify({ id: 1, ...request }));
  assert(parsed.ok);
  const first = parsed.value[0]!;
  return first.isRequest ? "accepted" : first.failure.message;
}

const PUT = { op: "put", key: "a", value: "x" };
const THEN = [{ op: "delete", key: "a" }];
const ABSENT = { absent: true };
const ONCE = { client: "c", sequence: 1, acked_below: 0 };

Deno.test("A client's request for data is refused if it has a field that it would not use", () => {
  const cases: [request: object, unused: object][] = [
    [PUT, { expected: ABSENT }],
    [PUT, { expected: null }],
    [PUT, { ttlMs: 5 }],
    [PUT, { expires_ms: 5 }],
    [{ ...PUT, ttl_ms: 5 }, { expires_ms: 5 }],
    [{ ...PUT, expect: ABSENT }, { expires_ms: 5 }],
    [{ ...PUT, expect: ABSENT, ttl_ms: 5 }, { expires_ms: "soon" }],
    [PUT, { once: { ...ONCE, ackedBelow: 1 } }],
    [{ op: "get", key: "a" }, { consistency: "ALL" }],
    [{ op: "get", key: "a" }, { after_stamp: 5 }],
    [{ op: "delete", key: "a" }, { value: "x" }],
    [{ op: "delete", key: "a" }, { keySpace: "cache" }],
    [{ op: "increment", key: "a" }, { ttl: "5s" }],
    [{ op: "txn", then: THEN }, { If: [{ key: "a", ...ABSENT }] }],
    [{ op: "txn", then: THEN }, { deadline_stamp: 5 }],
    [{ op: "put_many", entries: [["a", "x"]] }, { expires_ms: 5 }],
    [{ op: "get_many", keys: ["a"] }, { prefix: "a" }],
    [{ op: "scan" }, { start: "a" }],
    [{ op: "scan" }, { before: "a" }],
    [{ op: "watch" }, { cursor: "0" }],
    [{ op: "watch" }, { revisions: "yes" }],
    [{ op: "inspect" }, { key: "a" }],
    [{ op: "inspect", keys: ["a"] }, { after: "a" }],
    [{ op: "inspect", keys: ["a"] }, { limit: 1 }],
    [{ op: "register", client: "c" }, { key_space: "ledger" }],
  ];
  for (const [request, unused] of cases) {
    assertEquals(verdictOn(request), "accepted", JSON.stringify(request));
    assertStringIncludes(verdictOn({ ...request, ...unused }), `"${Object.keys(unused)[0]}"`);
  }
});

Deno.test("Each field that the library and the commands send is accepted", () => {
  const where = { keyspace: "k", level: "ONE" };
  const common = { ...where, session: "", context: "c", trace: true };
  const stamps = { after_stamp: 1, deadline_stamp: 2 };
  const write = { ...common, ...stamps, expect: ABSENT, once: ONCE };
  const page = { ...where, prefix: "a", limit: 1, keys_only: true };
  const requests = [
    { ...PUT, ...write, ttl_ms: 5, expires_ms: 5 },
    { op: "get", key: "a", ...common },
    { op: "delete", key: "a", ...write },
    { op: "increment", key: "a", by: 2, once: ONCE, ...common },
    { op: "txn", if: [], then: THEN, else: [], once: ONCE, ...common },
    { op: "put_many", entries: [["a", "x", 5]], ...where, ...stamps },
    { op: "get_many", keys: ["a"], versions: true, ...where },
    { op: "scan", ...page, after: "a", watch: "0", snapshot: "s" },
    { op: "scan", ...page, reverse: true, before: "b" },
    { op: "watch", keyspace: "k", key: "a", prefix: "a", after: "0", wait_ms: 0, revisions: true },
    { op: "inspect", keyspace: "k", keys: ["a"], clocks: true },
    { op: "inspect", keyspace: "k", after: "a", limit: 1 },
    { op: "register", keyspace: "k", client: "c" },
  ];
  for (const request of requests) assertEquals(verdictOn(request), "accepted", JSON.stringify(request));
});

Deno.test("A request that a replica forwards may have the fields of a later release", () => {
  assertEquals<unknown>(parseForwardable({ ...PUT, later: 1 }), PUT);
});

/** The shortest valid request of each kind. */
const SHORTEST: Record<DataOp, object> = {
  count: {},
  get: { key: "a" },
  put: PUT,
  delete: { key: "a" },
  increment: { key: "a" },
  delete_range: { prefix: "a" },
  txn: { then: THEN },
  put_many: { entries: [["a", "x"]] },
  get_many: { keys: ["a"] },
  scan: {},
  watch: {},
  inspect: {},
  register: { client: "c" },
};

const OPS = Object.keys(SHORTEST) as DataOp[];

Deno.test("The parsers check each field of the table", () => {
  for (const op of OPS) {
    assertEquals(verdictOn({ op, ...SHORTEST[op] }), "accepted", op);
    for (const name of [...ENVELOPE_FIELDS, ...REQUEST_FIELDS[op]]) {
      const verdict = verdictOn({ op, ...SHORTEST[op], [name]: [[{}]] });
      assert(verdict.includes(`"${name}`), `${op} with an invalid ${name}: ${verdict}`);
    }
  }
});

Deno.test("The parsers read no field that the table lacks", () => {
  for (const op of OPS) {
    // Requests for one key share a parser, which also reads the fields of a put, in order to refuse them.
    const shared = ["get", "delete", "increment"].includes(op) ? REQUEST_FIELDS.put : [];
    const known: unknown[] = [...ENVELOPE_FIELDS, ...REQUEST_FIELDS[op], ...shared];
    const input = new Proxy(
      { op, ...SHORTEST[op] },
      {
        get(fields, name): unknown {
          assert(known.includes(name), `the parser of ${op} reads ${String(name)}`);
          return Reflect.get(fields, name);
        },
      },
    );
    assert(parseOperation(input).ok);
  }
});

type NamesOf<T> = T extends unknown ? keyof T : never;
type Difference<A, B> = Exclude<A, B> | Exclude<B, A>;
type TypeOf<Op, R = Request> = R extends { op: infer Ops } ? (Op extends Ops ? R : never) : never;

/** The fields that only replicas set, and those of a delete, whose type a get shares. */
type NotSent<Op> =
  | "answer_chars_max"
  | "after_origin"
  | "numbered"
  | (Op extends "put_many" | "get_many" ? "session" | "limits_replaced" | "whole" : never)
  | (Op extends "get" ? Exclude<FieldOf<"delete">, FieldOf<"get">> : never);

/** The fields that a parser converts, or that have no effect. */
type NotKept<Op> = "ttl" | (Op extends "increment" | "txn" ? "context" : never);

type Disagreements =
  | {
    [Op in DataOp]: Difference<
      Exclude<NamesOf<TypeOf<Op>>, NotSent<Op>>,
      Exclude<FieldOf<Op>, NotKept<Op>> | "op" | "keyspace"
    >;
  }[DataOp]
  | Difference<keyof Once, typeof ONCE_FIELDS[number]>
  | Difference<NamesOf<Expectation>, typeof EXPECT_FIELDS[number]>
  | Difference<NamesOf<Condition>, typeof CONDITION_FIELDS[number]>;

// `deno check` fails here, and names the field, if the table and the types disagree.
({}) satisfies Record<Disagreements, never>;
