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

/** The maximum number of ranges that are remembered. */
const COUNT_MAX = 8;

/** Key ranges that are known to contain no values. */
export class Gaps {
  /** Invariant: no key in these ranges has a value. */
  readonly #gaps: { begin: ByteString; end: ByteString }[] = [];

  /** The first key from `begin` on that may have a value. */
  skip(begin: ByteString): ByteString {
    return this.#around(begin)?.end ?? begin;
  }

  /**
   * Records that a range contains no values. `passedCount` is the number of removed keys that the scan read
   * past, starting at `skip(begin)`.
   */
  add({ begin, end }: KeyRange, passedCount: number): void {
    const gap = this.#around(begin);
    if (gap !== undefined) {
      if (end > gap.end) gap.end = end;
    } else if (passedCount >= PASSED_MIN) {
      this.#gaps.push({ begin, end });
      if (this.#gaps.length > COUNT_MAX) this.#gaps.shift();
    }
  }

  /** Called when a key gets a value. */
  onSet(key: ByteString): void {
    for (let i = 0; i < this.#gaps.length; i++) {
      const gap = this.#gaps[i]!;
      if (key >= gap.begin && key < gap.end) gap.end = key;
    }
  }

  #around(key: ByteString): { begin: ByteString; end: ByteString } | undefined {
    return this.#gaps.find(({ begin, end }) => key >= begin && key < end);
  }
}
