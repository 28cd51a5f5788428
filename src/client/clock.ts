/** The time of a client: real, or that of a simulated cluster. @module */
import { onAbort } from "../base/abort.ts";

/** Identifies a process for an operator. */
export interface ProcessName {
  readonly host: string;
  readonly pid: number;
}

/**
 * A monotonic clock with timers. It also supplies unique names and the process name, because a simulation must choose
 * these itself to stay deterministic.
 */
export interface Clock {
  nowMs(): number;
  /** The wall-clock time. Unlike `nowMs`, it keeps advancing while the machine sleeps. */
  wallMs(): number;
  /**
   * The time since the machine booted, accurate to a second; undefined if it is unknown. It includes sleeps, and does
   * not change when the wall clock is set.
   */
  uptimeMs?(): number | undefined;
  /**
   * Calls `run` after `ms`, and returns a function that cancels the timer. A timer with `isIdle` does not keep the
   * process alive.
   */
  after(ms: number, run: () => void, options?: { readonly isIdle?: boolean }): () => void;
  /** A name that no other client will get. */
  uniqueName(): string;
  /** The process in which the client runs. */
  processName(): ProcessName;
}

/** Resolves after `ms`, or as soon as the signal is aborted. */
export function pause(clock: Pick<Clock, "after">, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const cancel = clock.after(ms, () => {
      stopListening();
      resolve();
    });
    const stopListening = onAbort(signal, () => {
      cancel();
      resolve();
    });
  });
}

/** The pause between two attempts, and when to give up. */
export interface Polling {
  readonly clock: Clock;
  readonly everyMs: number;
  readonly withinMs: number;
  readonly signal?: AbortSignal;
}

/**
 * Repeats `attempt` until its result is final, the time is over or the signal is aborted, and returns the last
 * result. By default every truthy result is final. There is at least one attempt, and none is interrupted.
 */
export async function until<T>(
  { clock, everyMs, withinMs, signal }: Polling,
  attempt: () => T | Promise<T>,
  isFinal: (result: T) => boolean = Boolean,
): Promise<T> {
  const endMs = clock.nowMs() + withinMs;
  for (;;) {
    const result = await attempt();
    if (isFinal(result) || clock.nowMs() > endMs || signal?.aborted) return result;
    await pause(clock, everyMs, signal);
  }
}
