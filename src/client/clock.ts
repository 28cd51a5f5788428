/** The time of a client: real, or that of a simulated cluster. @module */

/** A monotonic clock with timers. */
export interface Clock {
  nowMs(): number;
  /** Runs a function later, and returns one that cancels this. A timer with `isIdle` keeps no program running. */
  after(ms: number, run: () => void, options?: { readonly isIdle?: boolean }): () => void;
  /** A name that no other client will get. */
  uniqueName(): string;
}

export function pause(clock: Pick<Clock, "after">, ms: number): Promise<void> {
  return new Promise((resolve) => clock.after(ms, resolve));
}
