/**
 * The worker processes of a soak test. Each worker runs its share of the seeds and prints a line of JSON for
 * each run.
 * @module
 */
import { fromFileUrl } from "@std/path";
import type { MarkCounts } from "../../src/base/mark.ts";
import { linesOf } from "../../src/cli/console/script.ts";
import type { RunResult } from "../../src/sim/run_judges.ts";
import { runScenario } from "../../src/sim/simulation.ts";
import { print } from "../print.ts";
import { type DrawFlags, scenarioOfSeed } from "../sim/draw_flags.ts";
import { mixedReleases } from "../sim/mixed_releases.ts";
import { attempt } from "../../src/base/attempt.ts";
import { brokenRun, type RunSummary, summariseRun } from "./run_summary.ts";
import { runFlags, type SoakOptions } from "./soak_options.ts";

/** The exit code of a soak that was stopped by a signal. */
export const EXIT_STOPPED = 130;

/** Runs one seed with the options of the soak. */
export async function runSeed(seed: number, flags: DrawFlags, marks?: MarkCounts): Promise<RunResult> {
  const scenario = scenarioOfSeed(seed, flags);
  const releaseOf = flags.isMixed ? await mixedReleases(scenario) : undefined;
  return await runScenario(scenario, { marks, releaseOf });
}

/** Runs every `cores`-th seed, beginning with `from + share`, and prints each result. */
export async function runShare(options: SoakOptions, share: number): Promise<void> {
  const { seeds, seconds, from, cores } = options;
  const endMs = performance.now() + seconds * 1000;
  for (let index = share; index < seeds && performance.now() < endMs; index += cores) {
    const seed = from + index;
    const marks: MarkCounts = new Map();
    // Errors are caught. Why: an error fails only this seed, and the remaining seeds must still run.
    const summary = await runSeed(seed, options, marks).then(
      (result) => summariseRun(result, marks),
      (cause) => brokenRun(seed, cause),
    );
    // Let the event loop turn first. An unhandled rejection ends the process only then, and would otherwise be blamed
    // on the next seed.
    await new Promise((resolve) => setTimeout(resolve));
    print(JSON.stringify(summary));
  }
}

/**
 * Garbage collector flags that let a soak test run about 14 % more seeds per second. Why: simulations produce
 * a lot of garbage, and no core is free for parallel collection.
 */
const V8_FLAGS = "--v8-flags=--min-semi-space-size=32,--max-semi-space-size=64,--single-threaded-gc";

/** Called with the seed that a worker was running when it died, and a text that says how the worker ended. */
type OnDeath = (seed: number, cause: string) => void;

/** The worker processes of one soak test. `Run` is what they print in each line. */
export class SoakProcesses<Run = RunSummary> {
  readonly #script: URL;
  readonly #options: SoakOptions;
  readonly #onRun: (run: Run) => void;
  readonly #onDeath: OnDeath | undefined;
  readonly #endMs: number;
  readonly #children = new Set<Deno.ChildProcess>();
  readonly #shares: readonly Promise<boolean>[];
  #isStopped = false;

  /**
   * Starts the processes, which run `script` with `--share`. With `onDeath`, a worker that dies is replaced by one that
   * continues with its next seed. The workers must then print one line for each seed, as `runShare` does.
   */
  constructor(
    script: URL,
    options: SoakOptions,
    onRun: (run: Run) => void,
    { onDeath }: { readonly onDeath?: OnDeath } = {},
  ) {
    this.#script = script;
    this.#options = options;
    this.#onRun = onRun;
    this.#onDeath = onDeath;
    this.#endMs = performance.now() + options.seconds * 1000;
    this.#shares = Array.from({ length: options.cores }, (_, share) => this.#runShare(share));
  }

  /** Lets Ctrl-C and SIGTERM end the workers, whose runs in progress are lost. A second signal exits at once. */
  stopOnSignal(): void {
    const stop = (): void => {
      if (this.#isStopped) Deno.exit(EXIT_STOPPED);
      this.#isStopped = true;
      // `kill` throws if the process has already exited.
      for (const child of this.#children) attempt(() => child.kill("SIGTERM"));
    };
    for (const signal of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(signal, stop);
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Resolves when all processes have ended. The result is false if one failed, and no seed was blamed for it. */
  async ended(): Promise<boolean> {
    const successes = await Promise.all(this.#shares);
    return this.#isStopped || successes.every((success) => success);
  }

  /** Runs the seeds of one worker, beginning with `from + share`. Returns false if some of them were left out. */
  async #runShare(share: number): Promise<boolean> {
    const { from, seeds, cores } = this.#options;
    let index = share;
    do {
      const { status: { success, code, signal }, runCount } = await this.#runWorker(index);
      if (success) return true;
      index += runCount * cores;
      // Ctrl-C reaches the workers too, and may end them before this process has handled the signal.
      const isInterrupted = this.#isStopped || signal === "SIGINT";
      if (isInterrupted || index >= seeds || this.#onDeath === undefined) return false;
      this.#onDeath(from + index, `the worker died with ${signal ?? `exit code ${code}`}; see stderr`);
      index += cores;
    } while (index < seeds && performance.now() < this.#endMs);
    return true;
  }

  /** Runs one process until it ends, and counts the results that it has printed. */
  async #runWorker(share: number): Promise<{ status: Deno.CommandStatus; runCount: number }> {
    const seconds = Math.max(0, Math.ceil((this.#endMs - performance.now()) / 1000));
    const flags = [...runFlags({ ...this.#options, seconds }), "--share", `${share}`];
    const args = ["run", "-A", "--no-check", V8_FLAGS, fromFileUrl(this.#script), ...flags];
    const child = new Deno.Command(Deno.execPath(), { args, stdout: "piped" }).spawn();
    this.#children.add(child);
    let runCount = 0;
    for await (const line of linesOf(child.stdout)) {
      // The last line of a process that was stopped may be incomplete.
      const run = attempt((): Run => JSON.parse(line));
      if (run === undefined) continue;
      runCount++;
      this.#onRun(run);
    }
    const status = await child.status;
    this.#children.delete(child);
    return { status, runCount };
  }
}
