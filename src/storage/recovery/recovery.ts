/**
 * Reads the store from its tables and the log, and decides whether an invalid frame is corruption or an
 * incomplete write that ends the log (HAZARD H3). Recovery only reads; `opening.ts` makes the result durable
 * (HAZARD H5).
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { ByteString } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import type { Derivation, Disk, Log } from "../../ports.ts";
import { checkpointName, checkpointNumbers, readCheckpoint } from "./checkpoint.ts";
import { CorruptionError, missingFile } from "../corruption.ts";
import type { Entries } from "../entries.ts";
import { checkFileHeader, FILE_HEADER_BYTES } from "../file_header.ts";
import { FrameReader } from "../log/frame.ts";
import { findForeignTables, MANIFEST, type Manifest, readManifest } from "../manifest.ts";
import { Levels } from "../levels/levels.ts";
import type { Mended } from "./mending.ts";
import { tableName, tableNumbers } from "../table/table_writer.ts";
import { readAll } from "../transfer.ts";
import { logName, logNumbers } from "../log/wal.ts";

/** Limit on the numbers in file names. Why: frames and blocks store their file's number in four bytes. */
const NUMBER_END = 4_000_000_000;

/** The result of opening tables when none of them is damaged. */
const INTACT = { lost: [], damages: [] };

/** The result of recovery. */
export interface Recovered extends Pick<Mended, "lost" | "damages"> {
  /** Sequence number of the next frame. */
  readonly sequence: number;
  /** Undefined if the directory has no manifest. */
  readonly manifest: Manifest | undefined;
  /** Segments that the manifest names or that contain frames. */
  readonly segments: readonly number[];
  /** Greater than any segment number ever used. */
  readonly nextSegment: number;
}

/** Options of `recover`. */
export interface RecoveryOptions {
  readonly disk: Disk;
  /** Receives the data of the directory. */
  readonly entries: Entries;
  readonly derive?: Derivation | undefined;
  readonly log: Log;
  /** Called when the memtable is full. `applied` is the last frame that its entries include. */
  readonly onFull: (applied: number) => Promise<void>;
  /** Opens the tables of each level, and adds them to `entries`. */
  readonly openTables?: (
    entries: Entries,
    manifest: Manifest,
  ) => Promise<Pick<Mended, "lost" | "damages">>;
}

/** Reads a directory. Throws `CorruptionError`. */
export async function recover(
  { disk, entries, derive, log, onFull, openTables = openAll(disk) }: RecoveryOptions,
): Promise<Recovered> {
  const names = await disk.list();
  refuseLargeNumbers(names);
  const manifest = await readManifest(disk, names);
  const segments = logNumbers(names);
  const nextSegment = Math.max(manifest?.segment ?? 0, ...segments) + 1;
  if (manifest === undefined) {
    await refuseOrphanFrames(disk, names, derive);
    if (derive) entries.attach(derive);
    return { manifest, sequence: 1, segments: [], nextSegment, ...INTACT };
  }
  const missingTable = manifest.tables.flat().find((number) => !names.includes(tableName(number)));
  if (missingTable !== undefined) throw missingFile(tableName(missingTable));
  const { lost, damages } = await openTables(entries, manifest);
  const [foreign] = findForeignTables(manifest, entries.levels.all);
  if (foreign !== undefined) throw new CorruptionError(foreign);
  const { checkpoint } = manifest;
  if (checkpoint !== undefined) {
    mark("recovery: data of format 1 read");
    if (!names.includes(checkpointName(checkpoint))) throw missingFile(checkpointName(checkpoint));
    await readCheckpoint(disk, checkpoint, {
      // Format 1 stores derived data differently, so the derived data is skipped here and rebuilt below.
      onEntry: (key, value) => {
        if (derive?.isOwn(key) !== true) entries.put(key, value);
      },
      onPart: () => entries.isFull ? onFull(manifest.applied) : undefined,
    });
  }
  if (derive) entries.attach(derive, { isWhole: lost.length === 0 });
  const logSegments = segments.filter((segment) => segment >= manifest.segment);
  const replay = await replayLog({ disk, entries, log, onFull }, manifest, logSegments);
  for (const [key, value] of derive?.rebuild() ?? []) {
    entries.put(key, value);
    if (entries.isFull) await onFull(replay.sequence - 1);
  }
  const { sequence } = replay;
  // Keep all segments that the manifest names, even those without frames. If the process stops before replacing the
  // manifest, the next recovery expects these segments to exist.
  const named = logSegments.filter((number) =>
    replay.segments.includes(number) || number <= (manifest.last ?? 0)
  );
  return { manifest, sequence, segments: named, nextSegment, lost, damages };
}

/** Returns a function that opens all tables and throws on finding damage. */
function openAll(disk: Disk): NonNullable<RecoveryOptions["openTables"]> {
  return async (entries, { tables: numbers, hidden }) => {
    const tables = await entries.open(disk, numbers.flat());
    entries.levels = new Levels(numbers.map((level) => tables.splice(0, level.length)), hidden);
    return INTACT;
  };
}

/**
 * Throws `CorruptionError` if a segment is missing or truncated, for example after an interrupted copy of the
 * directory, because acknowledged writes may be lost (HAZARD H29). A segment is preallocated to its full size
 * before its first frame is written.
 */
async function refuseTruncatedSegments(
  disk: Disk,
  { segment, last = segment, size }: Manifest,
  numbers: readonly number[],
): Promise<void> {
  for (let number = segment; number <= last; number++) {
    if (!numbers.includes(number)) throw missingFile(logName(number));
  }
  const sizes = new Map<number, number>();
  for (const number of numbers) {
    // Do not check the size of segments after `last`, because they contain no frames that need to be replayed.
    if (size !== undefined && number > last) continue;
    const file = await disk.open(logName(number));
    sizes.set(number, await file.size());
    file.close();
  }
  // If the manifest has no `size`, expect the size of the largest segment. Such a manifest is from a release in
  // which all segments had the same size.
  const expected = size ?? Math.max(...sizes.values());
  for (const [number, found] of sizes) {
    if (found >= expected) continue;
    mark("recovery: truncated segment refused");
    throw new CorruptionError({
      file: logName(number),
      offset: found,
      expected: `${expected} bytes, the size of a segment of this log`,
      found: `the end of the file after ${found} bytes`,
    });
  }
}

/** Options of `replayLog`. */
export interface ReplayOptions extends Omit<RecoveryOptions, "derive" | "entries" | "openTables"> {
  /** Receives the writes that the tables lack. */
  readonly entries: Pick<Entries, "apply" | "isFull">;
}

/** Reads the log, which begins with the first of these segments. Throws `CorruptionError`. */
export async function replayLog(
  options: ReplayOptions,
  manifest: Manifest,
  segments: readonly number[],
): Promise<Pick<Replay, "sequence" | "segments">> {
  if (manifest.started) await refuseTruncatedSegments(options.disk, manifest, segments);
  const replay = new Replay(options, manifest);
  await replay.run(segments);
  return replay;
}

/** The replay of the log. */
class Replay {
  readonly #options: ReplayOptions;
  readonly #manifest: Manifest;
  /** Sequence number of the next frame. */
  sequence: number;
  /** The first segment, and each later one that contains frames. */
  readonly segments: number[] = [];

  constructor(options: ReplayOptions, manifest: Manifest) {
    this.#options = options;
    this.#manifest = manifest;
    this.sequence = manifest.sequence;
  }

  async run(numbers: readonly number[]): Promise<void> {
    const { segment, started, applied } = this.#manifest;
    if (!started) {
      mark("recovery: log not started");
      this.sequence = applied + 1;
      return;
    }
    if (numbers[0] !== segment) throw missingFile(logName(segment));
    this.segments.push(segment);
    let last: Segment | undefined;
    let end = FILE_HEADER_BYTES;
    for (let i = 0; i < numbers.length; i++) {
      const candidate = await this.#read(numbers[i]!);
      const candidateEnd = await this.#apply(candidate);
      // The log continues in this segment only if its first frame has the next sequence number.
      if (last && candidateEnd === FILE_HEADER_BYTES) {
        mark("recovery: next segment not used yet");
        await this.#judge({ last, end, next: candidate, later: numbers.slice(i + 1) });
        return;
      }
      if (last) mark("recovery: several segments replayed");
      last = candidate;
      end = candidateEnd;
    }
    assert(last !== undefined, "a started log without a segment");
    await this.#judge({ last, end, next: undefined, later: [] });
  }

  #read(number: number): Promise<Segment> {
    return Segment.read(this.#options.disk, number, this.#manifest.tag);
  }

  /** Applies those frames of a segment that are not in tables, and returns the offset of the next frame. */
  async #apply(segment: Segment): Promise<number> {
    const { entries, onFull } = this.#options;
    const apply = (key: ByteString, value: Uint8Array): void => void entries.apply({ key, value });
    let offset = FILE_HEADER_BYTES;
    for (;;) {
      const frame = segment.reader.at(offset);
      if (!frame || frame.sequence !== this.sequence) break;
      const next = offset + frame.length;
      if (offset === FILE_HEADER_BYTES) this.#addSegment(segment);
      if (this.sequence > this.#manifest.applied) segment.reader.eachWrite(offset, frame, apply);
      else mark("recovery: frame skipped because the tables contain it");
      if (entries.isFull) await onFull(this.sequence);
      this.sequence++;
      offset = next;
    }
    return offset;
  }

  /**
   * Records that the replay uses a segment, and checks its header. Other segments are not checked. Why:
   * damage in a segment without frames loses no data.
   */
  #addSegment(segment: Segment): void {
    segment.checkHeader();
    if (this.segments.at(-1) !== segment.number) this.segments.push(segment.number);
  }

  /**
   * Decides why there is no valid frame at `end` of the segment `last`. Later valid frames and the manifest
   * show up to which sequence the log was synced. If the missing frame was synced, the log is corrupt.
   * Otherwise the log ends here, perhaps with an incomplete write.
   */
  async #judge({ last, end, next, later }: {
    readonly last: Segment;
    readonly end: number;
    readonly next: Segment | undefined;
    readonly later: readonly number[];
  }): Promise<void> {
    // A clean shutdown records the end of the log in the manifest. If the replay has reached that end, do not search
    // for later frames. With an old manifest, which has no random `tag` to authenticate frames, the search could even
    // mistake stored values in recycled segments for frames.
    if (this.sequence === this.#manifest.end) return;
    let isCut = last.reader.looksStarted(end, this.sequence);
    // Determine where the missing frame should be. If no frame was started at `end`, the frame may not have
    // fitted in `last`, and would then be the first frame of the next segment.
    const [place, offset] = isCut || !next ? [last, end] : [next, FILE_HEADER_BYTES];
    isCut ||= place.reader.looksStarted(offset, this.sequence);
    let frameCount = 0;
    // All frames that the tables contain were synced, and a clean shutdown syncs all frames.
    const { applied, end: closedAt = 0 } = this.#manifest;
    let syncedUntil = Math.max(applied, closedAt - 1);
    const search = (segment: Segment, from: number): void => {
      for (const { frame } of segment.reader.places(from)) {
        frameCount++;
        this.#addSegment(segment);
        syncedUntil = Math.max(syncedUntil, frame.syncedUntil);
      }
    };
    search(last, end);
    if (next) search(next, FILE_HEADER_BYTES);
    for (const number of later) search(await this.#read(number), FILE_HEADER_BYTES);
    const { expected, found } = place.reader.describe(offset, this.sequence);
    if (this.sequence <= syncedUntil) {
      mark("recovery: corruption before the end of the log");
      throw new CorruptionError({ file: place.name, offset, expected, found });
    }
    // Only a segment that the manifest names must be part of its log. A later one may be left from the directory over
    // which a copy was unpacked.
    const unread = end === FILE_HEADER_BYTES ? last : next;
    const isNamed = unread !== undefined && unread.number <= (this.#manifest.last ?? 0);
    if (isNamed && unread.reader.beginsWithForeignFrames(FILE_HEADER_BYTES, this.sequence)) {
      throw new CorruptionError({
        file: unread.name,
        offset: FILE_HEADER_BYTES,
        expected: "the log that the manifest names",
        found: "another one, so this file or the manifest comes from another directory",
      });
    }
    if (!isCut && frameCount === 0) return;
    mark("recovery: torn write dropped");
    this.#options.log.write(
      "warn",
      "ignored an incomplete write at the end of the log",
      {
        file: place.name,
        offset,
        expected,
        found,
      },
    );
  }
}

/** One segment, read into memory. */
class Segment {
  readonly number: number;
  readonly name: string;
  readonly reader: FrameReader;
  readonly #bytes: Uint8Array;

  private constructor(number: number, bytes: Uint8Array, tag: number | undefined) {
    this.number = number;
    this.name = logName(number);
    this.reader = new FrameReader(bytes, number, tag);
    this.#bytes = bytes;
  }

  static async read(disk: Disk, number: number, tag: number | undefined): Promise<Segment> {
    return new Segment(number, await readFile(disk, logName(number)), tag);
  }

  checkHeader(): void {
    checkFileHeader(this.name, this.#bytes, "QLOG");
  }
}

/** Throws if the number in a file name is not below the limit. Why: new files need greater numbers. */
function refuseLargeNumbers(names: readonly string[]): void {
  const files = [
    ...logNumbers(names).map(logName),
    ...checkpointNumbers(names).map(checkpointName),
    ...tableNumbers(names).map(tableName),
  ];
  for (const file of files) {
    const number = Number(file.split("-")[1]);
    if (number < NUMBER_END) continue;
    throw new CorruptionError({
      file,
      offset: 0,
      expected: `a number below ${NUMBER_END} in its name; if quartet did not write this file, move it away`,
      found: String(number),
    });
  }
}

/**
 * Throws `CorruptionError` if a directory has lost its manifest. A new store writes its manifest before any
 * frame or table, so any frame or table proves the loss. A checkpoint proves it only if it has entries other
 * than derived data: in format 1, an interrupted first startup may leave a checkpoint with the derived data of
 * an empty store. Requires: the directory has no manifest.
 */
export async function refuseOrphanFrames(
  disk: Disk,
  names: readonly string[],
  derive?: Pick<Derivation, "isOwn">,
): Promise<void> {
  for (const name of logNumbers(names).map(logName)) {
    // Treat any byte other than zero as data, because a new segment has only zeros after its header. The frames
    // themselves cannot be recognised without the `tag` in the manifest.
    const content = (await readFile(disk, name)).subarray(FILE_HEADER_BYTES);
    if (content.some((byte) => byte !== 0)) refuseOrphan(name);
  }
  // Any table proves the loss, because the first table is written after the first manifest.
  for (const number of tableNumbers(names)) refuseOrphan(tableName(number));
  for (const number of checkpointNumbers(names)) {
    const name = checkpointName(number);
    const reader = new FrameReader(await readFile(disk, name), number);
    // Check the writes, not the frames: even the checkpoint of an empty store has a trailer, which is a frame
    // without writes.
    for (const { at, frame } of reader.places(FILE_HEADER_BYTES)) {
      reader.eachWrite(at, frame, (key) => {
        if (derive?.isOwn(key) !== true) refuseOrphan(name);
      });
    }
  }
}

async function readFile(disk: Disk, name: string): Promise<Uint8Array> {
  const file = await disk.open(name);
  try {
    return await readAll(file);
  } finally {
    file.close();
  }
}

function refuseOrphan(name: string): never {
  throw new CorruptionError({
    file: MANIFEST,
    offset: 0,
    expected: `a manifest, because ${name} contains data`,
    found: "no such file",
  });
}
