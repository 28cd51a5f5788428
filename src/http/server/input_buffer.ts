/** Buffers the unparsed input of one connection. The buffer does no I/O. @module */

const NOTHING = new Uint8Array(0);
const CR = 13;
const LF = 10;
const GROW_BYTES_MIN = 4 * 1024;

/** A queue of bytes, which are added at the end and taken from the beginning. */
export class InputBuffer {
  #bytes: Uint8Array = NOTHING;
  #begin = 0;
  #end = 0;
  /** The search for the end of the request head continues at this index. */
  #searched = 0;

  /** Number of bytes that have not been taken yet. */
  get length(): number {
    return this.#end - this.#begin;
  }

  /** Memory that the buffer holds, in bytes. */
  get heldBytes(): number {
    return this.#bytes.length;
  }

  /** Appends received bytes. Requires: the caller does not modify them afterwards. */
  push(piece: Uint8Array): void {
    if (this.length === 0) {
      // The piece is used without a copy. Why: most requests arrive in one piece.
      this.#bytes = piece;
      this.#begin = this.#searched = 0;
      this.#end = piece.length;
      return;
    }
    const needed = this.length + piece.length;
    // An array adopted from the caller has no spare capacity, so the buffer never writes into it.
    if (this.#begin + needed > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(2 * needed, GROW_BYTES_MIN));
      grown.set(this.#bytes.subarray(this.#begin, this.#end));
      this.#searched -= this.#begin;
      this.#end -= this.#begin;
      this.#begin = 0;
      this.#bytes = grown;
    }
    this.#bytes.set(piece, this.#end);
    this.#end += piece.length;
  }

  /** The bytes that have not been taken yet. */
  peek(): Uint8Array {
    return this.#bytes.subarray(this.#begin, this.#end);
  }

  /**
   * Removes and returns `count` bytes, or removes all if there are fewer. The returned bytes are never
   * overwritten.
   */
  take(count: number): Uint8Array {
    const taken = this.#bytes.subarray(this.#begin, this.#begin + count);
    this.#begin += count;
    this.#searched = this.#begin;
    if (this.#begin >= this.#end) this.clear();
    return taken;
  }

  /** Drops all bytes. */
  clear(): void {
    this.#bytes = NOTHING;
    this.#begin = this.#end = this.#searched = 0;
  }

  /**
   * The length of the request head at the start of the buffer, excluding the two final CRLFs; undefined until
   * the head is complete. A bare line feed also ends the head. The length then includes the line feed, so
   * that the parser rejects the head at once.
   */
  headLength(): number | undefined {
    const bytes = this.#bytes;
    const begin = this.#begin;
    for (let i = this.#searched; i < this.#end; i++) {
      if (bytes[i] !== LF) continue;
      if (i === begin || bytes[i - 1] !== CR) return i + 1 - begin;
      if (i >= begin + 3 && bytes[i - 2] === LF && bytes[i - 3] === CR) return i - 3 - begin;
    }
    this.#searched = this.#end;
    return undefined;
  }
}
