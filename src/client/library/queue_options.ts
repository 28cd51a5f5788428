/** Checks the arguments of the methods of a queue. Each function throws `QuartetError`. @module */
import { parseSpan } from "../../base/span_text.ts";
import { isFields, unknownField, wrongField } from "../../protocol/fields.ts";
import { TRANSACTION_PARTS_MAX, TTL_MS_MAX } from "../../protocol/limits.ts";
import { CONDITION_FIELDS } from "../../protocol/request_fields.ts";
import { parseTransaction } from "../../transport/codec/transaction.ts";
import { leaseTtlMs } from "./lease.ts";
import { describe, plainOptions } from "./options.ts";
import { copyFields, copyOperation, withoutFunctions } from "./plain_arguments.ts";
import { orThrow, QuartetError, refuse } from "./quartet_error.ts";
import type { Move } from "./queue_keys.ts";
import type { JobEnding, WorkOptions } from "./queue_types.ts";
import { refuseWrongBounds } from "./selection.ts";

/** The queue's own transactions have up to eight conditions and operations. */
const ENDING_PARTS_MAX = TRANSACTION_PARTS_MAX - 8;

/** The options of `work`, with their defaults. */
export interface WorkTerms {
  readonly concurrency: number;
  readonly attempts: number;
  readonly backoffMs: number;
  readonly ttlMs: number;
  readonly signal: AbortSignal | undefined;
}

export function workTermsOf(options: WorkOptions): WorkTerms {
  const { concurrency = 1, attempts = 5, backoff = 1000, ttl, signal } = plainOptions("queue.work", options);
  for (const [name, count] of Object.entries({ concurrency, attempts })) {
    const isCount = count === Infinity || (Number.isInteger(count) && count >= 1);
    if (!isCount) throw new QuartetError(wrongField(name, count, "a whole number from 1"));
  }
  const ttlMs = leaseTtlMs(ttl === undefined ? undefined : durationMs("ttl", ttl));
  return { concurrency, attempts, backoffMs: durationMs("backoff", backoff), ttlMs, signal };
}

/** Takes a negative number as 0, because it is what remains of a time that has passed. */
export function durationMs(name: string, given: number | string): number {
  const ms = typeof given === "string" ? parseSpan(given) : given;
  if (typeof ms === "number" && ms <= TTL_MS_MAX) return Math.max(0, Math.ceil(ms));
  throw new QuartetError(
    wrongField(name, given, 'milliseconds, or a duration such as "5m", up to ten years'),
  );
}

export function checkedText(name: string, text: string): string {
  if (typeof text === "string" && text !== "" && text.isWellFormed()) return text;
  return refuse(`${name} is ${describe(text)}, but must be text that is not empty`)!;
}

/** Copies an ending, and checks it now. Otherwise a mistake would show only when the job ends. */
export function checkedEnding(name: string, ending: JobEnding): Move {
  if (!isFields(ending)) refuse(`${name} takes an object with "if" and "then", not ${describe(ending)}`);
  const unknown = unknownField(ending, ["if", "then"], name);
  if (unknown !== undefined) throw new QuartetError(unknown);
  const { if: conditions = [], then = [] } = ending;
  if (!Array.isArray(conditions) || !Array.isArray(then)) refuse(`"if" and "then" of ${name} must be arrays`);
  for (const operation of then) if (operation?.op === "delete_range") refuseWrongBounds(operation);
  const copy = {
    if: conditions.map((condition) => withoutFunctions(copyFields(condition, CONDITION_FIELDS))),
    then: then.map((operation) => withoutFunctions(copyOperation(operation))),
  };
  const partCount = copy.if.length + copy.then.length;
  if (partCount > ENDING_PARTS_MAX) {
    refuse(`${name} takes at most ${ENDING_PARTS_MAX} conditions and operations`);
  }
  if (partCount > 0) orThrow(parseTransaction(copy));
  const written = copy.then.flatMap((each) =>
    each.op === "get" || each.op === "delete_range" ? [] : each.key
  );
  const twice = written.find((key, at) => written.indexOf(key) < at);
  if (twice !== undefined) refuse(`${name} writes the key ${describe(twice)} twice; write each key once`);
  return copy;
}
