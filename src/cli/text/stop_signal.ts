/**
 * Handles Ctrl-C for long-running verbs: the first signal stops a verb gracefully, the second at once.
 * @module
 */
import { pause } from "../../client/clock.ts";
import { REAL_CLOCK } from "../../client/real_clock.ts";
import { ECHO_MS, withoutEchoes } from "../../base/interrupts.ts";

/** Exit code of a command that was interrupted by Ctrl-C. Shells use the same code. */
export const EXIT_STOPPED = 130;

/** How long a process waits for the signal that it has sent to itself. */
const DELIVERY_MS = 1000;

/** The listeners that have caught a SIGINT of which the process must die once it has cleaned up. */
const fatalListeners = new Set<() => void>();

/** Makes `dieIfInterrupted` end the process. `listener` has caught the SIGINT, and may go on listening until then. */
export function markInterrupted(listener: () => void): void {
  fatalListeners.add(listener);
}

/**
 * Ends the process by sending SIGINT to itself, if it has caught that signal. An exit code is not enough, because a
 * shell stops its script or loop only if the signal itself has ended the command.
 */
export function dieIfInterrupted(): void {
  if (fatalListeners.size === 0) return;
  try {
    for (const listener of fatalListeners) Deno.removeSignalListener("SIGINT", listener);
    if (Deno.build.os === "windows") return;
    Deno.kill(Deno.pid, "SIGINT");
    // Block the thread while the signal is on its way, so that no abandoned work goes on.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, DELIVERY_MS);
  } finally {
    Deno.exit(EXIT_STOPPED);
  }
}

/** Handles SIGINT and, except on Windows, SIGTERM until this object is disposed. */
export class StopSignal implements Disposable {
  /** Aborted by the first signal. A verb may also abort it, for example when `q` is pressed. */
  readonly stop = new AbortController();
  /** Aborted by a signal that comes after `stop` was aborted. */
  readonly leave = new AbortController();
  readonly #onSignal: () => void;
  readonly #isFirstStopNormal: boolean;
  readonly #onInterrupt = withoutEchoes(performance, () => {
    this.#interruptCount++;
    if (!this.#isFirstStopNormal || this.stop.signal.aborted) markInterrupted(this.#onInterrupt);
    this.#onSignal();
  });
  #interruptCount = 0;

  /**
   * Calls `onFirst` on the first signal, unless `stop` has already been aborted. With `isFirstStopNormal` that signal
   * only ends one phase of the verb, which then finishes its work and exits with its own code.
   */
  constructor(onFirst: () => void, { isFirstStopNormal = false } = {}) {
    this.#isFirstStopNormal = isFirstStopNormal;
    this.#onSignal = () => {
      if (this.stop.signal.aborted) return this.leave.abort();
      onFirst();
      this.stop.abort();
    };
    Deno.addSignalListener("SIGINT", this.#onInterrupt);
    if (Deno.build.os !== "windows") Deno.addSignalListener("SIGTERM", this.#onSignal);
  }

  /** How many of the signals so far were SIGINT. */
  get interruptCount(): number {
    return this.#interruptCount;
  }

  [Symbol.dispose](): void {
    if (Deno.build.os !== "windows") Deno.removeSignalListener("SIGTERM", this.#onSignal);
    const stopListening = (): void => Deno.removeSignalListener("SIGINT", this.#onInterrupt);
    // After a Ctrl-C, keep listening for `ECHO_MS`. A launcher such as `deno task` may forward the same SIGINT again,
    // which would otherwise kill a command that is still cleaning up.
    if (this.#interruptCount > 0) setTimeout(stopListening, ECHO_MS);
    else stopListening();
  }
}

/** Resolves after `ms` milliseconds, or as soon as the signal is aborted. */
export function pauseFor(ms: number, signal: AbortSignal): Promise<void> {
  return ms <= 0 ? Promise.resolve() : pause(REAL_CLOCK, ms, signal);
}
