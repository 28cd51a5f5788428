/** Counts values in buckets, as Prometheus does. @module */

/** The distribution of all values that were added. */
export class Histogram {
  /** The upper bounds of the buckets, in ascending order. */
  readonly bounds: readonly number[];
  /**
   * `counts[i]` is the number of values above `bounds[i - 1]` and up to `bounds[i]`. The last element counts
   * the values above the highest bound.
   */
  readonly counts: number[];
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = new Array(bounds.length + 1).fill(0);
  }

  add(value: number): void {
    let index = 0;
    while (index < this.bounds.length && value > this.bounds[index]!) index++;
    this.counts[index]!++;
    this.sum += value;
  }
}
