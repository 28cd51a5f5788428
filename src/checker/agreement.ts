/**
 * Checks convergence from the outside, for a store that shows no versions: once `convergenceBoundMs` has
 * passed since the last fault and write, gets through all replicas must return the same value. That value
 * must come from a write of this run, if any was acknowledged. `judgeReadValues` reports values that nobody put.
 * @module
 */
import { counted } from "../base/counted.ts";
import { lastDisturbanceMs } from "./convergence.ts";
import { tell, tellAfter, tellBoth } from "./headline.ts";
import type { History, Operation } from "./history/history.ts";
import { describeOperation } from "./history/operation_text.ts";
import type { Judgement, Violation } from "./verdict.ts";

/** Reports at most one violation for each key that the run has written. */
export function judgeAgreement(history: History): Judgement {
  const { operations, replicas = [], convergenceBoundMs: boundMs } = history;
  if (boundMs === undefined || replicas.length === 0) {
    const unknown = "the header needs replicas and convergence_bound_ms: record another store with " +
      "workload --servers URLS --converge TIME, or check a quartet cluster with --model quorum";
    return { violations: [], unknown };
  }
  const dueMs = lastDisturbanceMs(history) + boundMs;
  const when = `more than ${boundMs} ms after the last write`;
  const violations: Violation[] = [];
  let unknown = operations.some(isAcknowledged) ? undefined : "no write was acknowledged";
  const written = [...Map.groupBy(operations, ({ key }) => key)].filter(([, list]) =>
    list.some(isWriteOfRun)
  );
  for (const [key, list] of written) {
    const gets = list.filter(({ op, outcome, invokedMs }) =>
      op === "get" && outcome === "ok" && invokedMs > dueMs
    );
    const violation = disagreement(gets, when) ?? loss(gets[0], list, when);
    if (violation) violations.push(violation);
    const silent = replicas.find((replica) => !gets.some(({ coordinator }) => coordinator === replica));
    if (silent !== undefined) unknown ??= `${silent} answered no get of key ${key} ${when}`;
  }
  const measured = `${counted(replicas.length, "replica")} agreed on ${counted(written.length, "key")} ` +
    `${boundMs} ms after the last write`;
  return { violations, unknown, measured };
}

/**
 * Whether the operation is a write of this run that may have taken effect. A write that ends at time 0 is left out,
 * because it stands for data that existed before the run.
 */
function isWriteOfRun({ op, outcome, endedMs }: Operation): boolean {
  return op !== "get" && outcome !== "fail" && endedMs > 0;
}

function isAcknowledged(operation: Operation): boolean {
  return isWriteOfRun(operation) && operation.outcome === "ok";
}

function disagreement([first, ...others]: readonly Operation[], when: string): Violation | undefined {
  const other = others.find(({ value }) => value !== first!.value);
  if (!first || !other) return undefined;
  return {
    judge: "convergence",
    headline: `${tellBoth(first, other)}, ${when}.`,
    sentence: `${describeOperation(first)}, but ${describeOperation(other)}, both ${when}`,
    operations: [first, other],
  };
}

/** Reports a get that finds nothing, or data from before the run, although a write was acknowledged. */
function loss(get: Operation | undefined, ofKey: readonly Operation[], when: string): Violation | undefined {
  const lost = ofKey.findLast(isAcknowledged);
  if (!get || !lost) return undefined;
  const sources = ofKey.filter(({ op, value }) => op !== "get" && value === get.value);
  const earlier = sources.find(({ endedMs }) => endedMs === 0);
  if (sources.some(isWriteOfRun) || (get.value !== undefined && !earlier)) return undefined;
  return {
    judge: "convergence",
    kind: "lost",
    headline: earlier
      ? `${tell(get)}, a value from before the run, ${when}.`
      : `${tellAfter(get, lost)}, ${when}.`,
    sentence: `${describeOperation(get)}, ${when}, although ${describeOperation(lost)}`,
    operations: [...(earlier ? [earlier] : []), lost, get],
  };
}
