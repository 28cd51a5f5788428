/** Decides what the run of one seed says about a planted bug. @module */
import { type Finding, PROVES_NOTHING } from "../../src/sim/run_judges.ts";

export type SeedOutcome =
  | { readonly kind: "passed" }
  /** A check has failed. `by` is a judge, `invariant`, or `simulator:` with the kind of its finding. */
  | { readonly kind: "noticed"; readonly by: string; readonly sentence: string }
  /** Broken code has thrown an error, or too few requests have succeeded. Neither shows wrong behaviour. */
  | { readonly kind: "crashed" | "inconclusive" }
  /** The process has exceeded its time limit, or has died. */
  | { readonly kind: "hung" | "died" };

/** Matches the name of any error but those that our own checks throw on purpose. */
const CRASH = /\b(?!Invariant|Corruption|Quartet)\w*Error\b/;

/**
 * Lets the first finding decide. A run goes on after an error, so later findings may be mere consequences: a replica
 * that keeps crashing fails every judge, and a step that an invariant has cut short may cause a crash.
 */
export function outcomeOf(findings: readonly Pick<Finding, "judge" | "kind" | "sentence">[]): SeedOutcome {
  if (findings.length === 0) return { kind: "passed" };
  const first = findings.find(({ kind }) => kind !== PROVES_NOTHING);
  if (first === undefined) return { kind: "inconclusive" };
  const { judge, kind, sentence } = first;
  if (judge !== "simulator") return { kind: "noticed", by: judge, sentence };
  if (CRASH.test(sentence)) return { kind: "crashed" };
  const isInvariant = kind === "invariant" || sentence.includes("InvariantError");
  return { kind: "noticed", by: isInvariant ? "invariant" : `simulator:${kind}`, sentence };
}
