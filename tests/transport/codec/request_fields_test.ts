/** Tests of `src/transport/codec/request_fields.ts`. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { parseForwardable, parseRequestLine } from "../../../src/transport/codec/request.ts";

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
