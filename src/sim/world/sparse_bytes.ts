/**
 * An endless row of bytes, all zero at first. The zeros at its end take no memory, and a new segment of the log is
 * little else.
 * @module
 */

const CAPACITY_BYTES_MIN = 4096;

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
    if (end > this.#stored.length) {
      if (isAllZero(bytes)) return this.clear(offset, end);
      const larger = new Uint8Array(Math.max(end, 2 * this.#stored.length, CAPACITY_BYTES_MIN));
      larger.set(this.#stored);
      this.#stored = larger;
    }
    this.#stored.set(bytes, offset);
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
}

/** Looks at 16 bytes at a time, because each replica writes megabytes of zeros when it starts. */
function isAllZero(bytes: Uint8Array): boolean {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const wholeEnd = bytes.length - bytes.length % 16;
  for (let i = 0; i < wholeEnd; i += 16) {
    if (view.getInt32(i) | view.getInt32(i + 4) | view.getInt32(i + 8) | view.getInt32(i + 12)) return false;
  }
  return bytes.subarray(wholeEnd).every((byte) => byte === 0);
}
