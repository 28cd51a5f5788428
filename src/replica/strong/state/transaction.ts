/**
 * Evaluates transactions on the values of a strong keyspace. The result depends only on the command and the
 * state, so all replicas compute the same result.
 * @module
 */
import { utf8Length } from "../../../base/bytes.ts";
import { TRANSACTION_RANGE_CHARS_MAX, TRANSACTION_RANGE_KEYS_MAX } from "../../../protocol/limits.ts";
import {
  type Condition,
  isComparison,
  type KeyOperation,
  type Operation,
  type RangeBounds,
  type WireKey,
} from "../../../protocol/request.ts";
import type { Origin } from "../../../versions/version.ts";
import type {
  CommandResult,
  Obstacle,
  OperationOutcome,
  StoredValue,
  TransactionCommand,
  TransactionOutcome,
} from "../../../messages/command.ts";
import { hashNumber, hashText } from "./state_hash.ts";

/** The assumed size of a result without its value. */
const RESULT_BYTES = 96;

/** A decimal integer in canonical form: no plus sign and no leading zeros. */
const INTEGER = /^(0|-?[1-9]\d{0,18})$/;

/** The maximum absolute value of a counter. Every counter fits into a signed 64-bit integer. */
const COUNTER_MAX = 2n ** 63n - 1n;

/** A key of a range, and the length of the value that was read for it. */
export interface RangeEntry {
  readonly key: WireKey;
  readonly chars: number;
}

/** The values before a transaction. */
export interface Values {
  get(key: WireKey): StoredValue | undefined;
  /** The keys of a range that have a value, followed by those of `others` that are in the range. Reads lazily. */
  entriesIn(range: RangeBounds, others: readonly WireKey[]): Iterable<RangeEntry>;
}

/** The new value of a key; without `value` the key is deleted. */
export type Written = Pick<Partial<StoredValue>, "value" | "expires"> & {
  readonly leaseMs?: number;
  readonly leaseStamp?: number;
};

/** The outcome of a transaction, and its writes by key. */
export interface Evaluation {
  readonly outcome: TransactionOutcome;
  readonly writes: ReadonlyMap<WireKey, Written>;
}

/**
 * Evaluates a transaction without changing any value. `origin` is the origin of its writes. Each operation sees the
 * earlier ones, and of several writes of a key only the last is stored.
 */
export function evaluate(command: TransactionCommand, origin: Origin, values: Values): Evaluation {
  const { stamp, room } = command;
  // Check all counters first, so that the outcome does not depend on the order of the conditions.
  const invalid = command.if.find((each) =>
    isComparison(each) && counterIn(values.get(each.key)) === undefined
  );
  if (invalid !== undefined) return obstructed("not_integer", invalid.key);
  const succeeded = command.if.every((condition) => isMet(condition, values.get(condition.key)));
  const operations = succeeded ? command.then : command.else;
  const writes = new Map<WireKey, Written>();
  const results: OperationOutcome[] = [];
  let bytes = 0;
  let deletedCount = 0;
  let readChars = 0;
  /** The value of a key after the earlier operations. */
  const current = (key: WireKey): StoredValue | undefined => {
    const written = writes.get(key);
    if (written === undefined) return values.get(key);
    const { value, expires } = written;
    return value === undefined ? undefined : { value, stamp, origin, expires };
  };
  const deleteRange = (range: RangeBounds): OperationOutcome | Obstacle => {
    const before = deletedCount;
    const writtenKeys = operations.flatMap((each) =>
      each.op !== "delete_range" && writes.has(each.key) ? each.key : []
    );
    for (const { key, chars } of values.entriesIn(range, writtenKeys)) {
      readChars += chars;
      if (readChars > TRANSACTION_RANGE_CHARS_MAX) return "too_many_keys";
      const isGone = writes.has(key) && writes.get(key)!.value === undefined;
      if (isGone) continue;
      if (++deletedCount > TRANSACTION_RANGE_KEYS_MAX) return "too_many_keys";
      writes.set(key, {});
    }
    return { deleted: deletedCount - before };
  };
  const runOnKey = (operation: KeyOperation): OperationOutcome | Obstacle => {
    const result = resultOf(operation, current(operation.key));
    const written = typeof result === "string" ? "nothing" : writeOf(operation, result);
    if (written !== "nothing") writes.set(operation.key, written);
    return result;
  };
  for (const operation of operations) {
    const result = operation.op === "delete_range" ? deleteRange(operation) : runOnKey(operation);
    if (typeof result === "string") return obstructed(result, labelOf(operation));
    bytes += bytesOf(result);
    if (bytes > room) return obstructed("too_large", labelOf(operation));
    results.push(result);
  }
  const version = operations.every(({ op }) => op === "get") ? {} : { stamp, origin };
  return { outcome: { kind: "transacted", succeeded, ...version, results }, writes };
}

/** The key by which results and failures name an operation. */
export function labelOf(operation: Operation): WireKey {
  return operation.op === "delete_range" ? operation.prefix ?? "" : operation.key;
}

function obstructed(obstacle: Obstacle, key: WireKey): Evaluation {
  return { outcome: { kind: "obstructed", obstacle, key }, writes: new Map() };
}

function isMet(condition: Condition, stored: StoredValue | undefined): boolean {
  if ("absent" in condition) return stored === undefined;
  if ("exists" in condition) return stored !== undefined;
  if ("less" in condition) return counterIn(stored)! < condition.less;
  if ("greater" in condition) return counterIn(stored)! > condition.greater;
  return "value" in condition ? stored?.value === condition.value : stored?.stamp === condition.version;
}

/** The number that a key holds: 0 if the key does not exist, and undefined if its value is no counter. */
function counterIn(stored: StoredValue | undefined): bigint | undefined {
  if (stored === undefined) return 0n;
  return INTEGER.test(stored.value) ? BigInt(stored.value) : undefined;
}

function resultOf(operation: KeyOperation, stored: StoredValue | undefined): OperationOutcome | Obstacle {
  const created = stored === undefined ? { isNew: true } as const : {};
  const setsExpiry = operation.op === "put" || (operation.op === "increment" && stored === undefined);
  const { expires } = setsExpiry ? operation : stored ?? {};
  const expiry = expires === undefined ? {} : { expires };
  switch (operation.op) {
    case "get":
      return stored === undefined
        ? {}
        : { value: stored.value, stamp: stored.stamp, origin: stored.origin, ...expiry };
    case "put":
      return { ...created, ...expiry };
    case "delete":
      return {};
    case "increment": {
      const counter = counterIn(stored);
      if (counter === undefined) return "not_integer";
      const sum = counter + BigInt(operation.by);
      if (sum > COUNTER_MAX || sum < -COUNTER_MAX) return "out_of_range";
      return { value: String(sum), ...created, ...expiry };
    }
  }
}

function writeOf(operation: KeyOperation, result: OperationOutcome): Written | "nothing" {
  switch (operation.op) {
    case "get":
      return "nothing";
    case "put":
      return {
        value: operation.value,
        expires: operation.expires,
        leaseMs: operation.lease_ms,
        leaseStamp: operation.lease_stamp,
      };
    case "delete":
      return {};
    case "increment":
      // An existing counter keeps its expiry time, which `resultOf` has copied into the result.
      return { value: result.value!, expires: result.expires };
  }
}

function bytesOf({ value }: OperationOutcome): number {
  return RESULT_BYTES + (value === undefined ? 0 : utf8Length(JSON.stringify(value)));
}

/** The approximate size of the stored results of a transaction or a `put_many`; 0 for other outcomes. */
export function resultChars(outcome: CommandResult): number {
  if (outcome.kind === "written_many") return RESULT_BYTES + outcome.created.length;
  if (outcome.kind !== "transacted") return 0;
  return outcome.results.reduce((sum, { value = "" }) => sum + RESULT_BYTES + value.length, 0);
}

/** Mixes the transaction-specific fields of an outcome into `hash`. */
export function hashOfTransaction(outcome: CommandResult, hash: number): number {
  if (outcome.kind === "obstructed") return hashText(String(outcome.key), hashText(outcome.obstacle, hash));
  if (outcome.kind !== "transacted") return hash;
  return outcome.results.reduce((sum, { value, stamp = 0, origin = "", isNew = false, deleted = 0 }) => {
    const kind = 4 * deleted + (value === undefined ? 2 : 0) + (isNew ? 1 : 0);
    return hashText(value ?? "", hashText(origin, hashNumber(stamp, hashNumber(kind, sum))));
  }, hashNumber(outcome.succeeded ? 1 : 0, hash));
}
