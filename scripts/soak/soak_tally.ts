/** Aggregates the results of all runs in a soak test. @module */
import { OPS } from "../../src/checker/history/history.ts";
import { FAULT_KINDS } from "../../src/sim/scenario/scenario.ts";
import { NO_COUNTS, type RunCounts, type RunSummary } from "./run_summary.ts";

/** The maximum number of trace hashes in a summary. */
const TRACE_COUNT = 10;

/** A run that failed. */
export type FailedRun = Required<Pick<RunSummary, "seed" | "wrong">> & Pick<RunSummary, "isBroken">;

/** The totals over all runs of a soak test. */
export interface SoakSummary extends RunCounts {
  readonly runCount: number;
  readonly seconds: number;
  /** The failed runs, sorted by seed. */
  readonly failed: readonly FailedRun[];
  /** For each mark in the sources, the number of runs that reached it. */
  readonly marks: Readonly<Record<string, number>>;
  /** The trace hashes of the runs with the lowest seeds. */
  readonly traces: readonly Pick<RunSummary, "seed" | "trace">[];
}

/** Numbers by name, possibly nested. */
interface Counts {
  [name: string]: number | Counts;
}

/** Adds up the counts of runs in any order. Keeps no list of all runs. Why: a soak may take days. */
export class SoakTally {
  readonly #counts = structuredClone({
    ...NO_COUNTS,
    operations: Object.fromEntries(OPS.map((op) => [op, { ok: 0, fail: 0, info: 0 }])),
    faults: Object.fromEntries(FAULT_KINDS.map((kind) => [kind, 0])),
  });
  readonly #marks: Record<string, number>;
  readonly #failed: FailedRun[] = [];
  #traces: SoakSummary["traces"] = [];
  #runCount = 0;

  /** `marks` are the names of all marks in the sources. */
  constructor(marks: readonly string[]) {
    this.#marks = Object.fromEntries(marks.map((name) => [name, 0]));
  }

  /** Adds one run. */
  add({ seed, wrong, isBroken, trace, marks, ...counts }: RunSummary): void {
    this.#runCount++;
    addCounts(this.#counts as unknown as Counts, counts as unknown as Counts);
    for (const name of marks) this.#marks[name] = (this.#marks[name] ?? 0) + 1;
    if (wrong !== undefined) this.#failed.push({ seed, wrong, ...(isBroken && { isBroken }) });
    if (this.#traces.length < TRACE_COUNT || seed < this.#traces.at(-1)!.seed) {
      this.#traces = [...this.#traces, { seed, trace }].sort(bySeed).slice(0, TRACE_COUNT);
    }
  }

  /** Returns the totals so far. `seconds` is the elapsed time of the soak test. */
  summary(seconds: number): SoakSummary {
    const counts = structuredClone(this.#counts);
    const judges = Object.fromEntries(Object.entries(counts.judges).sort(([a], [b]) => a < b ? -1 : 1));
    return {
      runCount: this.#runCount,
      seconds,
      ...counts,
      judges,
      marks: { ...this.#marks },
      failed: this.#failed.toSorted(bySeed),
      traces: this.#traces,
    };
  }
}

function addCounts(sum: Counts, counts: Counts): void {
  for (const [name, count] of Object.entries(counts)) {
    if (typeof count === "number") sum[name] = (sum[name] as number ?? 0) + count;
    else addCounts((sum[name] ??= {}) as Counts, count);
  }
}

function bySeed(a: { readonly seed: number }, b: { readonly seed: number }): number {
  return a.seed - b.seed;
}

/**
 * The first `count` failed runs that can be shrunk. Runs that ended with an error are left out. Why: no
 * checker could tell whether a smaller run still fails.
 */
export function runsToShrink(failed: readonly FailedRun[], count: number): readonly FailedRun[] {
  return failed.filter(({ isBroken }) => !isBroken).slice(0, count);
}

/** The summary in one line. */
export function describeSoak(
  { runCount, seconds, simulatedMs, okCount, operationCount, faults, overBudgetCount }: SoakSummary,
): string {
  const rate = (runCount / seconds).toFixed(1);
  const hours = (simulatedMs / 3_600_000).toFixed(1);
  const faultCount = Object.values(faults).reduce((sum, count) => sum + count, 0);
  return `${runCount} seeds in ${seconds.toFixed(1)} s (${rate}/s), ${hours} simulated hours, ` +
    `${faultCount} faults, ${okCount} of ${operationCount} requests succeeded, searches over budget: ${overBudgetCount}`;
}
