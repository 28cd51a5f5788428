/**
 * Checks the session guarantees: read your writes, monotonic reads, monotonic writes, writes follow reads
 * (Terry et al. 1994).
 *
 * All four guarantees have the same form: within a session, an operation on a key must not read or write an
 * older version than earlier operations did. Concurrent operations are not compared.
 * @module
 */
import { counted } from "../../base/counted.ts";
import { tellAfter } from "../headline.ts";
import type { History, Operation } from "../history/history.ts";
import { smallestWrong } from "../history/minimal.ts";
import { describeOperation } from "../history/operation_text.ts";
import type { Judgement, Violation } from "../verdict.ts";
import { type Touch, Touches } from "./touches.ts";
import { type Demand, operationsOf, WriteOrder } from "./write_order.ts";

/** The maximum number of cycle steps that one message describes after the first step. */
const SHOWN_MAX = 4;

/** Reports each broken guarantee. Without versions, reports at most one cycle for each key. */
export function judgeSessions({ operations }: Pick<History, "operations">): Judgement {
  const touches = new Touches(operations);
  const violations: Violation[] = [];
  for (const order of writeOrders(operations, touches).values()) {
    for (const demand of order.broken) {
      const sentence = `${describeOperation(demand.later.operation)}, ${brokenBy(demand)}`;
      const kind = [demand.later, demand.earlier].map(({ operation }) =>
        operation.op === "get" ? "read" : "write"
      ).join("_after_");
      const headline = brokenHeadline(demand.later.operation, demand.earlier.operation);
      violations.push({ judge: "sessions", kind, headline, sentence, operations: operationsOf([demand]) });
    }
    const cycle = order.shortestCycle();
    if (cycle) violations.push(cycleViolation(cycle));
  }
  const staleCount = operations.filter(({ maybeStale }) => maybeStale).length;
  return {
    violations,
    unknown: touches.unknown,
    measured: `${counted(new Set(operations.map(sessionOf)).size, "session")} with all guarantees`,
    exempt: staleCount === 0 ? [] : [`${counted(staleCount, "get")} marked maybe_stale`],
  };
}

/**
 * Reduces a cycle of constraints to as few operations as possible, and describes the result. The cycle can become
 * shorter, because removing an operation from the middle of a session merges two constraints into one.
 */
function cycleViolation(cycle: readonly Demand[]): Violation {
  const cycleOf = (operations: readonly Operation[]): readonly Demand[] | undefined =>
    new WriteOrder(sessionDemands(operations, new Touches(operations))).shortestCycle();
  const operations = smallestWrong(operationsOf(cycle), (subset) => cycleOf(subset) !== undefined);
  return {
    judge: "sessions",
    kind: "cycle",
    ...explainCycle(cycleOf(operations) ?? cycle),
    operations,
  };
}

/** The name of an operation's session. If the operation names no session, its client counts as the session. */
export function sessionOf({ session, client }: Operation): string {
  return session === undefined ? `client ${client}` : `session ${session}`;
}

/**
 * Expresses the session guarantees as ordering constraints: an operation on a key must not read or write an
 * older version than the session's last completed operation on the key. With siblings, a put need not replace
 * the previous put, so a get is compared with the session's last get and with all of the session's writes
 * since then. A get that may be stale is not constrained itself, but later operations are still compared with
 * the operations before that get.
 */
function* sessionDemands(operations: readonly Operation[], touches: Touches): Generator<Demand> {
  const bySessionAndKey = new Map<string, Touch[]>();
  for (const operation of [...operations].sort((a, b) => a.invokedMs - b.invokedMs)) {
    const later = operation.outcome === "ok" ? touches.of(operation) : undefined;
    if (!later) continue;
    const name = JSON.stringify([sessionOf(operation), operation.key]);
    const before = bySessionAndKey.get(name) ?? [];
    const isLatestEnough = !later.descent.hasContexts || operation.op !== "get";
    const isExcused = operation.maybeStale === true;
    for (let index = before.length - 1; index >= 0 && !isExcused; index--) {
      const earlier = before[index]!;
      if (earlier.operation.endedMs > operation.invokedMs) continue;
      yield { earlier, later };
      if (earlier.operation.maybeStale) continue;
      if (isLatestEnough || earlier.operation.op === "get") break;
    }
    before.push(later);
    bySessionAndKey.set(name, before);
  }
}

/** The ordering constraints of all sessions, grouped by key. */
export function writeOrders(
  operations: readonly Operation[],
  touches: Touches,
): ReadonlyMap<string, WriteOrder> {
  const demands = Map.groupBy(sessionDemands(operations, touches), ({ later }) => later.operation.key);
  return new Map([...demands].map(([key, list]) => [key, new WriteOrder(list)]));
}

function brokenHeadline(later: Operation, earlier: Operation): string {
  const told = tellAfter(later, earlier, "its session");
  return later.op === "get" ? `${told}.` : `${told}, but the earlier write wins.`;
}

function brokenBy({ earlier, later }: Demand): string {
  const before = describeOperation(earlier.operation);
  const wasRead = earlier.operation.op === "get";
  const isRead = later.operation.op === "get";
  if (isRead && wasRead) {
    return `although its session had already read a newer value: ${before} (monotonic reads)`;
  }
  if (isRead) return `although its session had already written a newer value: ${before} (read your writes)`;
  if (wasRead) return `with an older version than its session had read: ${before} (writes follow reads)`;
  return `with an older version than its session had written: ${before} (monotonic writes)`;
}

/** Explains a cycle, beginning with the constraint whose later operation ended last. */
function explainCycle(cycle: readonly Demand[]): Pick<Violation, "headline" | "sentence"> {
  const [last, ...others] = [...cycle].sort((a, b) => b.later.operation.endedMs - a.later.operation.endedMs);
  const sequence = ({ earlier, later }: Demand): string =>
    `"${describeOperation(earlier.operation)}" before "${describeOperation(later.operation)}"`;
  const more = others.length > SHOWN_MAX ? [`${others.length - SHOWN_MAX} more steps`] : [];
  const sentence = `sessions saw the writes in contradictory orders: ${sequence(last!)}, but ${
    [...others.slice(0, SHOWN_MAX).map(sequence), ...more].join(", and ")
  }`;
  const told = tellAfter(last!.later.operation, last!.earlier.operation, "its session");
  return { headline: `${told}, but other requests show these writes in the opposite order.`, sentence };
}
