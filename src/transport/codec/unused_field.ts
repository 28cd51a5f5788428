/**
 * Finds the fields that a client's request for data would not use. Such a field is refused, because it is usually
 * misspelt: a put with `expected` would overwrite without its condition. Requests that replicas forward are not
 * checked, so that a later release can add fields to them.
 * @module
 */
import type { Failure } from "../../protocol/failure.ts";
import { type Fields, isFields, unknownField } from "../../protocol/fields.ts";
import type { Request } from "../../protocol/request.ts";
import { ENVELOPE_FIELDS, ONCE_FIELDS, REQUEST_FIELDS } from "../../protocol/request_fields.ts";

const FIELDS = new Map(
  Object.entries(REQUEST_FIELDS).map(([op, names]) => [op, new Set<string>([...names, ...ENVELOPE_FIELDS])]),
);

/** The failure for the first field of `input` that `request`, which was parsed from it, does not use. */
export function unusedField(input: Fields, request: Request): Failure | undefined {
  const known = FIELDS.get(request.op);
  if (known === undefined) return undefined;
  for (const name in input) {
    if (known.has(name)) continue;
    // Accept an empty list of conditions, because ignoring it changes nothing.
    if (name === "if" && isEmpty(input.if)) continue;
    return unknownField({ [name]: true }, [...known], `the ${request.op}`);
  }
  const message = misplacedText(input, request);
  if (message !== undefined) return { code: "malformed_request", message };
  return unknownField(input.once, ONCE_FIELDS, '"once"');
}

/** Names a field that has no effect beside the other fields of the request. */
function misplacedText(input: Fields, request: Request): string | undefined {
  if (request.op === "put" && input.expires_ms !== undefined) {
    if (request.expires_ms !== undefined && request.ttl_ms !== undefined) return undefined;
    return '"expires_ms" must be a positive integer beside "expect" and "ttl_ms"; otherwise use "ttl_ms" alone';
  }
  if (request.op === "scan" && input.before !== undefined && !request.reverse) {
    return '"before" applies only with "reverse"; end a forward scan when its keys pass the bound';
  }
  if (request.op === "inspect" && request.keys !== undefined) {
    const isPaged = request.after !== undefined || request.limit !== undefined;
    if (isPaged) return '"after" and "limit" apply only without "keys"';
  }
  return undefined;
}

function isEmpty(value: unknown): boolean {
  if (value === null || value === "") return true;
  return Array.isArray(value) ? value.length === 0 : isFields(value) && Object.keys(value).length === 0;
}
