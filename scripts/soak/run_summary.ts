/** The summary of one simulated run, which a soak test worker prints as a line of JSON. @module */
import type { MarkCounts } from "../../src/base/mark.ts";
import type { Op, Operation } from "../../src/checker/history/history.ts";
import type { RunResult } from "../../src/sim/run_judges.ts";

/** The counters of one run, which a soak test sums over all runs. */
export interface RunCounts {
  readonly operationCount: number;
  readonly okCount: number;
  readonly simulatedMs: number;
  readonly overBudgetCount: number;
  /** The number of operations by type and outcome. Unlike `operationCount`, includes the final reads. */
  readonly operations: Readonly<Partial<Record<Op, Readonly<Record<Operation["outcome"], number>>>>>;
  /** The number of faults that happened, by kind. */
  readonly faults: Readonly<Record<string, number>>;
  /** For each checker, the number of histories checked and the number of runs with a violation. */
  readonly judges: Readonly<
    Record<string, { readonly historyCount: number; readonly objectionCount: number }>
  >;
}

/** The result of one run. */
export interface RunSummary extends RunCounts {
  readonly seed: number;
  /** The first finding, or the error that ended the run. */
  readonly wrong?: string;
  /** Whether the run was aborted because the simulator or the code under test threw an error. */
  readonly isBroken?: true;
  readonly trace: string;
  /** The marks that the run reached. */
  readonly marks: readonly string[];
}

/** The counts before the first run. */
export const NO_COUNTS: RunCounts = {
  operationCount: 0,
  okCount: 0,
  simulatedMs: 0,
  overBudgetCount: 0,
  operations: {},
  faults: {},
  judges: {},
};

/** Summarises a run. */
export function summariseRun(result: RunResult, marks: MarkCounts): RunSummary {
  const { scenario, findings, histories, judgedCounts, trace, operationCount, okCount, simulatedMs } = result;
  const operations: Partial<Record<Op, Record<Operation["outcome"], number>>> = {};
  for (const { op, outcome } of [...histories.values()].flatMap((history) => history.operations)) {
    (operations[op] ??= { ok: 0, fail: 0, info: 0 })[outcome]++;
  }
  const objecting = new Set(findings.map(({ judge }) => judge));
  const judges = [...new Set([...judgedCounts.keys(), ...objecting])].map((judge) => [
    judge,
    { historyCount: judgedCounts.get(judge) ?? 0, objectionCount: objecting.has(judge) ? 1 : 0 },
  ]);
  return {
    seed: scenario.seed,
    ...(findings[0] && { wrong: findings[0].sentence }),
    trace,
    operationCount,
    okCount,
    simulatedMs,
    overBudgetCount: result.overBudgetCount,
    operations,
    faults: Object.fromEntries(result.faultCounts),
    judges: Object.fromEntries(judges),
    marks: [...marks.keys()],
  };
}

/** Summarises a run that threw an error. */
export function brokenRun(seed: number, cause: unknown): RunSummary {
  return {
    ...NO_COUNTS,
    seed,
    wrong: `the run ended with an error: ${cause}`,
    isBroken: true,
    trace: "",
    marks: [],
  };
}
