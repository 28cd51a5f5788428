/**
 * Encodes and decodes frames, without I/O. A frame is a group of writes with one checksum, and is the unit of
 * WAL segments and checkpoints.
 *
 * FORMAT.md shows the byte layout. Disk format: only append new fields.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { type ByteString, byteString } from "../../base/bytes.ts";
import { crc32 } from "../../base/crc32.ts";
import { smallCopy } from "../../base/small_copy.ts";

/** Size of a frame header, which is also the size of an empty frame. */
export const FRAME_HEADER_BYTES = 32;

/** Alignment of frames, which speeds up the search for the next valid frame. */
const FRAME_ALIGNMENT_BYTES = 8;

/** Size of a write's header, before its key and value. */
const WRITE_HEADER_BYTES = 6;
const KEY_BYTES_MAX = 0xffff;
const WORD = 0x1_0000_0000;

/** The fields of a frame's header. */
export interface FrameHeader {
  /**
   * Number of the file that the frame was written to. A recycled segment may still contain frames that carry
   * the segment's previous number.
   */
  readonly segment: number;
  readonly sequence: number;
  /**
   * The writes of all frames up to this sequence number were on disk before this frame was written. In the
   * last frame of a checkpoint, the field holds the number of entries in the checkpoint instead.
   */
  readonly syncedUntil: number;
}

/** A frame with a valid checksum. */
export interface Frame extends FrameHeader {
  /** Size of the whole frame, including padding. */
  readonly length: number;
  readonly writeCount: number;
}

/** Size of a frame whose writes take `writesBytes`. */
export function frameBytes(writesBytes: number): number {
  const bytes = FRAME_HEADER_BYTES + writesBytes;
  return bytes + (FRAME_ALIGNMENT_BYTES - bytes % FRAME_ALIGNMENT_BYTES) % FRAME_ALIGNMENT_BYTES;
}

/** Size of a write in a frame. */
export function writeBytes(key: ByteString, value: Uint8Array): number {
  return WRITE_HEADER_BYTES + key.length + value.length;
}

/**
 * The segment field of all frames of a file, and the initial value of their checksums. Both depend on `tag`, the random
 * number in the manifest. Clients do not know the tag, so they cannot store a value that recovery would mistake for a
 * valid frame.
 */
function marksOf(segment: number, tag: number): { readonly segment: number; readonly seed: number } {
  return { segment: (segment + tag % WORD) % WORD, seed: Math.floor(tag / WORD) };
}

/** Builds frames one after the other in a reused buffer. */
export class FrameEncoder {
  readonly #tag: number;
  #bytes = new Uint8Array(16 * 1024);
  #view = new DataView(this.#bytes.buffer);
  #end = FRAME_HEADER_BYTES;
  #writeCount = 0;

  /** `tag` is the random number in the manifest. */
  constructor(tag = 0) {
    this.#tag = tag;
  }

  /** Size of the current frame. */
  get length(): number {
    return frameBytes(this.#end - FRAME_HEADER_BYTES);
  }

  /** Starts an empty frame. */
  begin(): void {
    this.#end = FRAME_HEADER_BYTES;
    this.#writeCount = 0;
  }

  /** Adds one write. */
  add(key: ByteString, value: Uint8Array): void {
    assert(
      key.length <= KEY_BYTES_MAX,
      () => `the key has ${key.length} bytes; at most ${KEY_BYTES_MAX} are allowed`,
    );
    let at = this.#end;
    const end = at + writeBytes(key, value);
    this.#reserve(end + FRAME_ALIGNMENT_BYTES);
    this.#view.setUint16(at, key.length);
    this.#view.setUint32(at + 2, value.length);
    at += WRITE_HEADER_BYTES;
    const bytes = this.#bytes;
    for (let i = 0; i < key.length; i++) bytes[at + i] = key.charCodeAt(i);
    bytes.set(value, at + key.length);
    this.#end = end;
    this.#writeCount++;
  }

  /** Returns the finished frame. Its bytes stay valid until the next `begin`. */
  finish({ segment, sequence, syncedUntil }: FrameHeader): Uint8Array {
    assert(segment > 0 && segment < WORD, () => `invalid segment number ${segment}`);
    assert(syncedUntil >= 0 && sequence > 0, () => `invalid sequence numbers ${sequence} and ${syncedUntil}`);
    const length = this.length;
    this.#bytes.fill(0, this.#end, length);
    const view = this.#view;
    const marks = marksOf(segment, this.#tag);
    view.setUint32(4, length);
    view.setUint32(8, marks.segment);
    view.setUint32(12, this.#writeCount);
    putUint64(view, 16, sequence);
    putUint64(view, 24, syncedUntil);
    view.setUint32(0, crc32(this.#bytes.subarray(4, length), marks.seed));
    return this.#bytes.subarray(0, length);
  }

  #reserve(bytes: number): void {
    if (bytes <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(bytes, 2 * this.#bytes.length));
    grown.set(this.#bytes.subarray(0, this.#end));
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer);
  }
}

/** Finds and reads the frames in a buffer that holds all or part of a file. */
export class FrameReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #segment: number;
  readonly #marks: ReturnType<typeof marksOf>;

  /** Reads only frames with this file number (`segment`) and the manifest's `tag`. */
  constructor(bytes: Uint8Array, segment: number, tag = 0) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.#segment = segment;
    this.#marks = marksOf(segment, tag);
  }

  /** The valid frame at `offset`, or undefined. */
  at(offset: number): Frame | undefined {
    const view = this.#view;
    if (offset + FRAME_HEADER_BYTES > view.byteLength) return undefined;
    if (view.getUint32(offset + 8) !== this.#marks.segment) return undefined;
    const length = view.getUint32(offset + 4);
    if (
      length < FRAME_HEADER_BYTES || length % FRAME_ALIGNMENT_BYTES !== 0 ||
      length > view.byteLength - offset
    ) return undefined;
    const checksum = crc32(this.#bytes.subarray(offset + 4, offset + length), this.#marks.seed);
    if (checksum !== view.getUint32(offset)) return undefined;
    return {
      length,
      segment: this.#segment,
      writeCount: view.getUint32(offset + 12),
      sequence: getUint64(view, offset + 16),
      syncedUntil: getUint64(view, offset + 24),
    };
  }

  /** Yields all valid frames from `offset` on, with their offsets. Skips invalid bytes between frames. */
  *places(offset: number): Generator<{ readonly at: number; readonly frame: Frame }> {
    let at = offset + (FRAME_ALIGNMENT_BYTES - offset % FRAME_ALIGNMENT_BYTES) % FRAME_ALIGNMENT_BYTES;
    while (at + FRAME_HEADER_BYTES <= this.#view.byteLength) {
      const frame = this.at(at);
      if (frame) yield { at, frame };
      at += frame ? frame.length : FRAME_ALIGNMENT_BYTES;
    }
  }

  /** Calls `onWrite` for each write of the valid frame at `offset`. The values are copies. */
  eachWrite(
    offset: number,
    { length, writeCount }: Frame,
    onWrite: (key: ByteString, value: Uint8Array<ArrayBuffer>) => void,
  ): void {
    let at = offset + FRAME_HEADER_BYTES;
    for (let i = 0; i < writeCount; i++) {
      const keyEnd = at + WRITE_HEADER_BYTES + this.#view.getUint16(at);
      const valueEnd = keyEnd + this.#view.getUint32(at + 2);
      assert(valueEnd <= offset + length, "a frame with a valid checksum ends inside a write");
      const key = byteString(this.#bytes.subarray(at + WRITE_HEADER_BYTES, keyEnd));
      // Passes a copy. Why: a view would keep the whole buffer in memory.
      onWrite(key, smallCopy(this.#bytes, keyEnd, valueEnd));
      at = valueEnd;
    }
  }

  /**
   * Whether the bytes at `offset` look like the start of an incomplete or corrupt frame with this sequence
   * number. Two of three fields must match: a flipped bit may have changed one, and an old frame in a
   * recycled segment may match one by chance.
   */
  looksStarted(offset: number, sequence: number): boolean {
    const view = this.#view;
    const left = view.byteLength - offset;
    let count = 0;
    if (left >= 12 && view.getUint32(offset + 8) === this.#marks.segment) count++;
    if (left >= 24 && getUint64(view, offset + 16) === sequence) count++;
    if (left >= 32 && getUint64(view, offset + 24) === sequence - 1) count++;
    return count >= 2;
  }

  /**
   * Whether two frames of a log with another tag begin at `offset`, and show that the frame `sequence` was synced.
   * The old frames of a recycled segment never show that, because the log has gone on after them. One frame is not
   * enough, because a crash may have cut it short, and the next start has then used its sequence number again.
   */
  beginsWithForeignFrames(offset: number, sequence: number): boolean {
    const view = this.#view;
    if (offset + FRAME_HEADER_BYTES > view.byteLength) return false;
    const segment = view.getUint32(offset + 8);
    const second = offset + view.getUint32(offset + 4);
    if (segment === this.#marks.segment || second + FRAME_HEADER_BYTES > view.byteLength) return false;
    const isSuccessor = view.getUint32(second + 8) === segment &&
      getUint64(view, second + 16) === getUint64(view, offset + 16) + 1;
    return isSuccessor && getUint64(view, second + 24) >= sequence;
  }

  /** Describes why there is no valid frame with this sequence number at `offset`, for the operator. */
  describe(offset: number, sequence: number): { readonly expected: string; readonly found: string } {
    const view = this.#view;
    const expected = `frame ${sequence} of segment ${this.#segment}`;
    const left = view.byteLength - offset;
    if (left < FRAME_HEADER_BYTES) {
      return { expected, found: `the end of the file after ${Math.max(left, 0)} bytes` };
    }
    const good = this.at(offset);
    if (good) return { expected, found: `frame ${good.sequence}` };
    const length = view.getUint32(offset + 4);
    if (view.getUint32(offset + 8) !== this.#marks.segment) {
      return { expected, found: "no frame of this segment" };
    }
    if (length < FRAME_HEADER_BYTES || length > left || length % FRAME_ALIGNMENT_BYTES !== 0) {
      return { expected, found: `length ${length}` };
    }
    const checksum = crc32(this.#bytes.subarray(offset + 4, offset + length), this.#marks.seed);
    return {
      expected: `${expected} with checksum ${hex(checksum)}`,
      found: `checksum ${hex(view.getUint32(offset))}`,
    };
  }
}

function hex(value: number): string {
  return value.toString(16).padStart(8, "0");
}

/** Writes an integer below 2^53. */
export function putUint64(view: DataView, at: number, value: number): void {
  view.setUint32(at, Math.floor(value / WORD));
  view.setUint32(at + 4, value % WORD);
}

/** Reads an integer below 2^53. */
export function getUint64(view: DataView, at: number): number {
  return view.getUint32(at) * WORD + view.getUint32(at + 4);
}
