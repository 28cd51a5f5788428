/**
 * A simulated clock for tests of a single module. Runs scheduled functions in order, and lets promises settle
 * in between.
 * @module
 */
import { setImmediate } from "node:timers";
import { EventQueue } from "../../src/sim/world/event_queue.ts";

/** A queue of scheduled functions, and its clock. */
export class VirtualTime {
  readonly #queue = new EventQueue();

  /** Simulated milliseconds since the start. */
  get nowMs(): number {
    return this.#queue.nowMs;
  }

  /** Schedules a function to run after `delayMs`. */
  after(delayMs: number, run: () => void): void {
    this.#queue.after(delayMs, run);
  }

  /** Runs at most `countMax` scheduled functions, and returns how many ran. */
  async run(countMax = Infinity): Promise<number> {
    await settle();
    let count = 0;
    while (count < countMax && this.#queue.runNext(Infinity)) {
      count++;
      await settle();
    }
    return count;
  }

  /**
   * Runs scheduled functions until the promise settles, and returns its value. Throws if no function is left
   * and the promise is still pending.
   */
  async finish<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const mark = (): void => {
      isSettled = true;
    };
    promise.then(mark, mark);
    await settle();
    while (!isSettled) {
      if (!this.#queue.runNext(Infinity)) {
        throw new Error("no scheduled function is left, and the promise is pending");
      }
      await settle();
    }
    return await promise;
  }
}

/**
 * Waits until all promises that can settle have settled. Does not use a `MessageChannel`. Why: its events may
 * run before a long chain of promises has settled.
 */
function settle(): Promise<void> {
  return new Promise((resolve) => void setImmediate(() => resolve()));
}
