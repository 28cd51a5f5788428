/**
 * Checks linearizability: every operation appears to take effect at one moment between its invocation and its
 * end.
 *
 * **Idea.** Each key is a register, and linearizability is local: a history is linearizable if and only if
 * the operations of each key are (Herlihy and Wing 1990, theorem 1). So keys are checked one by one, with
 * many small searches instead of a large one. The search for one key visits the beginnings and ends of
 * operations in order of time, and keeps a set of *configurations*. Each configuration consists of a possible
 * content of the register, and the open operations that already have a position in the order. An operation
 * must have a position by its end. Otherwise the search places open operations one after the other until
 * that operation is placed. The other open operations can wait (Lowe's just-in-time linearization, 2017;
 * Wing and Gong 1993 describe the search without it). Equal configurations are merged. If no configuration is
 * left, no order fits.
 *
 * ```
 * client 1  |--put a--|        |--put b--|
 * client 2       |---get a---|     |---get a---|
 *           0  {nothing}
 *             put a begins      {nothing}
 *             get begins        {nothing}
 *             put a ends        {a, get placed}     after put a the get fits too
 *             get ends          {a}
 *             put b begins      {a}
 *             get begins        {a, get placed}     the get may come before put b, so it is placed at once
 *             put b ends        {b, get placed}
 *             get ends          {b}                 linearizable
 * ```
 *
 * **Unknown outcomes.** A write without an answer may take effect at any later time, or never, and so stays
 * open forever and need not be placed. Each such write would double the number of configurations. But such a
 * write matters only if the next operation reads its value. If another write follows, omitting the first
 * write changes nothing. So the search places such a write only directly before a read of its value. Gets
 * that failed or have an unknown outcome are ignored. A compare-and-set that failed with `conflict` has read
 * a value other than the expected one.
 *
 * **Three more reductions, all exact.** A get changes nothing, so a get that fits is placed at once. A put
 * or delete whose value no later operation reads is placed only at its end or just before another put or
 * delete. The exception is a write that may explain a failed compare-and-set. A configuration is dropped on
 * overwriting a value that an operation must still read, unless an operation writes this value again. If each
 * value is written only once, as in generated workloads, few choices remain.
 *
 * **Pitfalls.** (1) Intervals that touch are concurrent: clocks are coarse, and a false positive is worse
 * than a missed violation. (2) The problem is NP-complete (Gibbons and Korach 1997). Equal values and many
 * concurrent writers can make the search very long, so a budget of steps ends it with `unknown`. (3) If a
 * history ends in the middle of a put, the outcome of the put is unknown. (4) A part of a history may have
 * violations that the whole history does not have: without a put, a get of its value is wrong.
 * `history/minimal.ts` removes only writes that no remaining operation reads.
 *
 * **References.** Herlihy and Wing, *Linearizability*, TOPLAS 1990. Wing and Gong, *Testing and verifying
 * concurrent objects*, JPDC 1993. Gibbons and Korach, *Testing shared memories*, SIAM J. Comput. 1997. Lowe,
 * *Testing for linearizability*, Concurrency and Computation 2017. Comparable tools are Athalye's porcupine
 * and Kingsbury's Knossos.
 * @module
 */
import { impossibleRead, tell, tellAfter } from "../headline.ts";
import type { History, Operation } from "../history/history.ts";
import { smallestWrong, withWriters } from "../history/minimal.ts";
import { describeOperation, describeOperations, showValue } from "../history/operation_text.ts";
import type { Judgement, Violation } from "../verdict.ts";
import { linearize } from "./linearization.ts";
import { hasLost } from "./register.ts";
import { explainTwoValues } from "./two_values.ts";

/** Maximum number of search steps for a whole history. A million steps take about a second. */
const STEPS_MAX = 5_000_000;

/** Limit on the total steps of all attempts to reduce one violation. */
const TRIAL_STEPS_MAX = 5_000_000;

/** Maximum number of keys for which a violation is reported. */
const REPORTED_MAX = 3;

/** Reports the first keys that are not linearizable, with one violation for each. */
export function judgeLinearizability(
  { operations }: Pick<History, "operations">,
  stepsMax: number = STEPS_MAX,
): Judgement {
  const budget = { steps: stepsMax };
  const keys = Map.groupBy(operations, ({ key }) => key);
  const wrong: { readonly atMs: number; readonly operations: readonly Operation[] }[] = [];
  let unknownCount = 0;
  let firstUnknown = "";
  const several = operations.find(({ siblings }) => siblings);
  for (const [key, list] of keys) {
    if (list.some(({ siblings }) => siblings)) continue;
    const linearization = linearize(list, budget);
    if (linearization.outcome === "none") wrong.push({ atMs: linearization.atMs, operations: list });
    else if (linearization.outcome === "exhausted") {
      if (unknownCount++ === 0) firstUnknown = key;
    }
  }
  const reported = wrong.sort((a, b) => a.atMs - b.atMs).slice(0, REPORTED_MAX);
  const unknown = [
    ...(unknownCount === 0 ? [] : [
      `${unknownCount} of ${keys.size} keys (the first is ${firstUnknown}) were not fully ` +
      `checked: the search gave up after ${stepsMax} steps`,
    ]),
    ...(several ? [`${describeOperation(several)}, but linearizability needs a single value`] : []),
  ];
  return {
    violations: reported.map(({ operations: list, atMs }) => violationOf(list, atMs)),
    ...(unknown.length > 0 && { unknown: unknown.join("; ") }),
    ...(unknownCount > 0 && { isOverBudget: true }),
    measured: "every key is linearizable",
  };
}

function violationOf(operations: readonly Operation[], atMs: number): Violation {
  const budget = { steps: TRIAL_STEPS_MAX };
  const isWrong = (subset: readonly Operation[]): boolean => linearize(subset, budget).outcome === "none";
  // First try without the operations invoked after `atMs`, the time at which the search failed. They are seldom part of
  // the violation. But they can be, because the search rejects an order early if it overwrites a value that a later
  // operation must read.
  const early = withWriters(operations.filter(({ invokedMs }) => invokedMs <= atMs), operations);
  const smallest = [...smallestWrong(isWrong(early) ? early : operations, isWrong)]
    .sort((a, b) => a.invokedMs - b.invokedMs);
  return { judge: "linearizability", ...explain(smallest), operations: smallest };
}

/** Explains why the last read contradicts the other operations. */
function explain(operations: readonly Operation[]): Pick<Violation, "kind" | "headline" | "sentence"> {
  const reads = operations.filter(({ op, outcome }) => {
    const hasCompared = op === "compare_and_set" && outcome !== "info";
    return op === "get" || hasCompared;
  });
  const last = reads.sort((a, b) => a.endedMs - b.endedMs).at(-1)!;
  const others = operations.filter((operation) => operation !== last);
  const read = describeOperation(last);
  const list = describeOperations(others);
  const found = last.op === "get" ? last.value : last.expected;
  const before = others.findLast(({ outcome, endedMs, value }) =>
    outcome === "ok" && endedMs < last.invokedMs && (hasLost(last) || value !== found)
  );
  const fallback = {
    headline: `${before ? tellAfter(last, before) : tell(last)}; no order of the requests explains this.`,
    sentence: `${read}, but no order of the other operations on key ${last.key} explains this: ${list}`,
  };
  if (hasLost(last)) return fallback;
  const [writers, rest] = partition(others, ({ op, value }) => op !== "get" && value === found);
  if (rest.length === 0 && found !== undefined) {
    if (writers.length === 0) {
      return {
        kind: "unwritten",
        headline: impossibleRead(last, found, "unwritten"),
        sentence: `${read}, but no client had put ${showValue(found)}`,
      };
    }
    if (writers.every(({ invokedMs }) => invokedMs > last.endedMs)) {
      return {
        kind: "early",
        headline: impossibleRead(last, found, "early"),
        sentence: `${read}, but this value was written only later: ${list}`,
      };
    }
  }
  const [between] = rest;
  const isStale = rest.length === 1 && between!.op !== "get" && between!.endedMs < last.invokedMs &&
    writers.every(({ endedMs }) => endedMs < between!.invokedMs);
  if (!isStale) return explainTwoValues(operations) ?? fallback;
  const after = writers.map((writer) => `, after ${describeOperation(writer)}`).join("");
  return {
    kind: "stale",
    headline: `${tellAfter(last, between!)}.`,
    sentence: `${read}, although before that, ${describeOperation(between!)}${after}`,
  };
}

function partition<T>(list: readonly T[], isFirst: (item: T) => boolean): [T[], T[]] {
  return [list.filter(isFirst), list.filter((item) => !isFirst(item))];
}
