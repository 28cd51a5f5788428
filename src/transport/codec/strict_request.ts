/**
 * Parses a request from HTTP or from a file. The wire protocol ignores unknown fields, so that newer clients
 * can add some. Here an unknown field is an error, because it is usually misspelt: a transaction with `"If"`
 * would run without its conditions.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Request } from "../../protocol/request.ts";
import { type Fields, isFields, unknownField } from "../../protocol/fields.ts";
import { parseRequests } from "./request.ts";

const COMMON = ["id", "op", "keyspace", "level", "session", "context", "trace"];

/**
 * The allowed fields of the operations that users write as JSON. For any other operation, the HTTP route that builds
 * the request checks the field names.
 */
const REQUEST_FIELDS = new Map<unknown, readonly string[]>([
  ["get", ["key", ...COMMON]],
  ["put", ["key", "value", "ttl", "ttl_ms", "expect", "once", ...COMMON]],
  ["delete", ["key", "expect", "once", ...COMMON]],
  ["txn", ["if", "then", "else", "once", ...COMMON]],
]);

const ONCE_FIELDS = ["client", "sequence", "acked_below"];
const EXPECT_FIELDS = ["value", "version", "absent"];

/** Parses a request. Fields whose value is undefined count as absent. */
export function parseStrictRequest(input: Fields): Result<Request, Failure> {
  const known = REQUEST_FIELDS.get(input.op);
  const unknown = (known && unknownField(input, known, `the ${input.op}`)) ??
    unknownField(input.once, ONCE_FIELDS, '"once"') ?? unknownField(input.expect, EXPECT_FIELDS, '"expect"');
  if (unknown !== undefined) return fail(unknown);
  const parsed = parseRequests({ id: 0, ...input }, "");
  if (!parsed.ok) return parsed;
  const first = parsed.value[0]!;
  if (!first.isRequest) return fail(first.failure);
  const { request } = first;
  // In a request that injects a fault, refuse any field of `fault` that is missing from the parsed fault. The parser
  // copies every field that it knows, and a fault has no optional fields.
  const surplus = "fault" in request && isFields(request.fault)
    ? unknownField(input.fault, Object.keys(request.fault), '"fault"')
    : undefined;
  return surplus === undefined ? ok(request) : fail(surplus);
}
