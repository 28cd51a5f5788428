/**
 * Stops a verb at Ctrl-C, in a console, in a script or as a command.
 *
 * By default Ctrl-C abandons a verb at once. Long work handles it instead, and throws a `StoppedError` that says how
 * far it came: a wait or a read uses `unlessStopped`, and work that must await its writes uses `handleStop`.
 * @module
 */
import { unlessAborted } from "../../base/abort.ts";
import { withoutEchoes } from "../../base/interrupts.ts";
import { printable } from "../../base/printable.ts";
import { IGNORES_INTERRUPT, IS_UNDER_NOHUP } from "../nohup.ts";
import type { Output } from "./output.ts";
import { dieIfInterrupted, EXIT_STOPPED, markInterrupted, StopSignal } from "./stop_signal.ts";

/** Ends an interrupted verb. The message says how far it came. */
export class StoppedError extends Error {
  override readonly name = "StoppedError";
}

/**
 * A verb's claim to handle Ctrl-C itself. Until it is disposed, the first Ctrl-C aborts `signal` and does not abandon
 * the verb.
 */
export interface StopHandler extends Disposable {
  readonly signal: AbortSignal;
}

/** Tracks Ctrl-C for one command. A console reads the key itself, and calls `press`. */
export class Interrupt {
  readonly #stop = new AbortController();
  readonly #leave = new AbortController();
  /** Aborted when the verb must start no further work. */
  readonly stop: AbortSignal = this.#stop.signal;
  /** Aborted when nobody waits for the verb any longer. */
  readonly leave: AbortSignal = this.#leave.signal;
  #handlerCount = 0;

  press(): void {
    if (this.#handlerCount === 0 || this.stop.aborted) this.#leave.abort();
    this.#stop.abort();
  }

  handle(): StopHandler {
    this.#handlerCount++;
    return { signal: this.stop, [Symbol.dispose]: () => this.#handlerCount-- };
  }
}

/**
 * Tracks SIGINT for a shell command or a script. If SIGINT has arrived, here or at a `StopSignal`, disposing this
 * object ends the process.
 *
 * SIGTERM is not handled, and so ends the process at once. A graceful stop could wait for writes to a frozen replica
 * for the whole `--timeout`, and a sender such as the `timeout` program sends no second signal to cut that short.
 */
export class ProcessInterrupt extends Interrupt implements Disposable {
  #listener: (() => void) | undefined;

  override handle(): StopHandler {
    const handler = super.handle();
    if (this.#listener !== undefined || mayIgnoreSignals()) return handler;
    this.#listener = withoutEchoes(performance, () => this.#onSignal());
    Deno.addSignalListener("SIGINT", this.#listener);
    return {
      signal: handler.signal,
      [Symbol.dispose]: () => {
        handler[Symbol.dispose]();
        // After a Ctrl-C, keep listening. A launcher such as `deno task` may forward the same SIGINT again, which
        // would otherwise end the process before it prints its report.
        if (!this.stop.aborted) this.#stopListening();
      },
    };
  }

  [Symbol.dispose](): void {
    dieIfInterrupted();
  }

  #onSignal(): void {
    markInterrupted(this.#listener!);
    this.press();
    if (this.leave.aborted) dieIfInterrupted();
  }

  #stopListening(): void {
    if (this.#listener !== undefined) Deno.removeSignalListener("SIGINT", this.#listener);
    this.#listener = undefined;
  }
}

/**
 * Whether the process may have been started with SIGHUP or SIGINT ignored, by `nohup` or by `&` in a shell script.
 * Such a process should add no signal listener, because in Deno a listener for any signal makes both signals
 * fatal again. Only Linux reports ignored signals; elsewhere this is assumed if stdin or stderr is redirected.
 */
function mayIgnoreSignals(): boolean {
  if (Deno.build.os === "windows") return false;
  if (IS_UNDER_NOHUP) return true;
  return IGNORES_INTERRUPT ?? (!Deno.stdin.isTerminal() || !Deno.stderr.isTerminal());
}

/** The part of a verb's `Call` that is needed here. */
interface Stoppable {
  readonly interrupt?: Interrupt;
  readonly isStdinTaken?: boolean;
}

/** Lets a verb handle the first Ctrl-C itself. The verb must end soon after the handler's `signal` is aborted. */
export function handleStop({ interrupt = new Interrupt() }: Stoppable): StopHandler {
  return interrupt.handle();
}

/**
 * Handles Ctrl-C for listings and watches. As a shell command, such a verb also stops gracefully at
 * SIGTERM. In a console, this is the same as `handleStop`. In a script, no listener is added, so the signal ends the
 * process: a listener could not run while a full pipe blocks the output.
 */
export function handleStopAndExit(call: Stoppable): StopHandler {
  if (call.isStdinTaken === true) {
    const isInScript = call.interrupt instanceof ProcessInterrupt;
    return isInScript ? new Interrupt().handle() : handleStop(call);
  }
  const signals = new StopSignal(() => {});
  return { signal: signals.stop.signal, [Symbol.dispose]: () => signals[Symbol.dispose]() };
}

/** Returns the result of the work. At Ctrl-C, abandons the work and throws `StoppedError`. */
export async function unlessStopped<T>(
  call: Stoppable,
  work: () => Promise<T>,
  howFar: () => string,
): Promise<T> {
  using stop = handleStop(call);
  if (!stop.signal.aborted) {
    const result = work();
    await unlessAborted(result, stop.signal);
    if (!stop.signal.aborted) return await result;
  }
  throw new StoppedError(howFar());
}

/** Prints a `StoppedError`, and returns the exit code. Throws any other error again. */
export function reportStopped(error: unknown, output: Output): number {
  if (!(error instanceof StoppedError)) throw error;
  if (output.isJson) output.json({ ok: false, error: "stopped", message: error.message, definite: false });
  else output.note(`${output.paintErr.yellow("stopped")}: ${printable(error.message)}`);
  output.silence();
  return EXIT_STOPPED;
}
