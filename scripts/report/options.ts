/** The flags of `deno task report`. @module */
import { type Flags, parseArguments, UsageError } from "../../src/cli/text/arguments.ts";
import { flagLines } from "../../src/cli/text/help_text.ts";

/** The stages of the report to run, and the path of the report file. */
export interface ReportOptions {
  readonly isHelp: boolean;
  /** The number of simulated runs. */
  readonly seeds: number;
  /** Runs only tests whose path or name contains this text. If undefined, all tests run. */
  readonly filter: string | undefined;
  /** The program that the tests run in place of the sources. */
  readonly shipped: string | undefined;
  readonly output: string;
}

/** The default path of the page. */
export const REPORT_PATH = "tests/REPORT.md";

const FLAGS: Flags = {
  seeds: { value: "N", help: "simulated runs (default 1000), and a tenth as many with the operator" },
  tests: { value: "FILTER", help: "run only matching tests, as in deno task test; noted in the report" },
  shipped: { value: "FILE", help: "test this build of the commit, as in deno task test; that is faster" },
  output: { value: "FILE", help: `path of the report (default ${REPORT_PATH})` },
  help: { help: "show this text", short: "h" },
};

const SEEDS_MAX = 10_000_000;

/** Parses the command line. Throws `UsageError`. */
export function parseReportOptions(args: readonly string[]): ReportOptions {
  const { words, flags } = parseArguments(args, FLAGS);
  if (words.length > 0) throw new UsageError(`report takes only flags, not "${words[0]}"`);
  const text = flags.get("seeds") ?? "1000";
  const seeds = /^\d{1,9}$/.test(text) ? Number(text) : NaN;
  if (!(seeds >= 1 && seeds <= SEEDS_MAX)) {
    throw new UsageError(`--seeds ${text}: must be a number from 1 to ${SEEDS_MAX}`);
  }
  return {
    isHelp: flags.has("help"),
    seeds,
    filter: flags.get("tests"),
    shipped: flags.get("shipped"),
    output: flags.get("output") ?? REPORT_PATH,
  };
}

/** The text of `--help`. */
export function reportHelp(): string {
  return `deno task report [flags]: runs the tests, simulated clusters and scores, and writes a page with the results

${flagLines(FLAGS).join("\n")}

Takes several hours on two cores. The page names the commit, so commit first. Exits with 1 if anything failed.
The operator's runs come first, and then the other simulated ones. If either fail, the task stops, prints the failed seeds,
and leaves the old page alone. After any other failure, the first lines of the new page name it.
The stages and test files that have passed are kept in dist/report, so a second run on the same commit goes on after them.
With a copy of that folder, another machine can go on, and the page names both.
.ci/long and deno task test --all keep their test files there too. Run either first, and give the report the same build
with --shipped. A file with an ignored test always runs again.

  deno task report
  deno task report --seeds 20000
  deno task report --tests storage --seeds 50 --output /tmp/report.md`;
}
