/**
 * `deno task test`: runs the quick tests, all tests, or the tests that match a filter. The task does not
 * check types; `deno task ok` does.
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { typedDeno } from "../src/cli/local/program.ts";
import { UsageError } from "../src/cli/text/arguments.ts";
import { print, printError } from "./print.ts";
import { budgetLines, COSTS_FILE, writeCosts } from "./test/costs.ts";
import { AFTER_FILE } from "./test/registration.ts";
import { plainName, type TestResult } from "./test/results.ts";
import { summaryLines, timeLines } from "./test/output.ts";
import { InterruptedError, runTests } from "./test/run.ts";
import {
  DEAR_LIST,
  pickListed,
  pickTests,
  readList,
  readTestFiles,
  SHIPPED_LIST,
  SLOW_LIST,
} from "./test/selection.ts";
import { testsOfUnchangedTools } from "./test/tools.ts";

const HELP =
  `deno task test [FILTER…] [flags] [-- DENO_TEST_FLAG…]: runs the quick tests, or the tests that match

A filter is a part of a test file's path, or a part of a test's name.

  --dear           also run the tests in ${DEAR_LIST}, and compare the quick ones with their budget
  --all            also run those and the files in ${SLOW_LIST}, except those of tools that are unchanged since the last report
  --shipped FILE   child processes run this program, and so do all commands in the files of ${SHIPPED_LIST}
  --times          print the seconds of each file
  --slowest N      print the seconds of the N slowest files
  --verbose        print the name and the output of each test

  deno task test
  deno task test --all --times
  deno task test tests/cli outage
  deno task test "a receipt is one line"
  deno task test hints -- --trace-leaks

Some tests use random cases. A failure is printed with the command that repeats the same cases.
UPDATE_COSTS=1 with --dear or --all renews ${COSTS_FILE}, by which the files are dealt to processes.`;

/** Resolves to the exit code. Throws `UsageError` and `InterruptedError`. */
async function run(args: readonly string[]): Promise<number> {
  const flags: string[] = [];
  const given = parseArgs(args, {
    boolean: ["all", "dear", "times", "verbose", "help"],
    string: ["_", "shipped", "slowest"],
    alias: { h: "help" },
    "--": true,
    // Other flags are those of `deno test`, which refuses the ones that it does not know.
    unknown: (word, key) => key === undefined || (flags.push(word), false),
  });
  if (given.help) return print(HELP), 0;
  if (given.shipped === "") throw new UsageError("--shipped needs a value: --shipped FILE");
  const timesMax = given.times ? Infinity : Number(given.slowest ?? 0);
  if (Number.isNaN(timesMax)) throw new UsageError(`--slowest ${given.slowest}: must be a number of files`);
  const filters = given._.map(String);
  const texts = readTestFiles();
  const isListed = filters.length === 0 && !given.all;
  const isQuick = isListed && !given.dear;
  const unchanged = filters.length === 0 && given.all ? testsOfUnchangedTools(readList(SLOW_LIST)) : [];
  for (const path of unchanged) texts.delete(path);
  const selection = isListed
    ? pickListed([...texts.keys()], { isDear: !isQuick })
    : pickTests(filters, texts);
  const beganMs = performance.now();
  const results = await runTests(selection, texts, {
    shipped: given.shipped as string | undefined,
    flags: [...flags, ...given["--"] ?? []],
    isVerbose: given.verbose === true,
  });
  if (results.length === 0) {
    throw new UsageError(
      `no test ran: no test name in the selected files contains "${selection.name ?? ""}"`,
    );
  }
  if (timesMax > 0) print(timeLines(results).slice(0, timesMax).join("\n"));
  if (filters.length === 0 && !isQuick) reportCosts(results, { isAll: given.all === true });
  for (const path of unchanged) print(`${path} did not run: its tool is unchanged since tests/REPORT.md`);
  if (isListed) {
    const left = isQuick ? "The slow files and the dear tests" : "The other tests of the slow files";
    print(`${left} did not run; ${typedDeno()} task test --all runs them too`);
  }
  print(summaryLines(results, (performance.now() - beganMs) / 1000).join("\n"));
  return results.some(({ outcome }) => outcome === "failed") ? 1 : 0;
}

/** Requires: the quick and the dear tests have run. */
function reportCosts(results: readonly TestResult[], { isAll }: { readonly isAll: boolean }): void {
  const dear = readList(DEAR_LIST);
  const slow = readList(SLOW_LIST);
  const listed = new Set([...dear, ...slow]);
  const namesOf = (
    result: TestResult,
  ): string[] => [result.file, result.file + AFTER_FILE + plainName(result)];
  const isQuick = (result: TestResult): boolean => !namesOf(result).some((name) => listed.has(name));
  for (const line of new Set(dear).difference(new Set(results.flatMap(namesOf)))) {
    print(`${DEAR_LIST} names no test with: ${line}`);
  }
  print(budgetLines(results.filter(isQuick)).join("\n"));
  if (!Deno.env.get("UPDATE_COSTS")) return;
  const ofWholeFiles = results.filter(({ file }) => isAll || !slow.includes(file));
  writeCosts(ofWholeFiles, isQuick, [...readTestFiles().keys()]);
}

try {
  Deno.exitCode = await run(Deno.args);
} catch (error) {
  if (!(error instanceof UsageError || error instanceof InterruptedError)) throw error;
  printError(error.message);
  Deno.exitCode = error instanceof InterruptedError ? error.exitCode : 2;
}
