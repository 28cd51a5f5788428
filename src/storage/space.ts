/**
 * Divides the disk between data and a reserve.
 *
 * A log-structured store needs free space to free space: a delete is a write, and the deleted value stays in
 * its table until that table is rewritten. So the replica starts to refuse puts while the disk still has room
 * for deletes and rewrites.
 *
 * ```
 * ├── tables, memtables ──┼── spare ──┼─ margin ─┼── two tables ──┼── three log segments ──┤
 *                                     └ puts end here
 * ```
 * - The memtables count as tables already, so there is always room to flush them, also at the next start.
 * - Two tables are enough for one step of any compaction (`levels/picker.ts`, `reclaimer.ts`).
 * - The margin is for deletes, and for writes that other replicas have accepted (`DiskGuard`).
 *
 * The reserve is only a calculation, not a file, so other programs can still take that space.
 * @module
 */
import type { Disk, DiskSpace, Log } from "../ports.ts";
import type { Entries } from "./entries.ts";
import type { Wal } from "./log/wal.ts";

/** The number of WAL segments for which space is always reserved: an old, a current and a next segment. */
const SEGMENTS_RESERVED = 3;

/**
 * The disk is nearly full (`isTight`) if the spare space is less than this many segments. Old segments are then
 * freed early, because a growing log could use up the reserve.
 */
const TIGHT_SEGMENTS = 4;

/**
 * On a small disk, tables are limited to about this fraction of the capacity. The reserve includes two tables,
 * so it stays small too.
 */
const TABLE_SHARE = 1 / 16;

/** Approximate limit on the number of tables outside level 0, because each table is an open file. */
const TABLES_MAX = 128;

/** Options of `Space`. */
export interface SpaceOptions {
  readonly disk: Disk;
  readonly log: Log;
  readonly entries: Entries;
  readonly wal: Wal;
}

/** The disk space of one running store. */
export class Space implements DiskSpace {
  readonly #options: SpaceOptions;
  /** The size of the tables and the log, plus the free space of the disk. */
  #capacityBytes = Infinity;
  #isWarned = false;
  /**
   * Bytes that an unfinished compaction has stored twice, in its input and its output tables. They are charged
   * to the reserve, so they do not reduce `spareBytes`.
   */
  doubledBytes = 0;
  /** See `DiskSpace`. */
  pinnedBytes = 0;

  constructor(options: SpaceOptions) {
    this.#options = options;
    this.measure(0);
  }

  /** See `DiskSpace`. */
  get spareBytes(): number {
    const { entries: { levels, unflushedBytes }, wal } = this.#options;
    const logBytes = Math.max(SEGMENTS_RESERVED, wal.usedCount) * wal.segmentBytes;
    const dataBytes = levels.bytes - this.doubledBytes + unflushedBytes;
    return this.#capacityBytes - dataBytes - logBytes - this.#stepBytes - this.marginBytes;
  }

  /** See `DiskSpace`. */
  get marginBytes(): number {
    return this.flushBytes;
  }

  /** The size at which the memtable is flushed. */
  get flushBytes(): number {
    const { entries, wal } = this.#options;
    const bytes = Math.max(wal.segmentBytes / 4, TABLE_SHARE * this.#capacityBytes);
    return Math.min(entries.memtableBytesMax, bytes);
  }

  /** The size at which a compaction starts a new table. */
  get tableBytes(): number {
    return Math.max(this.flushBytes, this.tableBytesMin);
  }

  /**
   * The size below which a compaction merges tables even if their keys do not overlap, to limit the number of
   * files.
   */
  get tableBytesMin(): number {
    return this.#options.entries.levels.bytes / TABLES_MAX;
  }

  /**
   * The most that a compaction should write before it removes an input table: the two reserved tables, plus
   * half of the spare space. The other half is left for puts.
   */
  get compactionBytes(): number {
    return this.#stepBytes + Math.max(0, this.spareBytes - this.pinnedBytes) / 2;
  }

  /** Whether the disk is nearly full. */
  get isTight(): boolean {
    return this.spareBytes < TIGHT_SEGMENTS * this.#options.wal.segmentBytes;
  }

  /** Whether puts are refused. */
  get isFull(): boolean {
    return this.spareBytes <= 0;
  }

  /** The room for a new table right now, if the free segments are removed. */
  get freeBytes(): number {
    const { disk, wal } = this.#options;
    return disk.freeBytes() + wal.freeCount * wal.segmentBytes;
  }

  /**
   * Updates the capacity from the disk's free space. Tables that are being written or removed occupy an unknown
   * amount of the disk, between 0 and `transientBytes`. So a measurement gives only a range for the capacity,
   * and the previous value is kept as long as it lies within that range.
   */
  measure(transientBytes: number): void {
    const { entries, wal } = this.#options;
    const least = this.freeBytes + entries.levels.bytes + wal.usedCount * wal.segmentBytes;
    const most = least + transientBytes + wal.transientCount * wal.segmentBytes;
    this.#capacityBytes = Math.max(least, Math.min(most, this.#capacityBytes));
    this.#report();
  }

  get #stepBytes(): number {
    const { levels, unflushedBytesMax } = this.#options.entries;
    return 2 * Math.max(this.tableBytes, levels.tableBytesMax, unflushedBytesMax);
  }

  /**
   * Logs when the disk becomes full, and when it has room again. The second message waits until `spareBytes` exceeds a
   * quarter of `marginBytes`, so that the two messages do not alternate at the limit.
   */
  #report(): void {
    const { log, disk } = this.#options;
    const isFull = this.spareBytes <= (this.#isWarned ? this.marginBytes / 4 : 0);
    if (isFull === this.#isWarned) return;
    this.#isWarned = isFull;
    if (!isFull) return log.write("info", "the disk has room beyond the reserve again: puts are accepted");
    log.write("warn", "only the reserve is left on the disk: puts are refused; delete keys or free space", {
      free_bytes: disk.freeBytes(),
      missing_bytes: Math.ceil(-this.spareBytes),
    });
  }
}
