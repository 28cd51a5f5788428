/**
 * Types for the findings of one checker, and for the combined verdict of all checkers of a consistency model.
 * @module
 */
import type { Operation } from "./history/history.ts";

/** The names of all checkers. */
export const JUDGES = [
  "linearizability",
  "kept_writes",
  "read_values",
  "sessions",
  "causality",
  "convergence",
  "availability",
  "expiry",
] as const;

/** The name of a checker. */
export type JudgeName = typeof JUDGES[number];

/** One violation of the model. */
export interface Violation {
  readonly judge: JudgeName;
  /** The kind of violation, if the checker reports several kinds. Absent for the checker's only or most common kind. */
  readonly kind?: string;
  /** The violation in one short sentence. */
  readonly headline?: string;
  /** The violation in full, with times and versions. */
  readonly sentence: string;
  /** Operations that show the violation; empty if only replica states are wrong. */
  readonly operations: readonly Operation[];
}

/** The findings of one checker. */
export interface Judgement {
  readonly violations: readonly Violation[];
  /** The reason for an incomplete check; absent if the check was complete. */
  readonly unknown?: string;
  /** Whether a search gave up because it exceeded its budget. */
  readonly isOverBudget?: true;
  /** A summary of what was checked, shown if the verdict is `ok`. */
  readonly measured?: string;
  /** The operations that the model excuses, such as "3 gets marked maybe_stale"; shown if the verdict is `ok`. */
  readonly exempt?: readonly string[];
}

/** The verdict on a history under a model. `sentence` explains the verdict. */
export type Verdict =
  | { readonly outcome: "ok"; readonly sentence: string }
  | { readonly outcome: "unknown"; readonly sentence: string }
  | {
    readonly outcome: "violated";
    /** The sentence of the first violation. */
    readonly sentence: string;
    /** All reported violations. The timeline marks the operations of the first one. */
    readonly violations: readonly [Violation, ...Violation[]];
  };
