/** Parses the range of a range delete, in a request or in a transaction. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import {
  type Fields,
  isOptional,
  isString,
  isTrue,
  isWireKey,
  present,
  refuseField,
} from "../../protocol/fields.ts";
import { boundOutsidePrefix } from "../../protocol/range_bounds.ts";
import type { RangeOperation, WireKey } from "../../protocol/request.ts";

const BOUND_ALLOWED = "a safe integer, or a well-formed string that is not empty";
const NO_RANGE = 'a delete_range needs "prefix", "after" or "before", or "all": true to empty the keyspace';
const ALL_WITH_RANGE =
  '"all" cannot be used with "prefix", "after" or "before"; leave it out to delete a range';

/** Refuses an empty prefix or bound, which is usually an unset variable, and could select the whole keyspace. */
export function parseRangeOperation({ prefix, after, before, all }: Fields): Result<RangeOperation, Failure> {
  if (!isOptional(prefix, isPrefix)) {
    return refuseField("prefix", prefix, "a well-formed string that is not empty");
  }
  if (!isOptional(after, isBound)) return refuseField("after", after, BOUND_ALLOWED);
  if (!isOptional(before, isBound)) return refuseField("before", before, BOUND_ALLOWED);
  if (!isOptional(all, isTrue)) return refuseField("all", all, "true");
  const isBounded = (prefix ?? after ?? before) !== undefined;
  if (!isBounded && !all) return malformed(NO_RANGE);
  if (isBounded && all) return malformed(ALL_WITH_RANGE);
  const outside = boundOutsidePrefix({ prefix, after, before });
  return outside === undefined
    ? ok(present({ op: "delete_range", prefix, after, before, all }))
    : malformed(outside);
}

function malformed(message: string): Result<never, Failure> {
  return fail({ code: "malformed_request", message });
}

function isBound(value: unknown): value is WireKey {
  return isWireKey(value) && value !== "";
}

function isPrefix(value: unknown): value is string {
  return isString(value) && isBound(value);
}
