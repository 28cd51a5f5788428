/**
 * Remembers ranges in which all keys are removed, so that scans can skip them.
 *
 * Why: a scan has to read past each removed key until a compaction drops it. The consumer of a queue would
 * read past all consumed items each time, and other requests would have to wait.
 * @module
 */
import type { ByteString } from "../base/bytes.ts";
import type { KeyRange } from "../ports.ts";

/** A range is remembered if a scan has read past this many removed keys. */
const PASSED_MIN = 256;

/** Approximate memory of a gap, excluding the bytes of its two keys. */
const GAP_MEMORY_BYTES = 100;

/** The distance between the indexes of evicted gaps. A prime spreads the evictions over all gaps. */
const EVICTION_STRIDE = 7919;

/** Key ranges that are known to contain no values. */
export class Gaps {
  /**
   * Invariant: the gaps are sorted, disjoint and not empty, and no key in them has a value. Gaps that touch
   * stay separate, so that a new item in one queue does not cut off the gaps of the queues behind it.
   */
  readonly #gaps: KeyRange[] = [];
  readonly #bytesMax: number;
  #bytes = 0;
  #evictionCount = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The first key from `begin` on that may have a value. */
  skip(begin: ByteString): ByteString {
    const gaps = this.#gaps;
    let key = begin;
    for (let i = this.#firstEndingAfter(key); i < gaps.length && gaps[i]!.begin <= key; i++) {
      key = gaps[i]!.end;
    }
    return key;
  }

  /**
   * Records that a range contains no values. `passedCount` is the number of removed keys that the scan read
   * past, starting at `skip(begin)`. Requires: the range is not empty.
   */
  add({ begin, end }: KeyRange, passedCount: number): void {
    const gaps = this.#gaps;
    let i = this.#firstEndingAfter(begin);
    if (i === gaps.length || gaps[i]!.begin > begin) {
      if (passedCount < PASSED_MIN) return;
      gaps.splice(i, 0, { begin, end: begin });
      this.#bytes += bytesOf(gaps[i]!);
    }
    // Each gap in the range grows until it touches the next one.
    for (; i < gaps.length && gaps[i]!.end < end; i++) {
      const next = gaps[i + 1]?.begin ?? end;
      this.#setEnd(i, next < end ? next : end);
    }
    // Evicting the oldest gap would hit the queue that is polled next, if queues are polled in turns.
    while (this.#bytes > this.#bytesMax) this.#remove(++this.#evictionCount * EVICTION_STRIDE % gaps.length);
  }

  /** Called when a key gets a value. */
  onSet(key: ByteString): void {
    const index = this.#firstEndingAfter(key);
    const gap = this.#gaps[index];
    if (gap === undefined || key < gap.begin) return;
    if (key === gap.begin) this.#remove(index);
    else this.#setEnd(index, key);
  }

  #setEnd(index: number, end: ByteString): void {
    const gap = this.#gaps[index]!;
    this.#bytes += end.length - gap.end.length;
    this.#gaps[index] = { begin: gap.begin, end };
  }

  #remove(index: number): void {
    this.#bytes -= bytesOf(this.#gaps[index]!);
    this.#gaps.splice(index, 1);
  }

  /** Index of the first gap whose end is greater than `key`. */
  #firstEndingAfter(key: ByteString): number {
    let begin = 0;
    let end = this.#gaps.length;
    while (begin < end) {
      const middle = (begin + end) >>> 1;
      if (this.#gaps[middle]!.end <= key) begin = middle + 1;
      else end = middle;
    }
    return begin;
  }
}

function bytesOf({ begin, end }: KeyRange): number {
  return begin.length + end.length + GAP_MEMORY_BYTES;
}
