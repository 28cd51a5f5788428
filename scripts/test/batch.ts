/** Runs some test files in one `deno test` process. @module */
import { join, toFileUrl } from "@std/path";
import { attempt } from "../../src/base/attempt.ts";
import { ROOT } from "../repository.ts";
import { type Account, AFTER_FILE, type Registration } from "./registration.ts";
import { parseTestResults, type TestResult } from "./results.ts";

/** The files of one process, and how to run them. */
export interface Batch {
  readonly paths: readonly string[];
  /** Only tests whose names contain this text run. */
  readonly name: string | undefined;
  /** More flags for `deno test`. */
  readonly flags: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Whether the process writes to the terminal. Otherwise its output is collected. */
  readonly isVerbose: boolean;
}

export interface BatchResult {
  readonly batch: Batch;
  /** Contains a failed test if the process failed in any way, or if the result of a test is missing. */
  readonly results: readonly TestResult[];
  readonly output: string;
}

export type OnTest = (test: { readonly file: string; readonly hasFailed: boolean }) => void;

/** What Deno prints when a test has ended. Only progress relies on it; results come from the JUnit file. */
const RESULT_LINE = new RegExp(`^(\\S+)${AFTER_FILE}.* \\.\\.\\. (ok|FAILED|ignored) `);

/** These tests have packages of their own, which nobody else should have to download. */
const BROWSER_TESTS = "tests/browser/";

/**
 * Tests and their processes are over before V8's last compiler pays off, and no core is free for its threads. A
 * program under test keeps the flags that its users get.
 */
const V8_FLAGS = { DENO_V8_FLAGS: "--no-turbofan,--single-threaded-gc" };

/**
 * A process with many files runs long enough for that compiler, and makes much garbage. These flags are arguments,
 * so its children do not get them.
 */
const MANY_FILES_FLAG =
  "--v8-flags=--turbofan,--min-semi-space-size=32,--max-semi-space-size=64,--initial-old-space-size=1000";

/** Resolves when the process has ended. `signal` ends it early. `onTest` hears of each test that has ended. */
export async function runBatch(
  batch: Batch,
  signal: AbortSignal,
  onTest: OnTest = () => {},
): Promise<BatchResult> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-tests-" });
  try {
    const [module, junit] = [join(directory, "batch.js"), join(directory, "results.xml")];
    const accountFile = join(directory, "account.json");
    await Deno.writeTextFile(module, moduleOf(batch, accountFile));
    const config = batch.paths[0]!.startsWith(BROWSER_TESTS) ? `${BROWSER_TESTS}deno.json` : "deno.json";
    const stream = batch.isVerbose ? "inherit" : "piped";
    const child = new Deno.Command(Deno.execPath(), {
      args: [
        ...["test", "-A", "--no-check", "--sanitize-ops", "--sanitize-resources"],
        ...batch.paths.length > 1 ? [MANY_FILES_FLAG] : [],
        ...["--config", config, "--junit-path", junit, ...batch.flags, module],
      ],
      cwd: ROOT,
      env: { NO_COLOR: "1", RUST_BACKTRACE: "0", ...(!batch.env.QUARTET_BINARY && V8_FLAGS), ...batch.env },
      stdin: "null",
      stdout: stream,
      stderr: stream,
      signal,
    }).spawn();
    const streams = batch.isVerbose ? [] : [child.stdout, child.stderr];
    const output = (await Promise.all(streams.map((each) => readOutput(each, onTest)))).join("");
    const ended = await child.status;
    const counts: Account = attempt(() => JSON.parse(Deno.readTextFileSync(accountFile))) ?? {};
    const results = parseTestResults(attempt(() => Deno.readTextFileSync(junit)) ?? "");
    if (results.every(({ outcome }) => outcome !== "failed")) {
      const file = ended.success ? incompleteFile(batch, counts, results) : batch.paths[0];
      if (file !== undefined) results.push({ file, name: "", outcome: "failed", seconds: 0 });
    }
    return { batch, results, output };
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

async function readOutput(stream: Deno.ChildProcess["stdout"], onTest: OnTest): Promise<string> {
  let output = "";
  let unfinished = "";
  for await (const text of stream.pipeThrough(new TextDecoderStream())) {
    output += text;
    const lines = (unfinished + text).split("\n");
    unfinished = lines.pop()!;
    for (const line of lines) {
      const [, file, outcome] = RESULT_LINE.exec(line) ?? [];
      if (file !== undefined) onTest({ file, hasFailed: outcome === "FAILED" });
    }
  }
  return output;
}

/** The first file that was not loaded, or that has fewer results than it has registered tests. */
export function incompleteFile(
  { paths, flags }: Pick<Batch, "paths" | "flags">,
  counts: Account,
  results: readonly TestResult[],
): string | undefined {
  // With this flag, Deno itself leaves tests out.
  const isFiltered = flags.some((flag) => flag.startsWith("--filter"));
  return paths.find((path) => {
    const count = counts[path];
    if (count === undefined) return true;
    return !isFiltered && results.filter(({ file }) => file === path).length < count;
  });
}

function moduleOf({ paths, name = "" }: Batch, accountFile: string): string {
  const url = (path: string): string => JSON.stringify(toFileUrl(join(ROOT, path)).href);
  return `import { register } from ${url("scripts/test/registration.ts")};
await register({
${paths.map((path) => `  ${JSON.stringify(path)}: () => import(${url(path)}),`).join("\n")}
}, ${JSON.stringify({ part: name, accountFile } satisfies Registration)});
`;
}
