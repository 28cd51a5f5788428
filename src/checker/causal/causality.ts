/**
 * Checks causality across sessions: once a client has read a write, the client also sees all writes that the
 * writer had seen. Without siblings, a single total order of the writes must explain all reads.
 *
 * `patterns.ts` finds a violation. This file reduces the violation to a small set of operations, and explains
 * the result.
 * @module
 */
import { tellAfter } from "../headline.ts";
import type { History, Operation } from "../history/history.ts";
import { smallestWrong, withWriters } from "../history/minimal.ts";
import { describeOperation, describeOperations } from "../history/operation_text.ts";
import type { Judgement, Violation } from "../verdict.ts";
import { findPattern, type Pattern, type Step } from "./patterns.ts";

/** The maximum number of cycle steps that one message describes. */
const SHOWN_MAX = 4;

/** Reports at most one violation of causality. `sessions.ts` checks the guarantees of single sessions. */
export function judgeCausality({ operations }: Pick<History, "operations">): Judgement {
  const { pattern, ...gaps } = findPattern(operations);
  return {
    violations: pattern ? [violationOf(operations, pattern)] : [],
    ...gaps,
    measured: "all reads respect causality",
  };
}

function violationOf(operations: readonly Operation[], pattern: Pattern): Violation {
  // The subset must show the same kind of pattern. Why: without some operations, the history may have a
  // different violation.
  const isWrong = (subset: readonly Operation[]): boolean =>
    findPattern(subset).pattern?.kind === pattern.kind;
  const some = withWriters(pattern.witness, operations);
  const smallest = [...smallestWrong(isWrong(some) ? some : operations, isWrong)]
    .sort((a, b) => a.invokedMs - b.invokedMs);
  const found = findPattern(smallest).pattern ?? pattern;
  return {
    judge: "causality",
    kind: found.kind,
    headline: patternHeadline(found),
    sentence: sentenceOf(found, smallest),
    operations: smallest,
  };
}

function patternHeadline(pattern: Pattern): string {
  if (pattern.kind === "own_cause") {
    return "A client got a value that was written only as a result of that get.";
  }
  if (pattern.kind === "no_order") return "No single order of all writes explains what the clients got.";
  const { later, earlier } = pattern;
  const told = tellAfter(later, earlier);
  return later.op === "get"
    ? `${told}, which causally precedes this get.`
    : `${told}, but the causally earlier write wins.`;
}

function sentenceOf(pattern: Pattern, operations: readonly Operation[]): string {
  if (pattern.kind === "own_cause") return ownCauseSentence(pattern.cycle);
  if (pattern.kind === "no_order") return noOrderSentence(pattern.steps);
  const { kind, later, earlier } = pattern;
  const links = operations.filter((each) => each !== earlier && each !== later);
  const path = links.length === 0 ? "" : `, as these operations show: ${describeOperations(links)}`;
  const overwriting = kind === "overwritten" ? ", overwriting this value" : "";
  const name = {
    missing: "a missed write",
    overwritten: "an overwritten value",
    older: "an older version",
  }[kind];
  const before = `${describeOperation(earlier)}${overwriting}${path}`;
  return `${describeOperation(later)}, although before that, ${before} (${name})`;
}

/** Explains a causal cycle, beginning with a get that returned a write that causally depends on that get. */
function ownCauseSentence(cycle: readonly Operation[]): string {
  const begin = cycle.findIndex(({ op }, index) => op === "get" && cycle.at(index - 1)!.op !== "get");
  const [read, ...others] = [...cycle.slice(begin), ...cycle.slice(0, begin)];
  return `${describeOperation(read!)}, but this value was written only as a result of this get: ${
    describeOperations(others)
  } (its own cause)`;
}

function noOrderSentence(steps: readonly Step[]): string {
  const shown = steps.slice(0, SHOWN_MAX).map(({ from, to, because }) => {
    const one = describeOperation(from);
    const two = describeOperation(to);
    return because
      ? `"${one}" must come before "${two}", because ${describeOperation(because)}`
      : `"${one}" happened before "${two}"`;
  });
  const more = steps.length > SHOWN_MAX ? [`${steps.length - SHOWN_MAX} more steps`] : [];
  return `no single order of all writes explains the reads: ${
    [...shown, ...more].join("; ")
  } (no order of all writes)`;
}
