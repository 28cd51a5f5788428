/**
 * Remembers which keys were read recently, with one bit for each. A bulk job reads each key once, and caching its values
 * would only displace others. A key that is read twice is worth caching.
 *
 * **References.** Einziger, Friedman and Manes, "TinyLFU" (2017), calls such a filter a doorkeeper.
 * @module
 */
import type { ByteString } from "../base/bytes.ts";
import { seek } from "./sought_key.ts";

/** All keys are forgotten after this many. The cache of values holds about as many small ones by default. */
const KEYS_MAX = 1 << 16;
/** With this many bits, at most one new key in 16 is taken for a known one. */
const BIT_COUNT = 16 * KEYS_MAX;

export class SeenKeys {
  #bits: Uint8Array | undefined;
  #count = 0;

  /** Adds a key. Returns false if the key, or another one with its bit, is there already. */
  add(key: ByteString): boolean {
    const bits = this.#bits ??= new Uint8Array(BIT_COUNT / 8);
    const bit = seek(key).first & (BIT_COUNT - 1);
    const mask = 1 << (bit & 7);
    if ((bits[bit >>> 3]! & mask) !== 0) return false;
    if (this.#count === KEYS_MAX) {
      bits.fill(0);
      this.#count = 0;
    }
    bits[bit >>> 3]! |= mask;
    this.#count++;
    return true;
  }
}
