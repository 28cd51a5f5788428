/**
 * A byte array of unlimited length, all zeros at first. Trailing zeros take no memory. This keeps simulated log
 * segments cheap, because a new segment consists almost entirely of zeros.
 * @module
 */

const CAPACITY_BYTES_MIN = 4096;
const WORD_BYTES = Int32Array.BYTES_PER_ELEMENT;

export class SparseBytes {
  #stored = new Uint8Array();

  at(offset: number): number {
    return this.#stored[offset] ?? 0;
  }

  /** Fills `target` with the bytes from `offset` on. */
  readInto(target: Uint8Array, offset: number): void {
    const stored = this.#stored.subarray(offset, offset + target.length);
    target.set(stored);
    if (stored.length < target.length) target.fill(0, stored.length);
  }

  /** A copy of [begin, end). */
  slice(begin: number, end: number): Uint8Array<ArrayBuffer> {
    const copy = new Uint8Array(end - begin);
    copy.set(this.#stored.subarray(begin, end));
    return copy;
  }

  write(bytes: Uint8Array, offset: number): void {
    const end = offset + bytes.length;
    if (end <= this.#stored.length) return this.#stored.set(bytes, offset);
    const length = lengthBeforeZeros(bytes);
    if (length > 0) {
      this.#reserve(offset + length);
      this.#stored.set(bytes.subarray(0, length), offset);
    }
    this.clear(offset + length, end);
  }

  /** Makes [begin, end) equal to that range of `source`. */
  copyFrom(source: SparseBytes, begin: number, end: number): void {
    const storedEnd = Math.max(begin, Math.min(end, source.#stored.length));
    if (storedEnd > begin) this.write(source.#stored.subarray(begin, storedEnd), begin);
    this.clear(storedEnd, end);
  }

  /** Sets [begin, end) to zero. */
  clear(begin: number, end = Infinity): void {
    if (begin < Math.min(end, this.#stored.length)) this.#stored.fill(0, begin, end);
  }

  flipBit(offset: number, bit: number): void {
    this.write(Uint8Array.of(this.at(offset) ^ (1 << bit)), offset);
  }

  #reserve(length: number): void {
    if (length <= this.#stored.length) return;
    const larger = new Uint8Array(Math.max(length, 2 * this.#stored.length, CAPACITY_BYTES_MIN));
    larger.set(this.#stored);
    this.#stored = larger;
  }
}

/**
 * Returns a length beyond which all bytes are zero, though not necessarily the shortest such length. For speed
 * it tests whole words, because each new replica writes megabytes of zeros.
 */
function lengthBeforeZeros({ buffer, byteOffset, length }: Uint8Array): number {
  if (byteOffset % WORD_BYTES !== 0 || length % WORD_BYTES !== 0) return length;
  const words = new Int32Array(buffer, byteOffset, length / WORD_BYTES);
  let end = words.length;
  while (end >= 4 && !(words[end - 4]! | words[end - 3]! | words[end - 2]! | words[end - 1]!)) end -= 4;
  return end * WORD_BYTES;
}
