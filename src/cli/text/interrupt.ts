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
import { EXIT_STOPPED, StopSignal } from "./stop_signal.ts";

/** How long a process waits for the signal that it has sent to itself. */
const DELIVERY_MS = 1000;

/** Ends an interrupted verb. The message says how far it came. */
export class StoppedError extends Error {
  override readonly name = "StoppedError";
}

/** Until this is disposed, the first Ctrl-C only aborts `signal`. */
export interface StopHandler extends Disposable {
  readonly signal: AbortSignal;
}

/** The Ctrl-C of one command of a console, which reads the key itself. */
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
 * The SIGINT of a command or a script. Disposal ends the process if it has come. SIGTERM ends the process at once: writes
 * to a frozen replica take as long as `--timeout` allows, and a sender such as `timeout` has no second Ctrl-C.
 */
export class ProcessInterrupt extends Interrupt implements AsyncDisposable {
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
        // Without a listener, an echo of the signal would end the process before its report.
        if (!this.stop.aborted) this.#stopListening();
      },
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.stop.aborted) await this.#die();
  }

  #onSignal(): void {
    this.press();
    if (this.leave.aborted) this.#die();
  }

  #stopListening(): void {
    if (this.#listener !== undefined) Deno.removeSignalListener("SIGINT", this.#listener);
    this.#listener = undefined;
  }

  /** A shell stops its script or loop only if the signal itself has ended the command; an exit code is not enough. */
  async #die(): Promise<never> {
    this.#stopListening();
    try {
      if (Deno.build.os !== "windows") {
        Deno.kill(Deno.pid, "SIGINT");
        await new Promise((resolve) => setTimeout(resolve, DELIVERY_MS));
      }
    } finally {
      Deno.exit(EXIT_STOPPED);
    }
  }
}

/**
 * Whether the process may have been started to outlast SIGHUP or SIGINT, by `nohup` or by `&` in a shell script. In Deno
 * 2.8, a listener for any signal makes both of them fatal again. Only Linux tells; elsewhere, redirected streams are the sign.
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

/** For work that ends by itself soon after the signal is aborted. */
export function handleStop({ interrupt = new Interrupt() }: Stoppable): StopHandler {
  return interrupt.handle();
}

/**
 * Like `handleStop`, for listings and watches. As commands they exit with a code of their own after a signal. In a script
 * the signal itself ends them, because a listener cannot run while a full pipe blocks their output.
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
