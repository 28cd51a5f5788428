/** Reads the table of hazards in `src/README.md`, and finds the tests of each hazard. @module */
import type { TestResult } from "../test/results.ts";

/** Extracts the hazard numbers, such as `H7`, from the table in a Markdown page. */
export function parseHazards(page: string): string[] {
  return [...page.matchAll(/^\| (H\d+) \| [^|]* \|$/gm)].map(([, number]) => number!);
}

/** The results of the tests whose names contain the number of a hazard. */
export function guardsOf(number: string, results: readonly TestResult[]): TestResult[] {
  return results.filter(({ name }) => new RegExp(`\\b${number}\\b`).test(name));
}

/** Whether all tests of a hazard were ignored, or there are none. */
export function isUnguarded(guards: readonly TestResult[]): boolean {
  return guards.every(({ outcome }) => outcome === "ignored");
}
