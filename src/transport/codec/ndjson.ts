/**
 * Splits a byte stream, which arrives in chunks of any size, into lines. Does not parse the lines.
 * @module
 */
import { decodeText } from "../../base/bytes.ts";

/** A line without its newline, or null if the line is not valid UTF-8. */
export type Line = string | null;

/** The lines that one chunk of input completed. */
export interface SplitLines {
  /** The completed lines in order, without empty lines. */
  readonly lines: readonly Line[];
  /** Whether the next line exceeds the length limit. If so, no more input is accepted. */
  readonly isTooLong: boolean;
}

const NEWLINE = 10;
const PARTIAL_BYTES_MIN = 1024;
/** Maximum size of a buffer that is reused. A larger buffer is released when its line is complete. */
const PARTIAL_BYTES_KEPT = 64 * 1024;
const NOTHING = new Uint8Array(0);

/** Splits a byte stream into lines, without rescanning a long line for each new chunk. */
export class LineSplitter {
  #lineBytesMax: number;
  /**
   * Invariant: the first `#partialBytes` bytes of `#partial` are the incomplete line, and `#partialBytes` is
   * at most `#lineBytesMax`.
   */
  #partial: Uint8Array = NOTHING;
  #partialBytes = 0;
  #isTooLong = false;

  /** `lineBytesMax` limits each line, without its newline. */
  constructor(lineBytesMax: number) {
    this.#lineBytesMax = lineBytesMax;
  }

  /** Changes the maximum line length. The new limit also applies to the incomplete line. */
  limit(lineBytesMax: number): void {
    this.#lineBytesMax = lineBytesMax;
  }

  /** Number of bytes of the incomplete line. */
  get begunBytes(): number {
    return this.#partialBytes;
  }

  /** Size of the buffer for the incomplete line. */
  get heldBytes(): number {
    return this.#partial.length;
  }

  /** Discards the incomplete line. */
  drop(): void {
    this.#partial = NOTHING;
    this.#partialBytes = 0;
  }

  /** Takes the next bytes of the stream. `chunk` may be reused afterwards. */
  feed(chunk: Uint8Array): SplitLines {
    if (this.#isTooLong) return { lines: [], isTooLong: true };
    const lines: Line[] = [];
    let begin = 0;
    if (this.#partialBytes > 0) {
      const end = chunk.indexOf(NEWLINE);
      if (!this.#append(chunk.subarray(0, end < 0 ? chunk.length : end))) return this.#tooLong(lines);
      if (end < 0) return { lines, isTooLong: false };
      this.#takePartial(lines);
      begin = end + 1;
    }
    const last = chunk.lastIndexOf(NEWLINE);
    if (last >= begin) {
      const wholeEnd = this.#firstTooLong(chunk, begin, last + 1);
      if (wholeEnd > begin) this.#decode(chunk.subarray(begin, wholeEnd), lines);
      if (wholeEnd <= last) return this.#tooLong(lines);
      begin = last + 1;
    }
    if (!this.#append(chunk.subarray(begin))) return this.#tooLong(lines);
    return { lines, isTooLong: false };
  }

  /** Ends the stream. An incomplete line counts as a line, because some clients omit the last newline. */
  end(): readonly Line[] {
    const lines: Line[] = [];
    if (this.#partialBytes > 0) this.#takePartial(lines);
    return lines;
  }

  #tooLong(lines: readonly Line[]): SplitLines {
    this.#isTooLong = true;
    this.drop();
    return { lines, isTooLong: true };
  }

  /**
   * The start of the first line in [begin, end) that is too long; `end` if no line is too long. Requires: the
   * range ends with a newline.
   */
  #firstTooLong(chunk: Uint8Array, begin: number, end: number): number {
    if (end - begin <= this.#lineBytesMax) return end;
    let at = begin;
    while (at < end) {
      const newline = chunk.indexOf(NEWLINE, at);
      if (newline - at > this.#lineBytesMax) return at;
      at = newline + 1;
    }
    return end;
  }

  #append(bytes: Uint8Array): boolean {
    const size = this.#partialBytes + bytes.length;
    if (size > this.#lineBytesMax) return false;
    if (size > this.#partial.length) {
      // At least doubles the size. Why: a long line in small chunks would otherwise be copied for each chunk.
      const grown = new Uint8Array(Math.max(PARTIAL_BYTES_MIN, size, 2 * this.#partial.length));
      grown.set(this.#partial.subarray(0, this.#partialBytes));
      this.#partial = grown;
    }
    this.#partial.set(bytes, this.#partialBytes);
    this.#partialBytes = size;
    return true;
  }

  #takePartial(lines: Line[]): void {
    this.#decode(this.#partial.subarray(0, this.#partialBytes), lines);
    this.#partialBytes = 0;
    if (this.#partial.length > PARTIAL_BYTES_KEPT) this.#partial = NOTHING;
  }

  /** Decodes all lines at once, or one by one if the bytes are not valid UTF-8. */
  #decode(bytes: Uint8Array, lines: Line[]): void {
    const text = decodeUtf8(bytes);
    if (text !== null) {
      for (const line of text.split("\n")) {
        const trimmed = line.endsWith("\r") ? line.slice(0, -1) : line;
        if (trimmed !== "") lines.push(trimmed);
      }
      return;
    }
    if (!bytes.includes(NEWLINE)) {
      lines.push(null);
      return;
    }
    let begin = 0;
    while (begin < bytes.length) {
      const newline = bytes.indexOf(NEWLINE, begin);
      const end = newline < 0 ? bytes.length : newline;
      this.#decode(bytes.subarray(begin, end), lines);
      begin = end + 1;
    }
  }
}

function decodeUtf8(bytes: Uint8Array): string | null {
  try {
    return decodeText(bytes);
  } catch {
    // `decodeText` throws only if the bytes are not valid UTF-8.
    return null;
  }
}

/** Target length of a line with several messages. Short lines let the receiver start parsing sooner. */
const LINE_CHARS_AIM = 64 * 1024;
/** The most UTF-8 bytes that one UTF-16 unit can take. */
export const BYTES_PER_CHAR_MAX = 3;

/**
 * Joins encoded messages into lines of at most `lineBytesMax` bytes, each followed by a newline. A longer
 * message gets a line of its own.
 */
export function joinMessages(encoded: readonly string[], lineBytesMax: number): string {
  const charsMax = Math.min(LINE_CHARS_AIM, Math.floor(lineBytesMax / BYTES_PER_CHAR_MAX));
  let lines = "";
  let begin = 0;
  let chars = 2;
  for (let i = 0; i < encoded.length; i++) {
    const size = encoded[i]!.length + 1;
    if (i > begin && chars + size > charsMax) {
      lines += `[${encoded.slice(begin, i).join(",")}]\n`;
      begin = i;
      chars = 2;
    }
    chars += size;
  }
  // A single message is handled separately. Why: most lines carry one message, and `join` would copy it.
  if (encoded.length === 1) return `[${encoded[0]}]\n`;
  return begin < encoded.length ? `${lines}[${encoded.slice(begin).join(",")}]\n` : lines;
}
