/** Keeps the count and the mean of the values that were added in the last few seconds. @module */

/** The length of a time window. The current and the previous window are kept, so a value counts for 5 to 10 s. */
const WINDOW_MS = 5000;

export class Recent {
  #window = 0;
  #present = { count: 0, sum: 0 };
  #previous = { count: 0, sum: 0 };

  /** `nowMs` is monotonic. */
  add(value: number, nowMs: number): void {
    this.#turn(nowMs);
    this.#present.count++;
    this.#present.sum += value;
  }

  count(nowMs: number): number {
    this.#turn(nowMs);
    return this.#present.count + this.#previous.count;
  }

  /** The mean of the recent values; undefined if there are none. */
  mean(nowMs: number): number | undefined {
    const count = this.count(nowMs);
    return count === 0 ? undefined : (this.#present.sum + this.#previous.sum) / count;
  }

  #turn(nowMs: number): void {
    const window = Math.floor(nowMs / WINDOW_MS);
    if (window === this.#window) return;
    this.#previous = window === this.#window + 1 ? this.#present : { count: 0, sum: 0 };
    this.#present = { count: 0, sum: 0 };
    this.#window = window;
  }
}
