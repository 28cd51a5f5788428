/**
 * Checks that no value expires early (HAZARD H34). The check uses real time, and only keys that were never
 * deleted, so that nothing but expiry can have removed the value.
 * @module
 */
import { tell } from "./headline.ts";
import type { History, Operation } from "./history/history.ts";
import { describeOperation } from "./history/operation_text.ts";
import { isLostWithDisks } from "./kept_writes.ts";
import type { Violation } from "./verdict.ts";

/** What the store has promised about the expiry of values. */
export interface Lifetimes {
  /** The shortest TTL of each key whose value expires, in milliseconds. */
  readonly ttls: ReadonlyMap<string, number>;
  /** The TTL of one put, if it is known. Otherwise the TTL of its key counts. */
  readonly ttlOf?: ((put: Operation) => number | undefined) | undefined;
  /** How early a value may expire. */
  readonly earlyMsMax: number;
  /**
   * The clock skew that accumulates in each millisecond of the history. The accumulated skew is added to `earlyMsMax`.
   */
  readonly drift?: number;
}

/** Reports, for each key, a get that found the value gone too early. */
export function judgeExpiry(history: History, lifetimes: Lifetimes): Violation[] {
  const { ttls, earlyMsMax, drift = 0 } = lifetimes;
  const allowedMs = ({ endedMs }: Operation): number => earlyMsMax + Math.ceil(drift * endedMs);
  const ttlOf = (put: Operation): number => lifetimes.ttlOf?.(put) ?? ttls.get(put.key)!;
  // Count the TTL from the invocation of the put, which is the earliest time at which the TTL can have started.
  const deadlineOf = (put: Operation): number => put.invokedMs + ttlOf(put);
  const violations: Violation[] = [];
  for (const [key, operations] of Map.groupBy(history.operations, ({ key }) => key)) {
    const puts = operations.filter(({ op, outcome }) => op !== "get" && outcome !== "fail");
    if (!ttls.has(key) || puts.some(({ value }) => value === undefined)) continue;
    // Among siblings, a put with an older version may replace one with a newer version.
    if (puts.length > 1 && puts.some(({ context }) => context !== undefined)) continue;
    for (const get of operations) {
      const [put] = expiredBefore(get, puts, history).sort((a, b) => deadlineOf(a) - deadlineOf(b));
      if (put === undefined || get.endedMs >= deadlineOf(put) - allowedMs(get)) continue;
      const earlyMs = Math.floor(deadlineOf(put) - get.endedMs);
      const sentence = `a value with a TTL of ${ttlOf(put)} ms expired ${earlyMs} ms early, ` +
        `and at most ${allowedMs(get)} ms are allowed: ${describeOperation(put)}; ${describeOperation(get)}`;
      const headline = `${tell(get)}, ${earlyMs} ms before its value was to expire.`;
      violations.push({ judge: "expiry", headline, sentence, operations: [put, get] });
      break;
    }
  }
  return violations;
}

/**
 * The puts of which one must have expired, if the operation is a get that found a tombstone, or found nothing although
 * it had to see a put. A put that a visible one has replaced explains nothing.
 */
function expiredBefore(get: Operation, puts: readonly Operation[], history: History): Operation[] {
  if (get.op !== "get" || get.outcome !== "ok" || get.value !== undefined) return [];
  const visible = puts.filter((put) =>
    put.endedMs < get.invokedMs && put.required + get.required > history.copies &&
    !isLostWithDisks(put, history)
  );
  if (get.version === undefined && visible.length === 0) return [];
  return puts.filter((put) => !visible.some((other) => isOlder(put, other)));
}

function isOlder({ version }: Operation, { version: other }: Operation): boolean {
  return version !== undefined && other !== undefined && version.stamp < other.stamp;
}
