/**
 * The write-ahead log: a sequence of preallocated segment files to which frames are appended. Manages the
 * free, old, current and next segments; does not know what frames contain.
 *
 * ```
 * log-5 log-6   log-7 log-8     log-9        log-10
 * └─ free ──┘   └── old ──┘     └ current ┘  └ next ┘
 * ```
 * All writes of a free segment are in tables. Such a segment can become the next segment under a new name,
 * which is faster than filling a new file.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { mark } from "../../base/mark.ts";
import { type Disk, type DiskFile, DiskFullError } from "../../ports.ts";
import { FILE_HEADER_BYTES, fileHeader } from "../file_header.ts";
import { FRAME_HEADER_BYTES, frameBytes } from "./frame.ts";
import { writeAll, writeWhatFits } from "../transfer.ts";

/** The file name that earlier versions used for a free segment. */
export const SPARE = "spare";
/** File name of a new segment that is still being filled with zeros. */
export const UNFINISHED_SEGMENT = "segment.tmp";

const LOG_PREFIX = "log-";
/** Maximum number of free segments. Why: one flush can release several old segments at once. */
const FREE_MAX = 5;
/**
 * A new segment is filled and synced in chunks of this size. Smaller chunks would need too many syncs on a disk
 * with slow syncs. Larger chunks would delay a concurrent commit for too long on a disk with low bandwidth.
 */
const FILL_BYTES = 4 * 1024 * 1024;
/**
 * While the WAL is in use, the filling of a new segment yields to other work after this many writes of
 * `Disk.pieceBytes`.
 */
const STEP_PIECES = 32;
/**
 * If the disk fills up while a segment is being created, the next attempt waits one tick per `REST_BYTES`
 * written, up to `REST_TICKS_MAX`. Why: otherwise the WAL would keep writing to a nearly full disk.
 */
const REST_BYTES = 64 * 1024;
const REST_TICKS_MAX = 50;
/** Overwrites a frame's checksum and length, which makes it invalid: no frame has length 0. */
const ZEROS = new Uint8Array(8);

/** The file name of a segment. */
export function logName(segment: number): string {
  return `${LOG_PREFIX}${segment}`;
}

/** The numbers in the file names that consist of `prefix` and a number, ascending. */
export function numbersNamed(names: readonly string[], prefix: string): number[] {
  const numbers: number[] = [];
  for (const name of names) {
    const digits = name.slice(prefix.length);
    if (name.startsWith(prefix) && /^[1-9][0-9]{0,9}$/.test(digits)) numbers.push(Number(digits));
  }
  return numbers.sort((a, b) => a - b);
}

/** The segment numbers in these file names, ascending. */
export function logNumbers(names: readonly string[]): number[] {
  return numbersNamed(names, LOG_PREFIX);
}

/** The smallest size of a segment that has room for a frame with `writesBytes` of writes. */
export function segmentBytesMin(writesBytes: number): number {
  return FILE_HEADER_BYTES + frameBytes(writesBytes) + FRAME_HEADER_BYTES;
}

/** The current segment of the log. */
export interface Position {
  readonly segment: number;
  /** Sequence number of the segment's first frame. */
  readonly firstSequence: number;
}

/**
 * The result of an append. `refused` means that the disk was full. `torn` means that only part of the frame
 * was written; the frame was then invalidated by overwriting its start, and the file must still be synced.
 */
export type Appended = "written" | "refused" | "torn";

/** Options of a `Wal`. */
export interface WalOptions {
  readonly disk: Disk;
  readonly segmentBytes: number;
  /** Number of the first new segment. Requires: greater than any segment number ever used. */
  readonly firstSegment: number;
  /** The segments left from the previous run. `release` frees them. */
  readonly oldSegments: readonly number[];
  /** Segments whose writes are in tables. */
  readonly freeSegments: readonly number[];
}

/** The log of one running store. */
export class Wal {
  readonly #disk: Disk;
  readonly #segmentBytes: number;
  #nextNumber: number;
  /** Invariant: ascending, all below the current segment. */
  #old: number[];
  #free: number[];
  #current: { readonly position: Position; readonly file: DiskFile; end: number } | undefined;
  #next: { readonly number: number; readonly file: DiskFile } | undefined;
  #preparing: Promise<void> | undefined;
  #removingCount = 0;
  /** The number of ticks until `prepare` may fill a new segment, if the last attempt found the disk full. */
  #restTicks = 0;

  constructor({ disk, segmentBytes, firstSegment, oldSegments, freeSegments }: WalOptions) {
    this.#disk = disk;
    this.#segmentBytes = segmentBytes;
    this.#nextNumber = firstSegment;
    this.#old = [...oldSegments];
    this.#free = [...freeSegments];
  }

  /** Size of each new segment. */
  get segmentBytes(): number {
    return this.#segmentBytes;
  }

  /** The current segment; undefined until the first `roll`. */
  get position(): Position | undefined {
    return this.#current?.position;
  }

  /** Number of the next segment, if that segment is prepared. */
  get prepared(): number | undefined {
    return this.#next?.number;
  }

  /** Number of old segments, which are kept until all of their writes are in tables. */
  get oldCount(): number {
    return this.#old.length;
  }

  /** Number of old, current and next segments. */
  get usedCount(): number {
    return this.#old.length + (this.#current ? 1 : 0) + (this.#next ? 1 : 0);
  }

  get freeCount(): number {
    return this.#free.length;
  }

  /** Number of segments that are being created or removed. Neither `usedCount` nor `freeCount` includes them. */
  get transientCount(): number {
    return this.#removingCount + (this.#preparing ? 1 : 0);
  }

  /** Room for a frame in the current segment. The last bytes are reserved for a frame without writes. */
  get roomBytes(): number {
    return this.#current ? this.#segmentBytes - FRAME_HEADER_BYTES - this.#current.end : 0;
  }

  /** Size of the largest frame that fits in an empty segment. */
  get frameBytesMax(): number {
    return this.#segmentBytes - FRAME_HEADER_BYTES - FILE_HEADER_BYTES;
  }

  /** Whether at least about half of the current segment is used, so that the next one should be prepared. */
  get isHalfFull(): boolean {
    return 2 * this.roomBytes < this.#segmentBytes;
  }

  /**
   * Whether a retry of `prepare` is due. Called on each tick after the disk was too full for the next
   * segment.
   */
  mayRetry(): boolean {
    return this.#next !== undefined || this.#free.length > 0 || --this.#restTicks < 0;
  }

  /** Creates the next segment durably, unless that segment exists. Throws `DiskFullError`. */
  prepare(): Promise<void> {
    if (this.#next) return Promise.resolve();
    this.#preparing ??= this.#makeNext().finally(() => this.#preparing = undefined);
    return this.#preparing;
  }

  /** Switches to the next segment. Requires: that segment is prepared, and all frames are synced. */
  roll(firstSequence: number): void {
    assert(this.#next !== undefined, "rolled to a segment that is not prepared");
    if (this.#current) {
      this.#current.file.close();
      this.#old.push(this.#current.position.segment);
    }
    const { number, file } = this.#next;
    this.#current = { position: { segment: number, firstSequence }, file, end: FILE_HEADER_BYTES };
    this.#next = undefined;
  }

  /** Appends a frame. If the disk is full, the end of the log does not move. */
  append(frame: Uint8Array): Appended {
    const current = this.#current;
    assert(current !== undefined, "appended to a log without a segment");
    assert(
      current.end + frame.length <= this.#segmentBytes,
      () => `a frame of ${frame.length} bytes does not fit in the segment`,
    );
    const count = writeWhatFits(current.file, frame, current.end);
    if (count === frame.length) {
      current.end += frame.length;
      return "written";
    }
    if (count === 0) return "refused";
    mark("wal: torn frame invalidated");
    // Overwrite the start of the partly written frame with zeros. Otherwise the old bytes in the file could by chance
    // equal the missing part, and recovery would apply a frame whose writes were refused.
    if (writeWhatFits(current.file, ZEROS, current.end) < ZEROS.length) {
      throw new DiskFullError(
        `the disk is full: ${count} bytes of a frame were written and cannot be overwritten`,
      );
    }
    return "torn";
  }

  /** Resolves when all appended frames are on disk. After a rejection the engine must stop. */
  sync(): Promise<void> {
    assert(this.#current !== undefined, "synced a log without a segment");
    return this.#current.file.sync();
  }

  /** Frees the old segments below `segment`. */
  async release(segment: number): Promise<void> {
    this.#free.push(...this.#old.filter((old) => old < segment));
    this.#old = this.#old.filter((old) => old >= segment);
    await this.trim(FREE_MAX);
  }

  /** Removes all but `count` of the free segments. */
  async trim(count: number): Promise<void> {
    while (this.#free.length > count && await this.#removeFree()) mark("wal: free segment removed");
  }

  /** Removes the free segments to make room on the disk. Returns false if no segment was removed. */
  async dropFree(): Promise<boolean> {
    let isAny = false;
    while (await this.#removeFree()) isAny = true;
    return isAny;
  }

  /** Resolves when no segment is being prepared. */
  async settle(): Promise<void> {
    try {
      await this.#preparing;
    } catch {
      // The caller of `prepare` handles this error.
    }
  }

  /** Closes the files, after waiting for a segment that is being prepared. */
  async close(): Promise<void> {
    await this.settle();
    this.#current?.file.close();
    this.#next?.file.close();
  }

  /**
   * Removes a free segment. Returns false if there is none, or if the disk is too full even to remove a file.
   */
  async #removeFree(): Promise<boolean> {
    const free = this.#free.pop();
    if (free === undefined) return false;
    this.#removingCount++;
    try {
      await this.#disk.remove(logName(free));
      return true;
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      mark("wal: free segment not removed from a full disk");
      this.#free.push(free);
      return false;
    } finally {
      this.#removingCount--;
    }
  }

  async #makeNext(): Promise<void> {
    const number = this.#nextNumber;
    const file = await this.#takeFree(logName(number)) ?? await this.#fillNew(logName(number));
    await this.#disk.syncDirectory();
    this.#nextNumber = number + 1;
    this.#next = { number, file };
  }

  async #takeFree(name: string): Promise<DiskFile | undefined> {
    for (let free = this.#free.pop(); free !== undefined; free = this.#free.pop()) {
      const file = await this.#disk.open(logName(free));
      if (await file.size() === this.#segmentBytes) {
        // Sync the segment before reusing it. Why: the directory may be a fresh copy that exists only in the
        // page cache (HAZARD H5).
        await file.sync();
        try {
          await this.#disk.rename(logName(free), name);
        } catch (error) {
          // Keep the segment as a free segment. Even a rename can fail on a full disk, which may have no room
          // for the new name.
          file.close();
          this.#free.push(free);
          throw error;
        }
        return file;
      }
      // Remove a segment of another size instead of reusing it. Its size differs if, for example,
      // `segment_bytes` was changed.
      mark("wal: free segment of another size removed");
      file.close();
      this.#free.push(free);
      if (!await this.#removeFree()) return undefined;
    }
    return undefined;
  }

  async #fillNew(name: string): Promise<DiskFile> {
    const file = await this.#disk.open(UNFINISHED_SEGMENT);
    try {
      for (let begin = 0; begin < this.#segmentBytes; begin += FILL_BYTES) {
        const end = Math.min(begin + FILL_BYTES, this.#segmentBytes);
        this.#restTicks = Math.min(REST_TICKS_MAX, Math.floor(end / REST_BYTES));
        await this.#writeEmpty(file, begin, end);
        // Once the WAL is in use, each chunk is synced. Why: the sync of a commit must not have to wait for
        // the whole segment to reach the disk.
        if (this.#current || end === this.#segmentBytes) await file.sync();
      }
    } catch (error) {
      file.close();
      if (error instanceof DiskFullError) {
        mark("wal: unfinished segment removed from a full disk");
        await this.#disk.remove(UNFINISHED_SEGMENT);
      }
      throw error;
    }
    await this.#disk.rename(UNFINISHED_SEGMENT, name);
    return file;
  }

  /** Writes a range of an empty segment, which consists of the file header and zeros. */
  async #writeEmpty(file: DiskFile, begin: number, end: number): Promise<void> {
    const piece = new Uint8Array(this.#disk.pieceBytes ?? end - begin);
    if (begin === 0) piece.set(fileHeader("QLOG"));
    for (let offset = begin; offset < end; offset += piece.length) {
      const count = (offset - begin) / piece.length;
      if (this.#current && count > 0 && count % STEP_PIECES === 0) await this.#disk.pause();
      writeAll(file, piece.subarray(0, end - offset), offset);
      piece.fill(0, 0, FILE_HEADER_BYTES);
    }
  }
}
