/**
 * `deno task test`: runs the quick tests, all tests, or the tests that match a filter. The task does not
 * check types; `deno task ok` does.
 * @module
 */
import { keepDebuggerClosed } from "../src/cli/debugger.ts";
import { parseArgs } from "@std/cli/parse-args";
import { typedDeno } from "../src/cli/local/program.ts";
import { UsageError } from "../src/cli/text/arguments.ts";
import { print, printError } from "./print.ts";
import { KeptStages } from "./report/kept_stages.ts";
import { REPORT_PATH } from "./report/options.ts";
import { fullTestStage } from "./report/test_stage.ts";
import { summaryLines, timeLines } from "./test/output.ts";
import { InterruptedError, runTests } from "./test/run.ts";
import {
  COSTLY_FILES,
  COSTLY_LIST,
  pickTests,
  readTestFiles,
  runOf,
  SHIPPED_LIST,
} from "./test/selection.ts";

const HELP =
  `deno task test [FILTER…] [flags] [-- DENO_TEST_FLAG…]: runs the quick tests, or the tests that match

A filter is a part of a test file's path, or a part of a test's name.

  --all            the long run: all folders, and random tests with all their cases; without filters, it keeps
                   the files that pass in dist/report, and deno task report does not run them again
  --costly         select the files of ${COSTLY_LIST}, as if each were a filter
  --shipped FILE   child processes run this program, and so do all commands in the files of ${SHIPPED_LIST}
  --times          print the seconds of each file
  --slowest N      print the seconds of the N slowest files
  --verbose        print the name and the output of each test

  deno task test
  deno task test --all --times
  deno task test tests/cli outage
  deno task test "a receipt is one line"
  deno task test hints -- --trace-leaks

Some tests use random cases. A failure is printed with the command that repeats the same cases.`;

/** Resolves to the exit code. Throws `UsageError` and `InterruptedError`. */
async function run(args: readonly string[]): Promise<number> {
  const flags: string[] = [];
  const given = parseArgs(args, {
    boolean: ["all", "costly", "times", "verbose", "help"],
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
  const filters = [...given._.map(String), ...given.costly ? COSTLY_FILES : []];
  const texts = readTestFiles();
  const isQuick = filters.length === 0 && !given.all;
  const selection = isQuick
    ? { paths: [...texts.keys()].filter((path) => runOf(path) === "quick") }
    : pickTests(filters, texts);
  if (given.all) Deno.env.set("QUARTET_FULL", "1");
  const beganMs = performance.now();
  const options = {
    shipped: given.shipped as string | undefined,
    flags: [...flags, ...given["--"] ?? []],
    isVerbose: given.verbose === true,
  };
  // Only a whole run counts for the report. A flag of `deno test` could leave tests out.
  const isWhole = given.all && filters.length === 0 && options.flags.length === 0;
  const results = isWhole
    ? await KeptStages.open(REPORT_PATH).runAllTests(fullTestStage(selection, options))
    : await runTests(selection, options);
  if (results.length === 0) {
    throw new UsageError(
      `no test ran: no test name in the selected files contains "${selection.name ?? ""}"`,
    );
  }
  if (timesMax > 0) print(timeLines(results).slice(0, timesMax).join("\n"));
  if (isQuick) print(`These were the quick tests; ${typedDeno()} task ok runs more, and test --all runs all`);
  print(summaryLines(results, (performance.now() - beganMs) / 1000).join("\n"));
  return results.some(({ outcome }) => outcome === "failed") ? 1 : 0;
}

keepDebuggerClosed();
try {
  Deno.exitCode = await run(Deno.args);
} catch (error) {
  if (!(error instanceof UsageError || error instanceof InterruptedError)) throw error;
  printError(error.message);
  Deno.exitCode = error instanceof InterruptedError ? error.exitCode : 2;
}
