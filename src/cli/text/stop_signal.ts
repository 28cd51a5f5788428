/**
 * Handles Ctrl-C for long-running verbs: the first signal stops a verb gracefully, the second at once.
 * @module
 */
import { pause } from "../../client/clock.ts";
import { REAL_CLOCK } from "../../client/real_clock.ts";
import { ECHO_MS, withoutEchoes } from "../../base/interrupts.ts";

/** Exit code of a command that was interrupted by Ctrl-C. Shells use the same code. */
export const EXIT_STOPPED = 130;

/** Handles SIGINT and, except on Windows, SIGTERM until this object is disposed. */
export class StopSignal implements Disposable {
  /** Aborted by the first signal. A verb may also abort it, for example when `q` is pressed. */
  readonly stop = new AbortController();
  /** Aborted by a signal that comes after `stop` was aborted. */
  readonly leave = new AbortController();
  readonly #onSignal: () => void;
  readonly #onInterrupt = withoutEchoes(performance, () => {
    this.#interruptCount++;
    this.#onSignal();
  });
  #interruptCount = 0;

  /** Calls `onFirst` on the first signal, unless `stop` has already been aborted. */
  constructor(onFirst: () => void) {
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
    // which would otherwise kill a command that is about to exit with its own code.
    if (this.#interruptCount > 0) setTimeout(stopListening, ECHO_MS);
    else stopListening();
  }
}

/** Resolves after `ms` milliseconds, or as soon as the signal is aborted. */
export function pauseFor(ms: number, signal: AbortSignal): Promise<void> {
  return ms <= 0 ? Promise.resolve() : pause(REAL_CLOCK, ms, signal);
}
