/** Counts latencies in whole microseconds. @module */

/** A histogram of latencies. Its iterator yields each latency in microseconds together with its count. */
export class Histogram {
  readonly #counts = new Map<number, number>();

  /** Creates a histogram from pairs of latency and count. */
  constructor(counts: Iterable<readonly [us: number, count: number]> = []) {
    for (const [us, count] of counts) this.add(us, count);
  }

  get count(): number {
    return [...this.#counts.values()].reduce((sum, count) => sum + count, 0);
  }

  /** Adds a latency that was measured `count` times. */
  add(durationUs: number, count = 1): void {
    const us = Math.round(durationUs);
    this.#counts.set(us, (this.#counts.get(us) ?? 0) + count);
  }

  /** The latency at this quantile, such as 0.99 for p99; 0 if the histogram is empty. */
  quantileUs(share: number): number {
    let rank = Math.ceil(share * this.count);
    for (const [us, count] of [...this].sort(([a], [b]) => a - b)) {
      rank -= count;
      if (rank <= 0) return us;
    }
    return 0;
  }

  [Symbol.iterator](): Iterator<[us: number, count: number]> {
    return this.#counts.entries();
  }
}
