/**
 * Checks that no value expires early (HAZARD H34). The check uses real time, and only keys that were written
 * once, so that nothing but expiry can have removed the value.
 * @module
 */
import { tell } from "./headline.ts";
import type { History, Operation } from "./history/history.ts";
import { describeOperation } from "./history/operation_text.ts";
import { isLostWithDisks } from "./kept_writes.ts";
import type { Violation } from "./verdict.ts";

/** What the store has promised about the expiry of values. */
export interface Lifetimes {
  /** The TTL of each key whose value expires, in milliseconds. */
  readonly ttls: ReadonlyMap<string, number>;
  /** How early a value may expire. */
  readonly earlyMsMax: number;
  /**
   * The clock skew that accumulates in each millisecond of the history. The accumulated skew is added to `earlyMsMax`.
   */
  readonly drift?: number;
}

/** Reports, for each key, a get that found the value gone too early. */
export function judgeExpiry(history: History, { ttls, earlyMsMax, drift = 0 }: Lifetimes): Violation[] {
  const allowedMs = ({ endedMs }: Operation): number => earlyMsMax + Math.ceil(drift * endedMs);
  const violations: Violation[] = [];
  for (const [key, operations] of Map.groupBy(history.operations, ({ key }) => key)) {
    const ttlMs = ttls.get(key);
    const [put, ...others] = operations.filter(({ op, outcome }) => op !== "get" && outcome !== "fail");
    if (ttlMs === undefined || put?.value === undefined || others.length > 0) continue;
    // Count the TTL from the invocation of the put, which is the earliest time at which the TTL can have started.
    const deadlineMs = put.invokedMs + ttlMs;
    const get = operations.find((each) =>
      showsRemoval(each, put, history) && each.endedMs < deadlineMs - allowedMs(each)
    );
    if (get === undefined) continue;
    const sentence = `a value with a TTL of ${ttlMs} ms expired ${Math.floor(deadlineMs - get.endedMs)} ms ` +
      `early, and at most ${allowedMs(get)} ms are allowed: ${describeOperation(put)}; ${
        describeOperation(get)
      }`;
    const headline = `${tell(get)}, ${
      Math.floor(deadlineMs - get.endedMs)
    } ms before its value was to expire.`;
    violations.push({ judge: "expiry", headline, sentence, operations: [put, get] });
  }
  return violations;
}

/**
 * Whether an operation is a get that found a tombstone, or found nothing although the put had ended before, their
 * quorums overlap, and no lost disk explains the result.
 */
function showsRemoval(get: Operation, put: Operation, history: History): boolean {
  if (get.op !== "get" || get.outcome !== "ok" || get.value !== undefined) return false;
  if (get.version !== undefined) return true;
  return put.endedMs < get.invokedMs && put.required + get.required > history.copies &&
    !isLostWithDisks(put, history);
}
