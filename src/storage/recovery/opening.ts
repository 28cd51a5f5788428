/**
 * Opens a data directory: recovers the store, and writes the entries that are only in the log to a table
 * before any data is served. Why: recovery may have read data that was only in the page cache (HAZARD H5).
 * @module
 */
import { advised } from "../../base/problem.ts";
import { mark } from "../../base/mark.ts";
import {
  type Derivation,
  type Disk,
  DiskFullError,
  type Entropy,
  type KeyRange,
  type Log,
  type Merge,
  type StoreReader,
  type StoreWrite,
} from "../../ports.ts";
import { checkpointName, checkpointNumbers } from "./checkpoint.ts";
import { Entries } from "../entries.ts";
import { DirectoryError } from "../identity.ts";
import { Levels } from "../levels/levels.ts";
import { type Manifest, namingTables, readManifest, writeManifest } from "../manifest.ts";
import { type Mended, openMended } from "./mending.ts";
import { recover, type Recovered } from "./recovery.ts";
import { Table } from "../table/table.ts";
import { tableName, tableNumbers } from "../table/table_writer.ts";
import { readAll, removeIfThere } from "../transfer.ts";
import { FILE_HEADER_BYTES } from "../file_header.ts";
import { FRAME_HEADER_BYTES, getUint64 } from "../log/frame.ts";
import { logName, logNumbers, segmentBytesMin, SPARE, Wal } from "../log/wal.ts";
import { isUnfinishedFile } from "../unfinished.ts";

/** Options of `openDirectory`. */
export interface OpeningOptions {
  readonly disk: Disk;
  readonly merge: Merge;
  readonly derive?: Derivation | undefined;
  readonly log: Log;
  readonly entropy: Entropy;
  /** Size of a WAL segment. Requires: a segment can hold the largest allowed value plus 16 KiB. */
  readonly segmentBytes: number;
  /**
   * Set if the caller may later write a stored value again under another key. Opening then fails unless every
   * stored entry fits in a segment.
   */
  readonly isRewritten?: boolean;
  /** Memory for memtables and caches. */
  readonly memoryBytes: number;
  /** See `EntriesOptions`. */
  readonly gapKeysMin?: number;
  /** Size of the bloom filters, in bits per key. */
  readonly bitsPerKey: number;
  /** Tables that are known to be damaged. */
  readonly damaged?: readonly string[];
  /**
   * Called when keys were lost with damaged tables. Returns the entries to write, or undefined if the store
   * cannot be used without the lost keys. If `onLost` is absent, no key may be lost.
   */
  readonly onLost?: (lost: readonly KeyRange[], store: StoreReader) => readonly StoreWrite[] | undefined;
}

/** A recovered store. Its tables have all entries; the log has no current segment yet. */
export interface Opened {
  readonly entries: Entries;
  /** Sequence number of the next frame. */
  readonly sequence: number;
  readonly manifest: Manifest;
  readonly wal: Wal;
  /** Greater than the number of any table. */
  readonly nextTable: number;
}

/**
 * The most bytes by which an entry can grow when the caller writes it again (see `isRewritten`), for example when a
 * record in an old format is stored as a hint for another replica.
 */
const REWRITE_BYTES_MAX = 64;

/** Opens a data directory. Throws the same errors as `Engine.open`. */
export async function openDirectory(options: OpeningOptions): Promise<Opened> {
  const { disk, segmentBytes, derive, log, entropy } = options;
  const entries = new Entries(options);
  const spill = new Spill(entries, options, tableNumbers(await disk.list()));
  let isNamed = false;
  try {
    const recovered = await recover({
      disk,
      entries,
      derive,
      log,
      onFull: (applied) => spill.write(applied),
      openTables: (_, manifest) => openTables(entries, manifest, options, spill),
    });
    // Remove the tables that a crash has left only now that the manifest is known to fit the other files. If it came
    // from another directory, these tables would be the replica's data.
    await removeUnnamedTables(disk, (table) => !spill.isNew(table));
    // Write the entries for lost keys only now, after the replay. Why: the log may have older values for the
    // keys that are written here.
    if (recovered.damages.length > 0) replaceLost(entries, recovered, options);
    await spill.write(recovered.sequence - 1);
    // Sync the existing tables too. Why: the directory may be a fresh copy that exists only in the page cache
    // (HAZARD H5).
    for (const table of entries.levels.all) await table.sync();
    if (options.isRewritten) refuseSmallSegments(entries, segmentBytes);
    const { sequence, nextSegment: segment, segments, manifest: before } = recovered;
    const freeSegments = [...await removeLeftovers(disk, recovered)];
    const manifest: Manifest = {
      ...namingTables(entries.levels),
      segment,
      sequence,
      applied: sequence - 1,
      started: false,
      tag: (entropy.uint32() >>> 11) * 0x1_0000_0000 + entropy.uint32(),
      scrub: before?.scrub,
    };
    isNamed = true;
    await replaceManifest(disk, manifest, freeSegments);
    await setAsideUnnamed(disk, before, manifest);
    if (before?.checkpoint !== undefined) await disk.remove(checkpointName(before.checkpoint));
    const wal = new Wal({ disk, segmentBytes, firstSegment: segment, oldSegments: segments, freeSegments });
    await wal.release(segment);
    return { entries, sequence, manifest, wal, nextTable: spill.nextTable };
  } catch (error) {
    for (const table of entries.levels.all) table.close();
    // New tables are removed only before `writeManifest` is called. Why: after that call, the manifest on
    // disk may name these tables.
    if (!isNamed) await removeUnnamedTables(disk, (table) => spill.isNew(table));
    throw error instanceof DiskFullError ? spill.noRoom() : error;
  }
}

/** Opens the tables of each level, and replaces damaged ones. Removes free segments if the disk is full. */
async function openTables(
  entries: Entries,
  { tables, hidden = {} }: Manifest,
  { disk, bitsPerKey, damaged = [] }: OpeningOptions,
  spill: Spill,
): Promise<Mended> {
  for (;;) {
    try {
      const mended = await openMended(tables, {
        disk,
        bitsPerKey,
        damaged,
        hidden,
        open: (number) => Table.open(disk, number, entries.caches),
        nextNumber: () => spill.nextTable++,
      });
      entries.levels = new Levels(mended.levels, hidden);
      return mended;
    } catch (error) {
      if (!(error instanceof DiskFullError) || !await spill.makeRoom()) throw error;
      mark("opening: free segment removed to mend a table");
      await removeUnnamedTables(disk, (table) => spill.isNew(table));
    }
  }
}

/**
 * If keys were lost with damaged tables, writes the entries that `onLost` returns. Throws if the store cannot
 * be used without the lost keys.
 */
function replaceLost(
  entries: Entries,
  { lost, damages }: Pick<Mended, "lost" | "damages">,
  { onLost, log }: OpeningOptions,
): void {
  const writes = lost.length === 0 ? [] : onLost?.(lost, entries);
  if (writes === undefined) throw damages[0]!;
  for (const { key, value } of writes) entries.put(key, value);
  mark("opening: damaged table replaced");
  log.write(
    "warn",
    "replaced damaged tables: intact entries are kept, and lost ones, if any, are fetched from the other replicas",
    {
      files: damages.map(({ file }) => file).join(","),
      ranges: lost.length,
    },
  );
}

/** Flushes the memtable to tables at startup. */
class Spill {
  readonly #entries: Entries;
  readonly #options: OpeningOptions;
  /** The size of the most recently frozen memtable. */
  #last = { bytes: 0, count: 0 };
  readonly #firstTable: number;
  nextTable: number;

  constructor(entries: Entries, options: OpeningOptions, numbers: readonly number[]) {
    this.#entries = entries;
    this.#options = options;
    this.#firstTable = Math.max(0, ...numbers) + 1;
    this.nextTable = this.#firstTable;
  }

  /** Whether this start has written the table. */
  isNew(table: number): boolean {
    return table >= this.#firstTable;
  }

  /** Removes the tables that a crash has left, or else a free segment. Returns false if there is neither. */
  async makeRoom(): Promise<boolean> {
    const { disk } = this.#options;
    return await removeUnnamedTables(disk, (table) => !this.isNew(table)) || await removeFreeSegment(disk);
  }

  /**
   * Writes the memtable, which has the frames up to `applied`. Does nothing if the memtable is empty. Removes
   * free segments if the disk is full.
   */
  async write(applied: number): Promise<void> {
    const { disk, bitsPerKey } = this.#options;
    const entries = this.#entries;
    if (!entries.freeze()) return;
    this.#last = { bytes: entries.frozen!.dataBytes, count: entries.frozen!.count };
    for (;;) {
      try {
        const options = { bitsPerKey, sequence: applied, nextNumber: () => this.nextTable++ };
        const change = await entries.flush(disk, options, () => Promise.resolve(Infinity));
        return entries.thaw(entries.levels.with(change!));
      } catch (error) {
        if (!(error instanceof DiskFullError)) throw error;
        if (await this.makeRoom()) {
          mark("opening: free segment removed to make room");
          continue;
        }
        mark("opening: disk full");
        throw error;
      }
    }
  }

  /**
   * Builds the error for a disk that is too full at startup. The message estimates the space that is needed.
   */
  noRoom(): DiskFullError {
    const { bytes, count } = this.#last;
    if (count === 0) {
      return new DiskFullError(
        "the disk is full: the start needs about 4096 bytes, and room for copies if tables are damaged; " +
          "make room and start again",
      );
    }
    return new DiskFullError(
      `the disk is full: the start needs about ${bytes + 8 * count + 4096} bytes for a table of ` +
        `${count} keys; make room and start again`,
    );
  }
}

/**
 * Refuses to start if the segments are too small for an existing entry. The replica may have to write that entry to the
 * log again (see `isRewritten`). It would then stop, and would stop again after each restart.
 */
function refuseSmallSegments(entries: Entries, segmentBytes: number): void {
  const entryBytes = Math.max(0, ...entries.levels.all.map(({ footer }) => footer.entryBytesMax));
  const needed = segmentBytesMin(entryBytes + REWRITE_BYTES_MAX);
  if (entryBytes === 0 || needed <= segmentBytes) return;
  throw new DirectoryError(advised(
    `segment_bytes = ${segmentBytes} is too small for this data directory: its largest entry has ` +
      `${entryBytes} bytes`,
    `set segment_bytes back to its old value, or to at least ${needed}`,
  ));
}

/**
 * Writes the new manifest at startup. If the disk is full, removes free segments from the disk and from
 * `free`.
 */
async function replaceManifest(disk: Disk, manifest: Manifest, free: number[]): Promise<void> {
  for (;;) {
    try {
      return await writeManifest(disk, manifest);
    } catch (error) {
      const segment = free[0];
      if (!(error instanceof DiskFullError) || segment === undefined) throw error;
      mark("opening: free segment removed to write the manifest");
      await disk.remove(logName(segment));
      free.shift();
    }
  }
}

/** Renames the damaged tables that were replaced, to keep them for examination. */
async function setAsideUnnamed(
  disk: Disk,
  before: Manifest | undefined,
  { tables }: Manifest,
): Promise<void> {
  const named = tables.flat();
  for (const table of before?.tables.flat() ?? []) {
    if (!named.includes(table)) await disk.rename(tableName(table), `damaged-${table}`);
  }
}

/** Removes the tables that `isMeant` selects, unless the manifest names them. Returns whether it has removed any. */
async function removeUnnamedTables(disk: Disk, isMeant: (table: number) => boolean): Promise<boolean> {
  const names = await disk.list();
  const manifest = await readManifest(disk, names);
  // Remove nothing if there is no manifest, because the tables may be all that is left of the data. `recover`
  // rejects such a directory.
  if (manifest === undefined) return false;
  const named = manifest.tables.flat();
  const unnamed = tableNumbers(names).filter((table) => isMeant(table) && !named.includes(table));
  for (const table of unnamed) {
    mark("opening: unnamed table removed");
    await disk.remove(tableName(table));
  }
  return unnamed.length > 0;
}

/** Removes a segment whose writes are all in tables. Returns false if there is no such segment. */
async function removeFreeSegment(disk: Disk): Promise<boolean> {
  const names = await disk.list();
  const { segment = 0 } = await readManifest(disk, names) ?? {};
  const free = logNumbers(names).find((number) => number < segment);
  return await removeIfThere(disk, free === undefined ? SPARE : logName(free));
}

/**
 * Removes unfinished and obsolete files, for example after a crash. Returns the segments that can be used
 * again.
 */
async function removeLeftovers(
  disk: Disk,
  { segments, manifest, sequence }: Recovered,
): Promise<readonly number[]> {
  const names = await disk.list();
  const leftovers = names.filter((name) => name === SPARE || isUnfinishedFile(name));
  for (const other of checkpointNumbers(names)) {
    if (other !== manifest?.checkpoint) leftovers.push(checkpointName(other));
  }
  if (leftovers.length > 0) mark("opening: files of a crash removed");
  for (const name of leftovers) await removeIfThere(disk, name);
  const free: number[] = [];
  for (const segment of logNumbers(names).filter((each) => !segments.includes(each))) {
    // Remove a segment with later frames, which is left if an older copy is unpacked over a directory. If it were
    // recycled, a recovery could take it for a file from another directory.
    const isLater = segment > (manifest?.last ?? 0) && await firstSequenceIn(disk, segment) >= sequence;
    if (isLater) await disk.remove(logName(segment));
    else free.push(segment);
  }
  return free;
}

/** The sequence number in the first frame header of a segment, whether or not that frame is valid. */
async function firstSequenceIn(disk: Disk, segment: number): Promise<number> {
  const file = await disk.open(logName(segment));
  const bytes = new Uint8Array(FILE_HEADER_BYTES + FRAME_HEADER_BYTES);
  bytes.set(await readAll(file, bytes.length).finally(() => file.close()));
  return getUint64(new DataView(bytes.buffer), FILE_HEADER_BYTES + 16);
}
