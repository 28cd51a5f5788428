/** A violation of a tidy rule, with its position in the sources. @module */

/** The position and the description of a violation, and how to fix it. */
export interface Problem {
  readonly path: string;
  /** The number of the line, counted from 1. */
  readonly line: number;
  readonly rule: string;
  readonly wayOut: string;
}

/** Formats a problem as one line that begins with `path:line`, so that editors can jump to the location. */
export function describeProblem({ path, line, rule, wayOut }: Problem): string {
  return `${path}:${line}: ${rule}. Fix: ${wayOut}.`;
}
