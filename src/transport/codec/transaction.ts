/**
 * Parses the conditions and operations of a client's transaction, and validates transactions in Raft log
 * entries. Wire format: only append.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import { TRANSACTION_PARTS_MAX, TTL_MS_MAX } from "../../protocol/limits.ts";
import type { OperationResult } from "../../protocol/reply.ts";
import type { Condition, Operation, Transaction } from "../../protocol/request.ts";
import { isExpiryTime } from "../../versions/version.ts";
import {
  type Fields,
  isCount,
  isFields,
  isOptional,
  isString,
  isTrue,
  isVersionName,
  isWireKey,
  refuseField,
} from "./fields.ts";

const CONDITION_ALLOWED =
  '{"key": KEY, …} with one of "value": TEXT, "version": STAMP, "absent": true, "exists": true';
const OPERATION_ALLOWED =
  '{"op": "put", "key": KEY, "value": TEXT, "ttl_ms": MS}, {"op": "get", "key": KEY}, ' +
  '{"op": "delete", "key": KEY} or {"op": "increment", "key": KEY, "by": INTEGER}';

/** The fields of each operation. `by` and `ttl_ms` are optional. */
const OPERATION_FIELDS: Readonly<Record<Operation["op"], readonly string[]>> = {
  put: ["op", "key", "value", "ttl_ms"],
  get: ["op", "key"],
  delete: ["op", "key"],
  increment: ["op", "key", "by"],
};

/** Parses the conditions and operations of a client's transaction. */
export function parseTransaction(input: Fields): Result<Transaction, Failure> {
  const { if: conditions = [], then = [], else: otherwise = [] } = input;
  const lists = { if: conditions, then, else: otherwise };
  let count = 0;
  for (const [name, list] of Object.entries(lists)) {
    if (!Array.isArray(list)) return refuseField(name, list, "an array");
    count += list.length;
  }
  if (count === 0) {
    const message =
      `the transaction is empty; "then" must be an array of operations such as ${OPERATION_ALLOWED}`;
    return fail({ code: "malformed_request", message });
  }
  if (count > TRANSACTION_PARTS_MAX) {
    return fail({
      code: "malformed_request",
      message:
        `the transaction has ${count} conditions and operations; at most ${TRANSACTION_PARTS_MAX} are allowed`,
    });
  }
  for (const [at, item] of (conditions as unknown[]).entries()) {
    // Unknown fields are rejected. Why: silently ignoring a condition would be worse than an error.
    const isKnown = isCondition(item) && Object.keys(item).length === 2;
    if (!isKnown) return refuseField(`if[${at}]`, item, CONDITION_ALLOWED);
  }
  const branches: Record<"then" | "else", Operation[]> = { then: [], else: [] };
  for (const name of ["then", "else"] as const) {
    for (const [at, item] of (lists[name] as unknown[]).entries()) {
      const whole = isFields(item) && item.op === "increment" ? { by: 1, ...item } : item;
      const isKnown = isOperation(whole) &&
        Object.keys(whole).every((field) => OPERATION_FIELDS[whole.op].includes(field));
      if (!isKnown) return refuseField(`${name}[${at}]`, item, OPERATION_ALLOWED);
      branches[name].push(whole);
    }
  }
  return ok({ if: conditions as Condition[], ...branches });
}

/** Whether these fields of a log entry are a transaction. */
export function isTransaction({ if: conditions, then, else: otherwise }: Fields): boolean {
  return isListOf(conditions, isCondition) && isListOf(then, isOperation) && isListOf(otherwise, isOperation);
}

/** Whether `value` is a list of the results of a transaction's operations. */
export function areResults(value: unknown): value is readonly OperationResult[] {
  return isListOf(
    value,
    (item): item is OperationResult =>
      isFields(item) && isWireKey(item.key) && isOptional(item.value, isString) &&
      isOptional(item.version, isVersionName) && isOptional(item.created, isTrue),
  );
}

function isListOf<T>(value: unknown, isItem: (item: unknown) => item is T): value is readonly T[] {
  return Array.isArray(value) && value.length <= TRANSACTION_PARTS_MAX && value.every(isItem);
}

function isCondition(value: unknown): value is Condition {
  if (!isFields(value) || !isWireKey(value.key)) return false;
  return value.absent === true || value.exists === true || isCount(value.version) || isText(value.value);
}

function isOperation(value: unknown): value is Operation {
  if (!isFields(value) || !isWireKey(value.key)) return false;
  switch (value.op) {
    case "put":
      return isText(value.value) && isOptional(value.ttl_ms, isTtl) &&
        isOptional(value.expires, isExpiryTime);
    case "increment":
      return Number.isSafeInteger(value.by);
    default:
      return value.op === "get" || value.op === "delete";
  }
}

/** Whether `value` is a valid `ttl_ms`. */
export function isTtl(value: unknown): value is number {
  return isCount(value) && value >= 1 && value <= TTL_MS_MAX;
}

function isText(value: unknown): value is string {
  return typeof value === "string" && value.isWellFormed();
}
