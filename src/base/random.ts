/** Seeded pseudo-random numbers (sfc32), the only source of randomness in the simulator. @module */
import { TraceHash } from "./hash.ts";

/** A stream of random numbers. Equal seeds give equal streams. */
export class Random {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  /** `seed` is any safe integer. */
  constructor(seed: number) {
    this.#a = seed >>> 0;
    this.#b = Math.floor(seed / 0x1_0000_0000) >>> 0;
    this.#c = 0x9e3779b9;
    for (let i = 0; i < 15; i++) this.uint32();
  }

  /**
   * Derives an independent stream from a seed and a name. Why: unlike a stream from `fork`, the derived
   * stream does not change when other code draws more random numbers.
   */
  static of(seed: number, name: string): Random {
    const hash = new TraceHash();
    hash.add(`${seed} ${name}`);
    const hex = hash.hex();
    return new Random(
      Number.parseInt(hex.slice(0, 8), 16) * 0x20_0000 + (Number.parseInt(hex.slice(8), 16) >>> 11),
    );
  }

  /** A random integer from 0 to 2^32 − 1. */
  uint32(): number {
    const sum = (((this.#a + this.#b) | 0) + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0;
    return sum >>> 0;
  }

  /** A random integer in [0, `end`). Requires: 0 < end ≤ 2^32. */
  below(end: number): number {
    return Math.floor((this.uint32() / 0x1_0000_0000) * end);
  }

  /** A random integer in [first, last]. */
  between(first: number, last: number): number {
    return first + this.below(last - first + 1);
  }

  /** True with a probability of `perMille` in 1000. */
  chance(perMille: number): boolean {
    return this.below(1000) < perMille;
  }

  /** A random element of a list. Requires: the list is not empty. */
  pick<T>(list: readonly T[]): T {
    return list[this.below(list.length)]!;
  }

  /** The elements of a list in random order. */
  shuffle<T>(list: readonly T[]): T[] {
    const result = [...list];
    for (let i = result.length - 1; i > 0; i--) {
      const j = this.below(i + 1);
      [result[i], result[j]] = [result[j]!, result[i]!];
    }
    return result;
  }

  /** Creates an independent stream. Drawing numbers from the new stream does not affect the parent stream. */
  fork(): Random {
    return new Random(this.uint32() * 0x20_0000 + (this.uint32() >>> 11));
  }
}
