/**
 * Parses a request from HTTP or from a file, which has fewer fields than one of the wire protocol. An unknown field
 * is an error, because it is usually misspelt: a transaction with `"If"` would run without its conditions.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Request } from "../../protocol/request.ts";
import { type Fields, isFields, isOptional, refuseField, unknownField } from "../../protocol/fields.ts";
import {
  ENVELOPE_FIELDS,
  EXPECT_FIELDS,
  LOCK_FIELDS,
  ONCE_FIELDS,
  REQUEST_FIELDS,
} from "../../protocol/request_fields.ts";
import { ID_ALLOWED, isWireId, parseOperation } from "./request.ts";
import { unusedField } from "./unused_field.ts";

/**
 * The allowed fields of the operations that users write as JSON. For any other operation, the HTTP route that builds
 * the request checks the field names.
 */
const FIELDS = new Map<unknown, readonly string[]>((["get", "put", "delete", "txn"] as const).map((op) => {
  const names: string[] = REQUEST_FIELDS[op].filter((name) => !LOCK_FIELDS.some((each) => each === name));
  return [op, names.toSpliced(names.indexOf("level"), 0, ...ENVELOPE_FIELDS)];
}));

/** Parses a request. Fields whose value is undefined count as absent. */
export function parseStrictRequest(input: Fields): Result<Request, Failure> {
  const known = FIELDS.get(input.op);
  const unknown = (known && unknownField(input, known, `the ${input.op}`)) ??
    unknownField(input.once, ONCE_FIELDS, '"once"') ?? unknownField(input.expect, EXPECT_FIELDS, '"expect"');
  if (unknown !== undefined) return fail(unknown);
  if (!isOptional(input.id, isWireId)) return refuseField("id", input.id, ID_ALLOWED);
  const parsed = parseOperation(input);
  if (!parsed.ok) return parsed;
  const request = parsed.value;
  // Refuse an `expires_ms` that lacks `expect` or a time to live, because the parser has dropped it.
  const unused = input.expires_ms === undefined ? undefined : unusedField(input, request);
  if (unused !== undefined) return fail(unused);
  // In a request that injects a fault, refuse any field of `fault` that is missing from the parsed fault. The parser
  // copies every field that it knows, and a fault has no optional fields.
  const surplus = "fault" in request && isFields(request.fault)
    ? unknownField(input.fault, Object.keys(request.fault), '"fault"')
    : undefined;
  return surplus === undefined ? ok(request) : fail(surplus);
}
