/** The totals of `deno task operator`. @module */

/** See `SpanCounts`. */
export interface OperatorSummary {
  runCount: number;
  okCount: number;
  judgedCount: number;
  overBudgetCount: number;
  /** The seeds with a violation. */
  readonly failed: number[];
}

export function describeOperators({ judgedCount, okCount, overBudgetCount }: OperatorSummary): string {
  return `${judgedCount} of ${okCount} successful requests were judged in full, searches over budget: ${overBudgetCount}`;
}
