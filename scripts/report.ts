/** `deno task report`: runs tests and simulated clusters, and writes a report. @module */
import { keepDebuggerClosed } from "../src/cli/debugger.ts";
import { join, resolve } from "@std/path";
import { UsageError } from "../src/cli/text/arguments.ts";
import { EXIT_MISUSE } from "../src/cli/text/exit_codes.ts";
import { BUG_NAMES } from "./planted/bugs.ts";
import { print, printError } from "./print.ts";
import { runOperators, runScores, runSoak } from "./report/children.ts";
import { guardsOf, parseHazards } from "./report/hazard.ts";
import { KeptStages } from "./report/kept_stages.ts";
import { parseReportOptions, reportHelp, type ReportOptions } from "./report/options.ts";
import { renderReport } from "./report/page.ts";
import {
  type Ended,
  operatorProblemsOf,
  problemsOf,
  type ReportData,
  soakProblemsOf,
} from "./report/report_data.ts";
import { testKindOf } from "./report/test_kind.ts";
import { fullTestStage } from "./report/test_stage.ts";
import { ROOT } from "./repository.ts";
import { InterruptedError } from "./test/run.ts";
import { pickTests, readTestFiles } from "./test/selection.ts";

/** Ends a report whose seeds have failed, because the long stages after them could not make it pass. */
class SeedsFailedError extends Error {}

/** Throws `SeedsFailedError` with these lines, if there are any. */
function stopIfFailed(lines: readonly string[]): void {
  if (lines.length > 0) throw new SeedsFailedError(lines.join("\n"));
}

function exitedWell<T>({ exitCode }: Ended<T>): boolean {
  return exitCode === 0;
}

/**
 * Runs the selected stages of the report, and prints a progress line before each stage. Throws `SeedsFailedError`.
 */
async function collect({ seeds, filter, shipped, output }: ReportOptions): Promise<ReportData> {
  // Reads the commit first. Why: the report must name the commit that was checked out when the tests began.
  const stages = KeptStages.open(output);
  // Each commit has new seeds, so these are the most likely to fail, and come first. The operator's are the quickest.
  print(`report 1/3  ${seeds} simulated clusters`);
  const operators = await stages.run({
    name: "operator",
    inputs: [seeds],
    run: () => runOperators(Math.ceil(seeds / 10)),
    hasPassed: exitedWell,
  });
  stopIfFailed(operatorProblemsOf(operators.value));
  const soak = await stages.run({
    name: "seeds",
    inputs: [seeds],
    run: () => runSoak(seeds),
    hasPassed: exitedWell,
  });
  const failedSeeds = soak.value.failed.map(({ seed, wrong }) => `seed ${seed}: ${wrong}`);
  stopIfFailed([...soakProblemsOf(soak), ...failedSeeds]);
  print("report 2/3  tests");
  const texts = readTestFiles();
  const selection = pickTests(filter === undefined ? [] : [filter], texts);
  const testStage = fullTestStage(selection, { filter, shipped });
  const { results, seconds: testSeconds } = await stages.runTests(testStage);
  print("report 3/3  scores of a strong keyspace");
  const scores = await runScores();
  return {
    surroundings: stages.surroundings,
    filter,
    tests: results.map((result) => ({
      ...result,
      kind: testKindOf(result.file, texts.get(result.file) ?? ""),
    })),
    testSeconds,
    soak,
    operators: operators.value,
    scores,
    bugCount: BUG_NAMES.length,
    hazards: parseHazards(await Deno.readTextFile(join(ROOT, "src/README.md"))).map((number) => ({
      number,
      guards: guardsOf(number, results),
    })),
  };
}

if (import.meta.main) {
  keepDebuggerClosed();
  try {
    const options = parseReportOptions(Deno.args);
    if (options.isHelp) {
      print(reportHelp());
      Deno.exit(0);
    }
    const data = await collect(options);
    await Deno.writeTextFile(resolve(ROOT, options.output), renderReport(data));
    const problems = problemsOf(data);
    for (const problem of problems) printError(`failed: ${problem}`);
    print(`${problems.length === 0 ? "passed" : "failed"}: ${options.output}`);
    if (problems.length > 0) Deno.exitCode = 1;
  } catch (error) {
    if (error instanceof InterruptedError) {
      printError(`${error.message}\nno report was written`);
      Deno.exit(error.exitCode);
    }
    if (error instanceof SeedsFailedError) {
      printError(`failed: ${error.message}\nno report was written`);
      Deno.exit(1);
    }
    if (!(error instanceof UsageError)) throw error;
    printError(`${error.message}\nMore: deno task report --help`);
    Deno.exitCode = EXIT_MISUSE;
  }
}
