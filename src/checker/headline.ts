/** Tells a violation in one short sentence, for `check`, its timeline and the playground. @module */
import type { Operation } from "./history/history.ts";
import { showValue } from "./history/operation_text.ts";
import type { Violation } from "./verdict.ts";

/** The short sentence if the violation is a stale get, and otherwise the checker's own sentence. */
export function headlineOf({ judge, kind, sentence, operations }: Violation): string {
  const isAboutOrder = judge === "linearizability" || (judge === "kept_writes" && kind === "stale");
  const isPlain = operations.every(({ op, siblings, context }) =>
    op !== "compare_and_set" && !siblings && !context
  );
  return (isAboutOrder && isPlain ? staleGetText(operations) : undefined) ?? sentence;
}

/** The short sentence for operations that are not linearizable. */
export function violationText(operations: readonly Operation[]): string {
  return staleGetText(operations) ?? "No order of these requests explains their answers.";
}

/** Such as `got blue`. */
export function deedOf({ op, value }: Operation, name: (value: string) => string = showValue): string {
  if (op === "delete") return "deleted it";
  return `${op === "get" ? "got" : "put"} ${value === undefined ? "nothing" : name(value)}`;
}

function staleGetText(operations: readonly Operation[]): string | undefined {
  const get = operations.filter(({ op }) => op === "get").sort((a, b) => a.endedMs - b.endedMs).at(-1);
  if (get === undefined) return undefined;
  const before = operations.findLast(({ outcome, endedMs, value }) =>
    outcome === "ok" && endedMs < get.invokedMs && value !== get.value
  );
  if (before === undefined) return undefined;
  const name = shortName(get.value ?? "") === shortName(before.value ?? "") ? showValue : shortName;
  const key = shortName(get.key).replace(/^(\d+)$/, "key $1");
  return `A ${clientOf(get)} ${deedOf(get, name)} for ${key}, ` +
    `after a ${clientOf(before)} had already ${deedOf(before, name)}.`;
}

function clientOf({ coordinator }: Operation): string {
  return coordinator === "" ? "client" : `client of ${coordinator}`;
}

/** Of a key or value of `workload`, keeps only the number after the id of the run. */
function shortName(text: string): string {
  return showValue(text).replace(/^[0-9a-f]{8}[.-](\d+)…?$/, "$1");
}
