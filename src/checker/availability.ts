/**
 * Checks availability.
 *
 * If enough replicas were live, a request must succeed by its deadline, except for errors such as a full
 * disk. If all replicas of the key were live, no answer may be marked as possibly stale.
 *
 * Usually only a simulator knows how many replicas were live. Operations without `live` are not checked.
 * @module
 */
import { counted } from "../base/counted.ts";
import { tell } from "./headline.ts";
import type { History, Operation } from "./history/history.ts";
import { describeOperation } from "./history/operation_text.ts";
import type { Judgement, Violation } from "./verdict.ts";

/**
 * The error codes that must not occur while enough replicas are live. quartet's other codes are allowed, because they
 * report a result, a mistake of the client, or a limit such as a full disk. Unknown codes are allowed too, because a
 * history may come from another store.
 */
const UNEXCUSED = ["unavailable", "no_leader", "timeout", "connection_lost", "internal", "corrupt"];

/** Reports failed requests, slow requests and possibly stale answers despite enough live replicas. */
export function judgeAvailability(
  { operations, copies, deadlineMs = Infinity }: Pick<History, "operations" | "copies" | "deadlineMs">,
): Judgement {
  const violations: Violation[] = [];
  let judgedCount = 0;
  const accuse = (kind: string, operation: Operation, problem: string): void => {
    const sentence = `${describeOperation(operation)}${problem}`;
    const headline = `${tell(operation)}${mishapOf(kind, operation)}${problem}.`;
    violations.push({ judge: "availability", kind, headline, sentence, operations: [operation] });
  };
  for (const operation of operations) {
    const { required, live, maybeStale } = operation;
    if (live === undefined) continue;
    if (maybeStale && live >= copies) {
      accuse(
        "maybe_stale",
        operation,
        `, although its coordinator could reach all ${copies} replicas of the key`,
      );
    }
    if (required === 0 || live < required) continue;
    judgedCount++;
    const problem = problemOf(operation, deadlineMs);
    if (problem === undefined) continue;
    const needed = counted(required, "replica");
    accuse(
      "failed",
      operation,
      `${problem}, although it needed ${needed} and its coordinator could reach ${live}`,
    );
  }
  return {
    violations,
    measured: judgedCount === 0
      ? undefined
      : `no availability problem in ${counted(judgedCount, "request")} with enough live replicas`,
  };
}

/** The text that follows the description of a failed or slow operation; undefined if there is no problem. */
function problemOf({ outcome, code, invokedMs, endedMs }: Operation, deadlineMs: number): string | undefined {
  if (outcome === "ok") {
    const tookMs = endedMs - invokedMs;
    return tookMs > deadlineMs
      ? `, taking ${tookMs.toFixed(1)} ms instead of at most ${deadlineMs} ms`
      : undefined;
  }
  const isViolation = code === undefined ? outcome === "info" : UNEXCUSED.includes(code);
  return isViolation ? "" : undefined;
}

/** The words that a headline adds to say what was wrong with the answer. */
function mishapOf(kind: string, { outcome }: Operation): string {
  if (kind === "maybe_stale") return ", marked as maybe stale";
  return outcome === "ok" ? "" : " without success";
}
