/** What a run of the tests prints: failures, times and the summary. @module */
import { typedDeno } from "../../src/cli/local/program.ts";
import type { BatchResult } from "./batch.ts";
import { AFTER_FILE } from "./registration.ts";
import { plainName, type TestResult, whyIgnored } from "./results.ts";

/** How much is shown of the output of a process that ended with an uncaught error or a crash. */
const TAIL_LINES = 60;

/** One text for each failure in a batch: the file, the test, its output and error, and how to repeat it. */
export function describeFailures({ batch, results, output }: BatchResult): string[] {
  const repeat = (...filters: readonly string[]): string => {
    const env = Object.entries(batch.env).map(([name, value]) => `${name}=${quoted(value)}`);
    return `repeat: ${[...env, typedDeno(), "task", "test", ...filters.map(quoted)].join(" ")}`;
  };
  const failed = results.filter(({ outcome }) => outcome === "failed");
  const texts = failed.filter(({ error }) => error !== undefined).map(({ file, name, error }) =>
    [
      `FAILED ${file}: ${name || "cannot be loaded"}`,
      ...printedBy(file + AFTER_FILE + name, output),
      error,
      name === "" ? repeat(file) : repeat(file, name),
    ].join("\n")
  );
  const cancelled = failed.filter(({ error }) => error === undefined);
  if (cancelled.length === 0) return texts;
  // The first cancelled test was running. After a crash there are no results, but the output names that test.
  const begun = output.split("\n").findLast((line) => line.includes(AFTER_FILE))?.split(AFTER_FILE);
  const { file, name } = cancelled[0]!.name === "" && begun !== undefined
    ? { file: begun[0]!, name: begun[1]!.replace(/ \.\.\..*/, "") }
    : cancelled[0]!;
  const tail = output.trimEnd().split("\n").filter((line) => !line.includes(AFTER_FILE)).slice(-TAIL_LINES);
  const head = `FAILED ${file}: ${name}\nThe process ended early, and its later tests did not run.`;
  return [...texts, [head, ...tail, repeat(...batch.paths)].join("\n")];
}

/** What a test has printed. Deno puts it between two lines that begin with the title of the test. */
function printedBy(title: string, output: string): string[] {
  const between = output.split(`\n${title} ...`).slice(1, -1).join("");
  const blocks = between.matchAll(/^------- output -------\n([^]*?)\n?----- output end -----$/gm);
  return [...blocks].map(([, text]) => text!);
}

function quoted(word: string): string {
  return /^[\w./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** One line for each file with the seconds of its tests, the slowest file first. */
export function timeLines(results: readonly TestResult[]): string[] {
  return [...Map.groupBy(results, ({ file }) => file)]
    .map(([file, own]) => ({ file, seconds: own.reduce((sum, { seconds }) => sum + seconds, 0) }))
    .sort((a, b) => b.seconds - a.seconds)
    .map(({ file, seconds }) => `${seconds.toFixed(1).padStart(6)} s  ${file}`);
}

/** The tests that did not pass, and then the counts. */
export function summaryLines(results: readonly TestResult[], seconds: number): string[] {
  const { passed = [], failed = [], ignored = [] } = Object.groupBy(results, ({ outcome }) => outcome);
  const reasons = Map.groupBy(
    ignored,
    (result) => `${result.file}: ${whyIgnored(result) ?? plainName(result)}`,
  );
  return [
    ...[...reasons].map(([reason, { length }]) => `ignored ${length} in ${reason}`),
    ...failed.filter(({ error }) => error !== undefined).map(({ file, name }) => `FAILED ${file}: ${name}`),
    `${passed.length} passed, ${failed.length} failed, ${ignored.length} ignored in ${Math.round(seconds)} s`,
  ];
}
