/** Notices when this process has not run for a while: it was suspended, its machine slept, or its program was busy. @module */
import { REAL_CLOCK } from "./real_clock.ts";

const TICK_MS = 100;
const FROZEN_MS_MIN = 300;

/** One timer serves all connections, and runs only while there are any. */
class Freezes {
  readonly #users = new Set<object>();
  #count = 0;
  #tickedWallMs = 0;
  #stop = (): void => {};

  /** The number of freezes so far. After a freeze, the program may run before the timer does. */
  count(): number {
    const wallMs = REAL_CLOCK.wallMs();
    if (wallMs - this.#tickedWallMs > FROZEN_MS_MIN) this.#count++;
    this.#tickedWallMs = wallMs;
    return this.#count;
  }

  /** Counts freezes until the returned function is called. */
  watch(): () => void {
    const user = {};
    if (this.#users.add(user).size === 1) this.#tick();
    return () => {
      if (this.#users.delete(user) && this.#users.size === 0) this.#stop();
    };
  }

  #tick(): void {
    this.count();
    this.#stop = REAL_CLOCK.after(TICK_MS, () => this.#tick(), { isIdle: true });
  }
}

export const FREEZES = new Freezes();
