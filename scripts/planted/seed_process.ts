/** Runs seeds in a child process, so that a bug which loops or exhausts the memory costs only its seed. @module */
import { fromFileUrl, join, toFileUrl } from "@std/path";
import { attempt } from "../../src/base/attempt.ts";
import { linesOf } from "../../src/cli/console/script.ts";
import { ROOT } from "../repository.ts";
import type { SeedOutcome } from "./seed_outcome.ts";

const WORKER = fromFileUrl(new URL("seed_worker.ts", import.meta.url));

/** The soak's flags for the garbage collector. */
const V8_FLAGS = "--v8-flags=--min-semi-space-size=32,--max-semi-space-size=64,--single-threaded-gc";

export interface SeedProcessOptions {
  /** The time limit of one seed, which includes the start of the process. */
  readonly timeoutMs: number;
  /** Ends the seed in progress. `run` then throws the signal's reason. */
  readonly signal: AbortSignal;
}

interface Child {
  readonly process: Deno.ChildProcess;
  readonly input: WritableStreamDefaultWriter<Uint8Array>;
  readonly lines: AsyncIterator<string>;
}

/** Starts its process at the first seed, and again after the process has hung or died. */
export class SeedProcess implements AsyncDisposable {
  readonly #root: string;
  readonly #options: SeedProcessOptions;
  #child: Child | undefined;

  /** `root` is the directory whose `src` is run. */
  constructor(root: string, options: SeedProcessOptions) {
    this.#root = root;
    this.#options = options;
  }

  /** Requires: no other seed is in progress. */
  async run(seed: number): Promise<SeedOutcome> {
    const { timeoutMs, signal } = this.#options;
    signal.throwIfAborted();
    this.#child ??= this.#start();
    const { input, lines } = this.#child;
    let isLate = false;
    const kill = (): void => this.#kill();
    const timer = setTimeout(() => {
      isLate = true;
      kill();
    }, timeoutMs);
    signal.addEventListener("abort", kill);
    // Ignore a broken pipe, because the end of the output shows the same death.
    await input.write(new TextEncoder().encode(`${seed}\n`)).catch(() => {});
    const line = await lines.next();
    clearTimeout(timer);
    signal.removeEventListener("abort", kill);
    if (!line.done && !isLate && !signal.aborted) return JSON.parse(line.value);
    await this[Symbol.asyncDispose]();
    signal.throwIfAborted();
    return { kind: isLate ? "hung" : "died" };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#child === undefined) return;
    const { process, input, lines } = this.#child;
    this.#kill();
    this.#child = undefined;
    await Promise.allSettled([process.status, input.close(), lines.return?.()]);
  }

  #start(): Child {
    const simulation = toFileUrl(join(this.#root, "src/sim/simulation.ts")).href;
    const args = ["run", "-A", "--no-check", V8_FLAGS, WORKER, simulation];
    const command = new Deno.Command(Deno.execPath(), { args, cwd: ROOT, stdin: "piped", stdout: "piped" });
    const process = command.spawn();
    const lines = linesOf(process.stdout)[Symbol.asyncIterator]();
    return { process, input: process.stdin.getWriter(), lines };
  }

  #kill(): void {
    // `kill` throws if the process has already exited.
    attempt(() => this.#child?.process.kill("SIGKILL"));
  }
}
