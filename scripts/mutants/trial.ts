/** Chooses the tests for a mutant, and decides whether they catch it. @module */
import type { Mutant } from "./mutant.ts";
import type { TestRecord } from "./preload.ts";

/** Tests of one file, which run in one process. */
export interface Batch {
  readonly path: string;
  readonly tests: readonly TestRecord[];
  /** The expected cost. */
  readonly cpuMs: number;
}

export interface Run {
  /** `hung`: the process exceeded its CPU time. `killed`: any other signal ended it. */
  readonly end: "passed" | "failed" | "hung" | "killed";
  readonly records: TestRecord[];
}

export interface Result {
  readonly outcome: "caught" | "survived" | "unreached" | "undecided";
  readonly detail: string;
}

type Runner = (batch: Batch, mutant?: Mutant) => Promise<Run>;

/** An estimate of what it costs to start a process and load a test file. */
const START_MS = 300;

/** Tries the tests that reach the mutant, until one catches it or the budget is spent. */
export async function tryMutant(
  mutant: Mutant,
  records: ReadonlyMap<string, readonly TestRecord[]>,
  budgetMs: number,
  run: Runner,
): Promise<Result> {
  const reaching = [...records]
    .map(([path, tests]) => batchOf(path, tests.filter(({ reached }) => reached.includes(mutant.name))))
    .filter(({ tests }) => tests.length > 0);
  if (reaching.length === 0) return { outcome: "unreached", detail: "no test evaluates it" };
  const batches = plan(mutant.file, reaching, budgetMs);
  for (const batch of batches) {
    const first = await run(batch, mutant);
    if (first.end !== "passed") return confirm(mutant, batch, first, run);
  }
  const count = (list: Batch[]): number => list.flatMap(({ tests }) => tests).length;
  return { outcome: "survived", detail: `ran ${count(batches)} of ${count(reaching)} tests that reach it` };
}

/** A failure counts only if the test then passes without the mutant, and fails with it again. */
async function confirm(mutant: Mutant, batch: Batch, { end, records }: Run, run: Runner): Promise<Result> {
  const failed = records.find(({ hasPassed }) => !hasPassed);
  const suspects = failed ? { ...batch, tests: [failed] } : batch;
  const isCaught = end !== "killed" && (await run(suspects)).end === "passed" &&
    (end === "hung" || (await run(suspects, mutant)).end === "failed");
  return {
    outcome: isCaught ? "caught" : "undecided",
    detail: `${batch.path} ${end}${failed ? `: ${failed.name}` : ""}`,
  };
}

/** Prefers files that are near to `file`, and that have many tests for their cost. */
function plan(file: string, reaching: readonly Batch[], budgetMs: number): Batch[] {
  const worth = ({ path, tests, cpuMs }: Batch): number => 8 ** nearness(file, path) * tests.length / cpuMs;
  const batches: Batch[] = [];
  let leftMs = budgetMs;
  for (const { path, tests } of reaching.toSorted((a, b) => worth(b) - worth(a))) {
    const cheapest = tests.toSorted((a, b) => a.cpuMs - b.cpuMs);
    while (cheapest.length > 0 && batchOf(path, cheapest).cpuMs > leftMs) cheapest.pop();
    if (cheapest.length === 0) continue;
    batches.push(batchOf(path, cheapest));
    leftMs -= batches.at(-1)!.cpuMs;
  }
  return batches;
}

/** The number of folder and file names that the two paths share. */
function nearness(file: string, testPath: string): number {
  const parts = testPath.replace("_test.ts", ".ts").split("/");
  return file.split("/").filter((part) => parts.includes(part)).length;
}

function batchOf(path: string, tests: readonly TestRecord[]): Batch {
  return { path, tests, cpuMs: tests.reduce((sum, { cpuMs }) => sum + cpuMs, START_MS) };
}
