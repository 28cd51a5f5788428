/** The results in a report, with functions that find its failures and omissions. @module */
import { BUG_NAMES, type BugName } from "../planted/bugs.ts";
import type { OperatorSummary } from "../soak/operator_summary.ts";
import type { SoakSummary } from "../soak/soak_tally.ts";
import { isUnguarded } from "./hazard.ts";
import type { Surroundings } from "./surroundings.ts";
import type { TestKind } from "./test_kind.ts";
import type { TestResult } from "../test/results.ts";

/** The output of a child process, and its exit code. */
export interface Ended<T> {
  readonly value: T;
  readonly exitCode: number;
}

/** The part of `client sim --score --json` that a report uses. */
export interface Scores {
  readonly scores: readonly {
    readonly scenario: string;
    readonly ok: boolean;
    readonly problems: readonly string[];
    readonly requests: number;
    readonly unanswered: number;
    /** The number of messages between replicas. */
    readonly messages: number;
    readonly median_ms: number;
    readonly p99_ms: number;
    readonly leaderless_ms: number;
  }[];
}

/** A test with its kind. */
export interface KindResult extends TestResult {
  readonly kind: TestKind;
}

/** The data of one report. */
export interface ReportData {
  readonly surroundings: Surroundings;
  /** Only tests whose path or name contains this text were run. If undefined, all tests were run. */
  readonly filter: string | undefined;
  readonly tests: readonly KindResult[];
  readonly testSeconds: number;
  readonly soak: Ended<SoakSummary>;
  readonly operators: OperatorSummary;
  readonly scores: Ended<Scores>;
  /** The number of bugs that can be planted. */
  readonly bugCount: number;
  readonly hazards: readonly { readonly number: string; readonly guards: readonly TestResult[] }[];
}

/** The planted bugs that tests have found. The name of such a test contains "planted bug NAME". */
export function bugsFoundBy(tests: readonly TestResult[]): BugName[] {
  const named = tests.filter(({ outcome }) => outcome === "passed")
    .map(({ name }) => /planted bug (\w+)/.exec(name)?.[1]);
  return BUG_NAMES.filter((bug) => named.includes(bug));
}

/** A sentence about the failure of the simulated runs; empty if they passed. */
export function soakProblemsOf({ value: { failed, runCount }, exitCode }: Ended<SoakSummary>): string[] {
  if (failed.length > 0) return [`${failed.length} of ${runCount} simulated runs failed`];
  if (exitCode !== 0) return [`the simulated runs ended with exit code ${exitCode}, but none failed`];
  return [];
}

/** A sentence that names the failed seeds of the operator; empty if they passed. */
export function operatorProblemsOf({ failed }: OperatorSummary): string[] {
  return failed.length > 0 ? [`seeds of the operator failed: ${failed.join(", ")}`] : [];
}

/** One sentence for each kind of failure; empty if everything passed. */
export function problemsOf({ tests, soak, operators, scores }: ReportData): string[] {
  const failed = tests.filter(({ outcome }) => outcome === "failed").length;
  const worse = scores.value.scores.filter(({ ok }) => !ok);
  return [
    ...(failed > 0 ? [`${failed} of ${tests.length} tests failed`] : []),
    ...(tests.length === 0 ? ["no test ran"] : []),
    ...soakProblemsOf(soak),
    ...operatorProblemsOf(operators),
    ...(worse.length > 0 ? [`${worse.length} of ${scores.value.scores.length} scored scenarios failed`] : []),
    ...(worse.length === 0 && scores.exitCode !== 0
      ? [`the scoring run ended with exit code ${scores.exitCode}, but no scenario failed`]
      : []),
  ];
}

/** One sentence for each part that the report leaves out; empty if the report is complete. */
export function omissionsOf({ filter, hazards }: ReportData): string[] {
  const unguarded = hazards.filter(({ guards }) => isUnguarded(guards)).map(({ number }) => number);
  return [
    ...(filter === undefined ? [] : [`only tests that match \`${filter}\` ran`]),
    ...(filter === undefined && unguarded.length > 0 ? [`no test of ${unguarded.join(", ")} ran`] : []),
  ];
}
