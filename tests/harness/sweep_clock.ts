/** A clock for tests of servers with real sockets. @module */
import type { Repeat } from "../../src/transport/repeat.ts";

/** Moves the clock forward. A server that is given `repeat` checks its timeouts only then, however slow the machine is. */
export class SweepClock implements Disposable {
  readonly #now = performance.now;
  #aheadMs = 0;
  #sweep = (): void => {};

  constructor() {
    performance.now = () => this.#now.call(performance) + this.#aheadMs;
  }

  readonly repeat: Repeat = (_intervalMs, sweep) => {
    this.#sweep = sweep;
    return () => {};
  };

  advance(ms: number): void {
    this.#aheadMs += ms;
    this.#sweep();
  }

  [Symbol.dispose](): void {
    performance.now = this.#now;
  }
}
