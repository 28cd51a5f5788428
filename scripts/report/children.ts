/** Runs each stage of a test report in a separate process, and parses the results. @module */
import { join } from "@std/path";
import { ROOT, runDeno } from "../repository.ts";
import type { PlantedRow } from "../planted/search.ts";
import type { SoakSummary } from "../soak/soak_tally.ts";
import type { Ended, Scores } from "./report_data.ts";
import { parseTestResults, type TestResult } from "./test_results.ts";

/** Thrown if the user interrupts a stage of the report. No report is written in that case. */
export class InterruptedError extends Error {
  override readonly name = "InterruptedError";
  readonly exitCode: number;

  constructor(exitCode: number) {
    super("interrupted: no report was written");
    this.exitCode = exitCode;
  }
}

/** The exit codes after Ctrl-C and SIGTERM. */
const INTERRUPTED = [130, 143];

/** Runs the tests that match the filter, or all tests without a filter. Prints the progress in short form. */
export async function runTests(filter: string | undefined): Promise<Ended<TestResult[]>> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-report-" });
  try {
    const path = join(directory, "tests.xml");
    const filters = filter === undefined ? ["--all"] : [filter];
    const flags = ["--reporter=dot", `--junit-path=${path}`];
    const exitCode = await runDeno(["run", "-A", "scripts/test.ts", ...filters, "--", ...flags]);
    if (INTERRUPTED.includes(exitCode)) throw new InterruptedError(exitCode);
    const xml = await Deno.readTextFile(path).catch((cause) => {
      // Deno writes no file if no test could be loaded. The exit code then reports the failure.
      if (cause instanceof Deno.errors.NotFound) return "";
      throw cause;
    });
    return { value: parseTestResults(xml), exitCode };
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Runs simulated clusters. */
export function runSoak(seeds: number): Promise<Ended<SoakSummary>> {
  return asData<SoakSummary>("scripts/soak.ts", ["--seeds", String(seeds), "--json"]);
}

/** Searches for each planted bug that random runs can find. */
export function runPlanted(): Promise<Ended<PlantedRow[]>> {
  return asData<PlantedRow[]>("scripts/soak.ts", ["--planted", "--json"]);
}

/** Computes the scores of a strong keyspace in the scenarios of `tests/sim/ladder/`. */
export function runScores(): Promise<Ended<Scores>> {
  return asData<Scores>("main.ts", ["client", "sim", "--score", "tests/sim/ladder", "--json"]);
}

async function asData<T>(program: string, args: readonly string[]): Promise<Ended<T>> {
  const { code, stdout } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--no-check", program, ...args],
    cwd: ROOT,
    stdout: "piped",
    stderr: "inherit",
  }).output();
  if (INTERRUPTED.includes(code)) throw new InterruptedError(code);
  const last = new TextDecoder().decode(stdout).trimEnd().split("\n").at(-1) ?? "";
  if (!last.startsWith("{") && !last.startsWith("[")) {
    throw new Error(
      `${program} ${
        args.join(" ")
      } ended with exit code ${code} and printed no results; its messages are above`,
    );
  }
  return { value: JSON.parse(last) as T, exitCode: code };
}
