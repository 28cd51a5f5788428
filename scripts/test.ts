/**
 * `deno task test`: runs the quick tests, all tests, or the tests that match a filter. The task does not
 * check types; `deno task ok` does.
 * @module
 */
import { dirname, join, relative } from "@std/path";
import deno from "../deno.json" with { type: "json" };
import { typedDeno } from "../src/cli/local/program.ts";
import { print, printError } from "./print.ts";
import { parseTestResults, type TestResult } from "./report/test_results.ts";
import { ROOT, runDeno } from "./repository.ts";

/** The list of test files that run only with `--all` or a filter. */
const SLOW_LIST = "tests/slow.txt";

/** The tests that the command-line filters select. */
export interface Selection {
  readonly paths: readonly string[];
  /** Part of a test's name. */
  readonly name?: string;
}

/**
 * Splits the filters into matching test files and a test name. `testFiles` are paths relative to the
 * repository.
 */
export function pickTests(filters: readonly string[], testFiles: readonly string[]): Selection {
  const paths: string[] = [];
  const names: string[] = [];
  for (const filter of filters) {
    const wanted = filter.replace(/^\.\//, "");
    const found = testFiles.filter((file) => file.includes(wanted));
    if (found.length > 0) paths.push(...found);
    else names.push(filter);
  }
  if (names.length > 1) {
    throw new TypeError(
      `"${names.join('", "')}" match no test file; to filter by the name of a test, quote it`,
    );
  }
  return {
    paths: paths.length > 0 ? [...new Set(paths)] : testFiles,
    ...(names.length > 0 ? { name: names[0]! } : {}),
  };
}

/** Lists the test files under a directory, as `/`-separated paths relative to the repository. */
export async function* testFilesIn(directory: string): AsyncGenerator<string> {
  for await (const entry of Deno.readDir(directory)) {
    const path = join(directory, entry.name);
    if (entry.isDirectory) yield* testFilesIn(path);
    else if (entry.name.endsWith("_test.ts")) yield relative(ROOT, path).replaceAll("\\", "/");
  }
}

/** The paths in the list of slow test files. */
export async function slowTestFiles(): Promise<string[]> {
  const lines = (await Deno.readTextFile(join(ROOT, SLOW_LIST))).split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "" && !line.startsWith("#"));
}

/**
 * The number of shared test modules per parallel job. With fewer modules, more cores would be idle at the
 * end.
 */
const PARTS_PER_CORE = 4;

/**
 * A line of code that keeps the event loop running. Why: on a busy machine, Deno 2.8 sometimes overlooks a
 * pending file operation and aborts the test that is waiting for the operation.
 */
const KEPT_RUNNING = "setInterval(() => {}, 60_000);\n";

/** A test file that contains this text allows its tests to end with timers or requests still pending. */
const LEAVES_WORK = "sanitizeOps: false";

/**
 * Writes modules that import the test files, and resolves to their paths for `deno test`. If there are many
 * quick test files, several of them share a module. Why: Deno starts a runtime for each module, which takes
 * longer than most test files.
 *
 * A file whose tests leave pending work gets its own module, because that work would make later tests fail.
 */
async function writeModules(
  directory: string,
  { paths, slow, count }: {
    readonly paths: readonly string[];
    readonly slow: readonly string[];
    readonly count: number;
  },
): Promise<string[]> {
  const texts = await Promise.all(paths.map((path) => Deno.readTextFile(join(ROOT, path))));
  const quick = paths.filter((path, index) => !slow.includes(path) && !texts[index]!.includes(LEAVES_WORK));
  const isShared = quick.length > count;
  const alone = isShared ? paths.filter((path) => !quick.includes(path)) : paths;
  const modules = new Map(alone.map((path) => [path, [path]]));
  for (let part = 0; isShared && part < count; part++) {
    modules.set(`part_${part + 1}_test.ts`, quick.filter((_, index) => index % count === part));
  }
  return await Promise.all([...modules].map(async ([name, own]) => {
    const imports = own.map((path) =>
      `import ${JSON.stringify(new URL(`../${path}`, import.meta.url).href)};\n`
    );
    const file = join(directory, name);
    await Deno.mkdir(dirname(file), { recursive: true });
    await Deno.writeTextFile(file, KEPT_RUNNING + imports.join(""));
    return file;
  }));
}

/** Whether the filter `name` matched a test. Deno reports all other tests as ignored. */
export function hasMatch(results: readonly TestResult[], name: string): boolean {
  return results.some((result) => result.outcome !== "ignored" || result.name.includes(name));
}

const HELP =
  `deno task test [FILTER…] [--all] [-- DENO_TEST_FLAG…]: runs the quick tests, all tests, or the tests that match

A filter is a part of a test file's path, or a part of a test's name. Without a filter or --all, the files in ${SLOW_LIST}
do not run.

  deno task test
  deno task test --all
  deno task test tests/cli outage
  deno task test "a receipt is one line"
  deno task test hints -- --fail-fast

Some tests use random cases. After a failure, the seed is printed; set QUARTET_SEED=SEED to repeat the same cases.`;

/** Runs the tests that the command line selects. Resolves to the exit code. Throws `TypeError`. */
async function run(args: readonly string[]): Promise<number> {
  const end = args.indexOf("--");
  const words = end < 0 ? args : args.slice(0, end);
  const filters = words.filter((word) => !word.startsWith("-"));
  const flags = [
    ...words.filter((word) => word.startsWith("-") && word !== "--all"),
    ...(end < 0 ? [] : args.slice(end + 1)),
  ];
  const all = (await Array.fromAsync(testFilesIn(join(ROOT, "tests")))).sort()
    .filter((path) => !deno.exclude.some((excluded) => path.startsWith(`${excluded}/`)));
  const slow = await slowTestFiles();
  const isQuick = filters.length === 0 && !words.includes("--all");
  const { paths, name } = pickTests(filters, isQuick ? all.filter((path) => !slow.includes(path)) : all);
  const seed = Deno.env.get("QUARTET_SEED") || String(Math.floor(Math.random() * 1e6));
  // Quick tests get one more job than there are cores. Why: these tests often wait. Slow tests start clusters
  // with deadlines, and need one core each.
  const jobs = Number(Deno.env.get("DENO_JOBS")) || navigator.hardwareConcurrency + (isQuick ? 1 : 0);
  const directory = await Deno.makeTempDir({ prefix: "quartet-tests-" });
  const report = join(directory, "report.xml");
  // With `--junit-path`, as in `deno task report`, the report goes to another file and is not checked here.
  const isChecked = name !== undefined && !flags.some((flag) => flag.startsWith("--junit-path"));
  const code = await runDeno([
    "test",
    "-A",
    "--parallel",
    "--no-check",
    "--sanitize-ops",
    "--sanitize-resources",
    "--config=deno.json",
    ...flags,
    ...(name === undefined ? [] : ["--filter", name]),
    ...(isChecked ? ["--junit-path", report] : []),
    ...await writeModules(directory, { paths, slow, count: PARTS_PER_CORE * jobs }),
  ], { QUARTET_SEED: seed, DENO_JOBS: String(jobs) }).then(async (code) => {
    // Why: `deno test` succeeds if its filter matches nothing, for example after a misspelled name.
    if (code !== 0 || !isChecked || hasMatch(parseTestResults(await Deno.readTextFile(report)), name)) {
      return code;
    }
    throw new TypeError(`no test ran: no test name in the selected files contains "${name}"`);
  }).finally(() => Deno.remove(directory, { recursive: true }));
  if (code !== 0) {
    const shown = args.map((word) => /^[\w./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`);
    printError(
      `To run the same random cases again: QUARTET_SEED=${seed} ${typedDeno()} task test ${shown.join(" ")}`
        .trimEnd(),
    );
  }
  if (isQuick) {
    print(
      `${slow.length} slow test files (${SLOW_LIST}) did not run; ${typedDeno()} task test --all runs them too`,
    );
  }
  return code;
}

if (import.meta.main) {
  if (["--help", "-h"].includes(Deno.args[0] ?? "")) {
    print(HELP);
    Deno.exit(0);
  }
  try {
    Deno.exitCode = await run(Deno.args);
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    printError(error.message);
    Deno.exitCode = 2;
  }
}
