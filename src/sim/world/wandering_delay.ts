/**
 * A delay that changes gradually, as that of a shared disk or a busy route does. Delays that are drawn anew for each
 * sync or message average out, so they never mislead code that judges by the last few measurements.
 * @module
 */
import type { Random } from "../../base/random.ts";

/**
 * The possible durations of the change from one level of delay to the next. Each change takes between one of
 * these times and twice that time.
 */
const LEGS_MS = [50, 100, 200, 400, 800, 1600, 3200];

interface Level {
  readonly atMs: number;
  readonly delayMs: number;
}

/**
 * A delay that moves linearly between random levels. Its values depend only on the random stream, and not on
 * when or how often `at` is called.
 */
export class WanderingDelay {
  readonly maxMs: number;
  readonly #random: Random;
  #from: Level = { atMs: 0, delayMs: 0 };
  #to: Level = this.#from;

  constructor(random: Random, maxMs = 0) {
    this.#random = random;
    this.maxMs = maxMs;
  }

  /** The delay at `nowMs`. Requires: `nowMs` is not earlier than in the previous call. */
  at(nowMs: number): number {
    if (this.maxMs === 0) return 0;
    while (this.#to.atMs <= nowMs) {
      this.#from = this.#to;
      this.#to = this.#drawLevel(this.#from.atMs);
    }
    const share = (nowMs - this.#from.atMs) / (this.#to.atMs - this.#from.atMs);
    return this.#from.delayMs + share * (this.#to.delayMs - this.#from.delayMs);
  }

  /**
   * Draws the next level of the delay. Low levels are common and high levels rare: the mean is a quarter of the
   * maximum.
   */
  #drawLevel(afterMs: number): Level {
    const legMsMin = this.#random.pick(LEGS_MS);
    const height = this.#random.below(1001) / 1000;
    return {
      atMs: afterMs + this.#random.between(legMsMin, 2 * legMsMin),
      delayMs: this.maxMs * height * height * height,
    };
  }
}
