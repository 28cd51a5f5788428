/** Divides test files among processes, runs them, and prints progress and failures. @module */
import { resolve } from "@std/path";
import { print } from "../print.ts";
import { ROOT } from "../repository.ts";
import { type Batch, type OnTest, runBatch } from "./batch.ts";
import { type Check, describeCheck, runCheck } from "./checks.ts";
import { describeFailures } from "./output.ts";
import { JOB_COUNT, runPool } from "./pool.ts";
import { byFile, type TestResult } from "./results.ts";
import {
  GATE_FOLDERS,
  LONG_FOLDERS,
  readShippedList,
  type Selection,
  SIMULATED_FOLDER,
} from "./selection.ts";

export interface RunOptions {
  /** The program for all child processes, and for all commands of the files in `SHIPPED_LIST`. */
  readonly shipped?: string | undefined;
  /** More flags for `deno test`. */
  readonly flags?: readonly string[];
  readonly isVerbose?: boolean;
  /** These commands run in the pool of the tests, and begin first. */
  readonly checks?: readonly Check[];
  /** Called with the results of each process of tests that has ended. */
  readonly onBatch?: (results: readonly TestResult[]) => void;
}

/** Thrown after Ctrl-C or SIGTERM. */
export class InterruptedError extends Error {
  override readonly name = "InterruptedError";
  readonly exitCode: number;

  constructor(exitCode: number, message = "interrupted") {
    super(message);
    this.exitCode = exitCode;
  }
}

/** The simulated tests differ widely in their cost. With fewer processes, more cores would be idle at the end. */
const SIMULATED_PER_JOB = 6;

const PROGRESS_MS = 5000;

/** In a long run, the time between two lines of progress grows to this share of the time so far. */
const PROGRESS_SHARE = 1 / 30;

/** Runs the selected tests, and the checks. Throws `InterruptedError`. */
export async function runTests(
  selection: Selection,
  options: RunOptions = {},
): Promise<TestResult[]> {
  const results: TestResult[] = [];
  const running = new Set<Batch>();
  using progress = options.isVerbose ? undefined : new Progress(selection.paths.length);
  using interrupt = new Interrupt(() => [...running].flatMap(({ paths }) => paths.length === 1 ? paths : []));
  if (options.shipped) Deno.copyFileSync(options.shipped, copyOf(options.shipped));
  const checkJobs = (options.checks ?? []).map((check) => async () => {
    if (interrupt.signal.aborted) return;
    const result = await runCheck(check, interrupt.signal);
    if (interrupt.signal.aborted) return;
    results.push(result);
    print(describeCheck(result));
  });
  const testJobs = batchesOf(selection, options).map((batch) => async () => {
    if (interrupt.signal.aborted) return;
    running.add(batch);
    const ended = await runBatch(batch, interrupt.signal, progress?.onTest);
    running.delete(batch);
    if (interrupt.signal.aborted) return;
    results.push(...ended.results);
    options.onBatch?.(ended.results);
    for (const text of describeFailures(ended)) print(`\n${text}\n`);
  });
  await runPool([...checkJobs, ...testJobs]);
  interrupt.signal.throwIfAborted();
  return results.sort(byFile);
}

/**
 * The path of a copy of the shipped program, for the batches that have other flags of V8. Why: Deno keeps one
 * compiled form of each file, and would compile it again whenever the flags differ from the last start.
 */
function copyOf(shipped: string): string {
  return `${resolve(ROOT, shipped)}-for-tests`;
}

/**
 * Divides files among processes, the long ones first. Quick, costly and simulated tests share theirs, because
 * loading the sources and warming them up takes longer than most of these files do.
 */
export function processesOf(paths: readonly string[], jobCount = JOB_COUNT): string[][] {
  const dealt = (some: readonly string[], count: number): string[][] => [
    ...Map.groupBy(some, (_, index) => index % count).values(),
  ];
  const folders = [...LONG_FOLDERS, ...GATE_FOLDERS];
  const others = folders.flatMap((folder) => {
    const own = paths.filter((path) => path.startsWith(folder));
    return dealt(own, folder === SIMULATED_FOLDER ? SIMULATED_PER_JOB * jobCount : Infinity);
  });
  const quickOrCostly = paths.filter((path) => !folders.some((folder) => path.startsWith(folder)));
  return [...others, ...dealt(quickOrCostly, jobCount)];
}

function batchesOf(
  { paths, name }: Selection,
  { shipped, flags = [], isVerbose = false }: RunOptions,
): Batch[] {
  const shippedPaths = shipped === undefined ? [] : readShippedList();
  const seed = Deno.env.get("QUARTET_SEED") || String(Math.floor(Math.random() * 1e6));
  return processesOf(paths).map((own) => {
    const binary = shippedPaths.includes(own[0]!) ? shipped : Deno.env.get("QUARTET_BINARY");
    const env: Record<string, string> = { QUARTET_SEED: seed };
    if (Deno.env.get("QUARTET_FULL")) env.QUARTET_FULL = "1";
    if (binary) env.QUARTET_BINARY = binary;
    else if (shipped) env.QUARTET_BUNDLE = copyOf(shipped);
    return { paths: own, name, flags, env, isVerbose };
  });
}

/** Prints a line every few seconds. */
class Progress implements Disposable {
  readonly #beganMs = performance.now();
  readonly #fileCount: number;
  readonly #files = new Set<string>();
  #testCount = 0;
  #failedCount = 0;
  #timer = setTimeout(() => this.#print(), PROGRESS_MS);

  constructor(fileCount: number) {
    this.#fileCount = fileCount;
  }

  readonly onTest: OnTest = ({ file, hasFailed }) => {
    this.#files.add(file);
    this.#testCount++;
    if (hasFailed) this.#failedCount++;
  };

  #print(): void {
    const passedMs = performance.now() - this.#beganMs;
    const seconds = String(Math.round(passedMs / 1000)).padStart(6);
    const failed = this.#failedCount > 0 ? `, ${this.#failedCount} failed` : "";
    print(`${seconds} s  ${this.#files.size} of ${this.#fileCount} files, ${this.#testCount} tests${failed}`);
    this.#timer = setTimeout(() => this.#print(), Math.max(PROGRESS_MS, PROGRESS_SHARE * passedMs));
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
  }
}

/** Turns Ctrl-C and SIGTERM into an `InterruptedError` that names the running files: one of them may hang. */
class Interrupt implements Disposable {
  readonly #controller = new AbortController();
  readonly signal = this.#controller.signal;
  readonly #listeners = new Map<Deno.Signal, () => void>();

  constructor(running: () => readonly string[]) {
    const codes = { SIGINT: 130, ...(Deno.build.os !== "windows" && { SIGTERM: 143 }) };
    for (const [name, code] of Object.entries(codes) as [Deno.Signal, number][]) {
      const listener = (): void => {
        const message = ["interrupted", ...running().map((path) => `  ${path} was still running`)].join("\n");
        this.#controller.abort(new InterruptedError(code, message));
      };
      this.#listeners.set(name, listener);
      Deno.addSignalListener(name, listener);
    }
  }

  [Symbol.dispose](): void {
    for (const [name, listener] of this.#listeners) Deno.removeSignalListener(name, listener);
  }
}
