/** `deno task ok`: runs all checks that must pass before a change is pushed. @module */
import { keepDebuggerClosed } from "../src/cli/debugger.ts";
import { print, printError } from "./print.ts";
import { answerWords } from "./task.ts";
import type { Check } from "./test/checks.ts";
import { summaryLines } from "./test/output.ts";
import type { TestResult } from "./test/results.ts";
import { InterruptedError, runTests } from "./test/run.ts";
import { COSTLY_FILES, GATE_FOLDERS, pickTests, readTestFiles, runOf } from "./test/selection.ts";

const FIX_FINDINGS = "correct the findings above";
const FIX_LINT = `${FIX_FINDINGS}; \`deno lint --fix\` corrects some of them`;
const FIX_TYPES = "fix the type errors above";

/** A check of a folder that has a `deno.json` of its own. */
function inFolder(verb: "lint" | "check", folder: string): Check["command"] {
  return ["deno", verb, "--quiet", "--config", `${folder}/deno.json`, folder];
}

const SOURCE_CHECKS: readonly Check[] = [
  {
    name: "format",
    command: ["deno", "fmt", "--check"],
    advice: "`deno fmt` rewrites the files named above",
  },
  { name: "lint", command: ["deno", "lint", "--quiet"], advice: FIX_LINT },
  { name: "types", command: ["deno", "check", "--quiet"], advice: FIX_TYPES },
  {
    name: "types of the dashboard",
    command: inFolder("check", "src/http/dashboard/page"),
    advice: FIX_TYPES,
  },
  {
    name: "tidy",
    command: ["deno", "run", "-A", "scripts/tidy.ts"],
    advice: "each line above names a problem and its fix",
  },
];

const SEED_CHECKS: readonly Check[] = [
  {
    name: "20 simulated clusters",
    // A job of the pool has one core.
    command: ["deno", "task", "--quiet", "soak", "--seeds", "20", "--cores", "1"],
    advice: "`deno task sim SEED` runs a failing seed again, with its full trace",
  },
  {
    name: "4 simulated operators",
    command: ["deno", "task", "--quiet", "operator", "0-3"],
    advice: "`deno task operator SEED` prints what happens in a failing seed",
  },
];

const PYTHON_MODULES = ["quartet", "quartet_cache", "quartet_queue"].map((name) => `src/python/${name}.py`);

/** Only `--ci` runs these checks, because they need programs or packages that most changes do not. */
export const CI_CHECKS: readonly Check[] = [
  { name: "lint of Python", command: ["pyflakes3", "src", "tests", "scripts"], advice: FIX_FINDINGS },
  {
    name: "types of Python",
    command: ["mypy", "--strict", "--python-version", "3.9", "--cache-dir", "/dev/null", ...PYTHON_MODULES],
    advice: FIX_TYPES,
  },
  ...["tests/browser", "scripts/package/types"].flatMap((folder) => [
    { name: `lint of ${folder}`, command: inFolder("lint", folder), advice: FIX_LINT },
    { name: `types of ${folder}`, command: inFolder("check", folder), advice: FIX_TYPES },
  ]),
  {
    name: "package",
    command: ["deno", "task", "--quiet", "package"],
    advice: "repair the build, because each installation from git runs it",
  },
];

function checkLines(checks: readonly Check[]): string {
  return checks.map(({ name, command }) => `  ${name.padEnd(30)}  ${command.join(" ")}`).join("\n");
}

const HELP = `deno task ok [--ci]: runs all checks before a change is pushed, side by side on all cores

First the quick tests, and these checks:

${checkLines(SOURCE_CHECKS)}

If those pass, the costly, simulated and smoke tests, and these checks:

${checkLines(SEED_CHECKS)}

--ci is for .ci/run, which has just run the quick tests. It runs all the rest at once, and adds these checks:

${checkLines(CI_CHECKS)}

Each failure is printed at once, with the command that repeats it. A check counts as one test. It is ignored if its
program is not installed.`;

function hasFailure(results: readonly TestResult[]): boolean {
  return results.some(({ outcome }) => outcome === "failed");
}

/** Throws `InterruptedError`. */
async function runGate({ isCi }: { readonly isCi: boolean }): Promise<TestResult[]> {
  const texts = readTestFiles();
  const slower = pickTests([...GATE_FOLDERS, ...COSTLY_FILES], texts);
  if (isCi) return await runTests(slower, { checks: [...SOURCE_CHECKS, ...CI_CHECKS, ...SEED_CHECKS] });
  print("ok 1/2  format, lint, types and the quick tests");
  const quick = { paths: [...texts.keys()].filter((path) => runOf(path) === "quick") };
  const first = await runTests(quick, { checks: SOURCE_CHECKS });
  if (hasFailure(first)) return first;
  print("ok 2/2  seeds and the slower tests");
  return [...first, ...await runTests(slower, { checks: SEED_CHECKS })];
}

if (import.meta.main) {
  keepDebuggerClosed();
  const answered = answerWords(Deno.args.filter((word) => word !== "--ci"), HELP);
  if (answered !== undefined) Deno.exit(answered);
  const beganMs = performance.now();
  try {
    const results = await runGate({ isCi: Deno.args.includes("--ci") });
    print(summaryLines(results, (performance.now() - beganMs) / 1000).join("\n"));
    Deno.exitCode = hasFailure(results) ? 1 : 0;
  } catch (error) {
    if (!(error instanceof InterruptedError)) throw error;
    printError(error.message);
    Deno.exitCode = error.exitCode;
  }
}
