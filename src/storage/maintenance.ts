/**
 * Writes memtables to tables, merges tables, and owns the manifest. At most one flush and one compaction run
 * at a time; both jobs are retried later if the disk is full.
 * @module
 */
import type { ByteString } from "../base/bytes.ts";
import { mark } from "../base/mark.ts";
import { type Disk, DiskFullError, type Log } from "../ports.ts";
import { MergeCursor } from "./cursor.ts";
import type { Entries } from "./entries.ts";
import { LevelCursor, type Levels, type LevelsChange } from "./levels/levels.ts";
import { debtOf, hiddenBytesMax, type Job, NEWEST_TABLES_MAX, pickJob } from "./levels/picker.ts";
import { Scrub } from "./levels/scrub.ts";
import { type NextStep, type WriteOptions, writeTables } from "./levels/write_tables.ts";
import { type Manifest, writeManifest } from "./manifest.ts";
import type { Table } from "./table/table.ts";
import type { Wal } from "./log/wal.ts";

/** Number of ticks before work is retried after the disk was full. */
const RETRY_TICKS = 50;

/** With this many old segments, even a small memtable is flushed. Why: startup has to replay them. */
const OLD_SEGMENTS_MAX = 4;

/** With more tables than this in level 0, commits are delayed, so that compactions can keep up. */
const NEWEST_TABLES_SLOW = 3 * NEWEST_TABLES_MAX;
/**
 * With this many tables in level 0, a running engine freezes no memtable until a compaction ends, so writes
 * may have to wait.
 */
const NEWEST_TABLES_STOP = 8 * NEWEST_TABLES_MAX;

/** Delay of each commit, for each table in level 0 above `NEWEST_TABLES_SLOW`. */
const SLOW_MS = 4;

/** Size limit of the base level (`picker.ts`), as a multiple of the size of a full memtable. */
const BASE_MEMTABLES = 16;

/** Approximate limit on the number of tables outside level 0. Why: each table is an open file. */
const TABLES_MAX = 128;

/**
 * The bytes that a compaction step processes for each byte written to the WAL in the preceding pause.
 * `urgent` applies when level 0 has many tables.
 */
const COMPACTION_PACE = { usual: 20, urgent: 50 };
/** The bytes that a flush step processes for each byte written to the WAL in the preceding pause. */
const FLUSH_PACE = 10;

/**
 * Minimum and maximum size of a step of background work. Steps are small. Why: requests have to wait until
 * the current step ends.
 */
const STEP_BYTES = 128 * 1024;
const STEP_BYTES_MAX = 2 * 1024 * 1024;

/** Options of `Maintenance`. */
export interface MaintenanceOptions {
  readonly disk: Disk;
  readonly log: Log;
  readonly entries: Entries;
  readonly wal: Wal;
  readonly manifest: Manifest;
  readonly bitsPerKey: number;
  /** Greater than the number of any table. */
  readonly nextTable: number;
  /** The length of a scrub period in ticks. Each table is read once per period. */
  readonly scrubTicks?: number;
  /** Sequence number of the last merged frame. */
  applied(): number;
  /** Bytes appended to the log since the engine was opened. */
  loggedBytes(): number;
  /** Stops the engine after an error. */
  halt(cause: unknown): void;
}

/** Counters since the engine was opened. */
export interface MaintenanceCounters {
  /** Memtables written to tables. */
  flushes: number;
  flushedBytes: number;
  compactions: number;
  compactedBytes: number;
  /** Number of times that the memtable had no room for writes. */
  stalls: number;
}

/** Cached values that are computed from the tables. Why: most commits need these values. */
interface Outlook {
  readonly levels: Levels;
  /** The memtable is flushed when its entries replace or remove more than this many bytes of older values. */
  readonly hiddenBytesMax: number;
  readonly isJobDue: boolean;
}

/** The background work of one running store. */
export class Maintenance {
  readonly #options: MaintenanceOptions;
  readonly counters: MaintenanceCounters = {
    flushes: 0,
    flushedBytes: 0,
    compactions: 0,
    compactedBytes: 0,
    stalls: 0,
  };
  readonly #scrub: Scrub;
  #manifest: Manifest;
  #nextTable: number;
  /** Resolves when the last change to the manifest has ended. */
  #switching: Promise<void> = Promise.resolve();
  #flushing: Promise<void> | undefined;
  #compacting: Promise<void> | undefined;
  /** The running removal of obsolete tables, if any. */
  #removing: Promise<void> | undefined;
  /** The last frame in the frozen memtable, and the current segment when the memtable was frozen. */
  #frozen:
    | { readonly applied: number; readonly position: Wal["position"] }
    | undefined;
  #isFlushDue = false;
  /** Whether the disk was too full for a write at the last tick. */
  #needsRoom = false;
  #isStopped = false;
  #tickCount = 0;
  /** The tick at which work is retried after the disk was full. */
  #retryTick = 0;
  #outlook: Outlook | undefined;
  /** Tables that are not in the manifest, but whose files still exist. */
  readonly #obsolete: Table[] = [];
  /** The names of unfinished tables that could not be removed because the disk was full. */
  readonly #left: string[] = [];
  /** Callbacks that wake the callers of `room` for another check when a background task ends. */
  #waiting: (() => void)[] = [];

  constructor(options: MaintenanceOptions) {
    this.#options = options;
    this.#scrub = new Scrub(() => options.entries.levels.all, options.scrubTicks ?? Infinity);
    this.#manifest = options.manifest;
    this.#nextTable = options.nextTable;
  }

  /** Whether background work is paused because the disk was full. */
  get isDiskFull(): boolean {
    return this.#tickCount < this.#retryTick;
  }

  /**
   * Whether writes must wait, because the memtable has reached twice its flush threshold and cannot be frozen
   * yet.
   */
  get isStalled(): boolean {
    const { entries } = this.#options;
    return entries.memtableBytes >= 2 * entries.memtableBytesMax && !this.#mayFreeze;
  }

  /**
   * The delay of the next commit. Why: without a delay, compactions could fall so far behind that writes
   * would have to wait for a whole compaction.
   */
  get delayMs(): number {
    // The count is capped. Why: recovery can write any number of tables to level 0.
    const count = Math.min(this.#options.entries.levels.levels[0]!.length, NEWEST_TABLES_STOP);
    return SLOW_MS * Math.max(0, count - NEWEST_TABLES_SLOW);
  }

  /** Resolves when the running flush ends. Undefined if no flush is running. */
  get flushed(): Promise<void> | undefined {
    return this.#flushing;
  }

  /** Approximate number of bytes that the due compactions will write. */
  get debtBytes(): number {
    return debtOf(this.#options.entries.levels.levels, this.#sizes);
  }

  /** Resolves when writes may continue, when the disk is full, or after `stop`. */
  async room(): Promise<void> {
    this.counters.stalls++;
    mark("maintenance: writes wait for a table");
    while (this.isStalled && !this.isDiskFull && !this.#isStopped) {
      this.work();
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
  }

  /**
   * Records a new segment in the manifest. For the first segment after startup, also records `sequence`, the
   * number of its first frame. Throws `DiskFullError`.
   *
   * Requires: the segment's file exists, and no frame has been written to it yet. Why: recovery must notice
   * when a used segment is missing or truncated.
   */
  async admit(segment: number, sequence: number): Promise<void> {
    if (this.#manifest.last === segment) return;
    const { segmentBytes: size } = this.#options.wal;
    await this.#switch((held) =>
      held.started
        ? { ...held, last: segment }
        : { ...held, segment, sequence, started: true, last: segment, size }
    );
  }

  /** Starts the work that is due, unless the disk was full recently. */
  work(): void {
    if (this.#isStopped || this.isDiskFull) return;
    const { entries, wal } = this.#options;
    const isDue = this.#isFlushDue || entries.memtableBytes >= entries.memtableBytesMax ||
      wal.oldCount >= OLD_SEGMENTS_MAX ||
      entries.hiddenBytes > this.#lookAhead().hiddenBytesMax;
    if (this.#frozen === undefined && isDue && this.#mayFreeze) this.#freeze();
    if (this.#frozen !== undefined) {
      this.#flushing ??= this.#run(() => this.#flush()).then(() => {
        this.#flushing = undefined;
        this.work();
      });
    }
    if (this.#compacting === undefined && this.#lookAhead().isJobDue) {
      this.#compacting = this.#run(() => this.#compact()).then(() => {
        this.#compacting = undefined;
        this.work();
      });
    }
  }

  #lookAhead(): Outlook {
    const { levels } = this.#options.entries;
    if (this.#outlook?.levels === levels) return this.#outlook;
    return this.#outlook = {
      levels,
      hiddenBytesMax: hiddenBytesMax(levels.levels, this.#sizes),
      isJobDue: pickJob(levels.levels, this.#sizes) !== undefined,
    };
  }

  /** Reads tables to find damage. Throws `CorruptionError`. */
  scrub(): void {
    if (!this.#isStopped) this.#scrub.tick();
  }

  /**
   * Starts the work that is due. `needsRoom` means that the disk is full and old segments should be freed.
   */
  tick(needsRoom: boolean): void {
    this.#tickCount++;
    this.#needsRoom = needsRoom;
    if (needsRoom && this.#options.wal.oldCount > 0) {
      mark("maintenance: flush due, to free log segments on a full disk");
      this.#isFlushDue = true;
    }
    this.work();
    if (this.#obsolete.length + this.#left.length > 0 && !this.#isStopped) this.#discard([]);
  }

  /** Cancels running tasks and prevents new ones. */
  stop(): void {
    this.#isStopped = true;
    this.#wake();
  }

  /** Cancels all background tasks, and resolves when the tasks have ended. */
  async close(): Promise<void> {
    this.stop();
    await this.#flushing;
    await this.#compacting;
    await this.#removing;
    // The files of these tables are removed at the next startup.
    for (const table of this.#obsolete.splice(0)) table.close();
  }

  /**
   * Writes everything to tables and records the end of the log. Requires: `close` has resolved, and no more
   * frames are appended.
   */
  async seal(end: number): Promise<void> {
    this.#isStopped = false;
    if (this.#frozen !== undefined) await this.#flush();
    this.#freeze();
    if (this.#frozen !== undefined) await this.#flush();
    this.#isStopped = true;
    if (this.#manifest.started) await this.#switch((held) => ({ ...held, end }));
  }

  /** The common options of all new tables. */
  get #writing(): Pick<WriteOptions, "bitsPerKey" | "nextNumber" | "onLeft"> {
    const { bitsPerKey } = this.#options;
    return { bitsPerKey, nextNumber: () => this.#nextTable++, onLeft: (name) => void this.#left.push(name) };
  }

  get #sizes(): { readonly baseBytes: number } {
    return { baseBytes: BASE_MEMTABLES * this.#options.entries.memtableBytesMax };
  }

  get #mayFreeze(): boolean {
    return this.#frozen === undefined && this.#options.entries.levels.levels[0]!.length < NEWEST_TABLES_STOP;
  }

  #freeze(): void {
    const { entries, wal, applied } = this.#options;
    this.#isFlushDue = false;
    // Old segments need a flush even if the memtable is empty. Why: their writes may have left no entries.
    if (entries.freeze() || wal.oldCount > 0) this.#frozen = { applied: applied(), position: wal.position };
  }

  async #run(action: () => Promise<void>): Promise<void> {
    try {
      try {
        await action();
      } catch (cause) {
        if (!(cause instanceof DiskFullError)) throw cause;
        await this.#onNoRoom();
      }
    } catch (cause) {
      mark("maintenance: disk failed");
      this.#isStopped = true;
      this.#options.halt(cause);
    } finally {
      this.#wake();
    }
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /** Writes the frozen memtable to a table, and frees the log segments whose writes are now all in tables. */
  async #flush(): Promise<void> {
    const { disk, entries, wal } = this.#options;
    const { applied, position } = this.#frozen!;
    // Why: a segment that is being created takes space that the table may need. If the disk fills up, the
    // unfinished segment is removed.
    if (this.#needsRoom) await wal.settle();
    const options = { ...this.#writing, sequence: applied };
    const change = await entries.flush(disk, options, this.#steps(FLUSH_PACE));
    if (change === undefined) return;
    const log = position === undefined ? {} : { segment: position.segment, sequence: position.firstSequence };
    await this.#change(change, { ...log, applied });
    this.#frozen = undefined;
    this.counters.flushes += change.added.length;
    for (const { bytes } of change.added) this.counters.flushedBytes += bytes;
    if (position !== undefined) await wal.release(position.segment);
  }

  /** Carries out the most urgent compaction. */
  async #compact(): Promise<void> {
    const { disk, entries } = this.#options;
    const job = pickJob(entries.levels.levels, this.#sizes);
    if (job === undefined) return;
    const { upper, lower, level } = job;
    const removed = [...upper, ...lower];
    // Tables whose key ranges do not overlap need no merge. Small ones are merged anyway, to limit the number
    // of files.
    const isLarge = upper.every(({ bytes }) => bytes >= this.#totalBytes / TABLES_MAX);
    if (lower.length === 0 && isLarge && areDisjoint(upper)) {
      mark("maintenance: tables moved down as they are");
      return await this.#change({ removed, added: removed, level });
    }
    const tableBytes = Math.max(entries.memtableBytesMax, this.#totalBytes / TABLES_MAX);
    const isUrgent = entries.levels.levels[0]!.length >= 2 * NEWEST_TABLES_MAX;
    const numbers = await writeTables(disk, cursorOf(job), {
      ...this.#writing,
      sequence: Math.max(...removed.map(({ footer }) => footer.sequence)),
      tableBytes,
      isOldest: !entries.levels.levels.slice(level + 1).some((tables) => tables.length > 0),
    }, this.#steps(isUrgent ? COMPACTION_PACE.urgent : COMPACTION_PACE.usual));
    if (numbers === undefined) return;
    const added = await entries.open(disk, numbers);
    spreadHidden(removed, added);
    await this.#change({ removed, added, level });
    this.counters.compactions++;
    for (const { bytes } of added) this.counters.compactedBytes += bytes;
    await this.#discard(removed);
  }

  /**
   * Removes obsolete tables. Later ticks try again if a snapshot still reads a table or the disk is full.
   *
   * Only one removal runs at a time. Why: `close` must wait for every removal, because the next startup may
   * remove the same files.
   */
  #discard(tables: readonly Table[]): Promise<void> {
    this.#obsolete.push(...tables);
    return this.#removing ??= this.#run(() => this.#removeObsolete()).then(() => this.#removing = undefined);
  }

  async #removeObsolete(): Promise<void> {
    const { disk, entries } = this.#options;
    try {
      for (; this.#left.length > 0; this.#left.shift()) await disk.remove(this.#left[0]!);
      for (;;) {
        const index = this.#obsolete.findIndex((table) => !entries.isInSnapshot(table));
        if (index < 0) break;
        await disk.remove(this.#obsolete[index]!.name);
        this.#obsolete.splice(index, 1)[0]!.close();
      }
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      return mark("maintenance: obsolete table not removed from a full disk");
    }
    if (this.#obsolete.length > 0) mark("maintenance: obsolete table kept for a snapshot");
  }

  get #totalBytes(): number {
    return this.#options.entries.levels.all.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /**
   * Yields to the event loop before each step. Within limits, a step processes `pace` bytes for each byte
   * written to the WAL during the pause, so that background work keeps up with writes.
   */
  #steps(pace: number): NextStep {
    const { disk, loggedBytes } = this.#options;
    return async () => {
      const logged = loggedBytes();
      await disk.pause();
      if (this.#isStopped) return undefined;
      return Math.min(STEP_BYTES_MAX, Math.max(STEP_BYTES, pace * (loggedBytes() - logged)));
    };
  }

  async #onNoRoom(): Promise<void> {
    const { log, wal, entries } = this.#options;
    // The space of the free segments may be enough, so the next attempt does not wait.
    if (await wal.dropFree()) return mark("maintenance: free segments removed to make room");
    mark("maintenance: disk full");
    this.#retryTick = this.#tickCount + RETRY_TICKS;
    log.write("warn", "the disk is too full for another table: it will be written when there is room", {
      bytes: entries.memtableBytes,
      segments: wal.oldCount + 1,
    });
  }

  /** Applies a change to the manifest, then in memory. If the disk is full, removes the new tables. */
  async #change(change: LevelsChange, log: Partial<Manifest> = {}): Promise<void> {
    const { entries } = this.#options;
    try {
      await this.#switch((held) => {
        const levels = entries.levels.with(change);
        return { ...held, ...log, tables: levels.levels.map((tables) => tables.map(({ number }) => number)) };
      }, () => {
        const levels = entries.levels.with(change);
        if (change.level === 0) entries.thaw(levels);
        else entries.levels = levels;
      });
    } catch (error) {
      if (error instanceof DiskFullError) {
        mark("maintenance: no room for a manifest with new tables");
        await this.#discard(change.added.filter((table) => !change.removed.includes(table)));
      }
      throw error;
    }
  }

  /** Changes the manifest, one change at a time. Calls `then` as soon as the change is durable. */
  async #switch(change: (held: Manifest) => Manifest, then?: () => void): Promise<void> {
    const before = this.#switching;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#switching = promise;
    await before;
    try {
      const manifest = change(this.#manifest);
      await writeManifest(this.#options.disk, manifest);
      this.#manifest = manifest;
      then?.();
    } finally {
      resolve();
    }
  }
}

/**
 * Divides the `hiddenBytes` of the merged tables, minus the bytes that were dropped, among the new tables.
 */
function spreadHidden(removed: readonly Table[], added: readonly Table[]): void {
  const total = { hidden: 0, entries: 0 };
  for (const { hiddenBytes, footer } of removed) total.hidden += hiddenBytes - footer.dataBytes;
  for (const { footer } of added) {
    total.hidden += footer.dataBytes;
    total.entries += footer.entryCount;
  }
  for (const table of added) {
    table.hiddenBytes = Math.max(0, total.hidden) * table.footer.entryCount / total.entries;
  }
}

function areDisjoint(tables: readonly Table[]): boolean {
  const sorted = tables.toSorted((a, b) => a.first < b.first ? -1 : 1);
  return sorted.every((table, index) => index === 0 || sorted[index - 1]!.last < table.first);
}

/** A cursor over all input tables of a compaction. */
function cursorOf({ upper, lower }: Job<Table>): MergeCursor {
  const begin = "" as ByteString;
  // The blocks are not cached. Why: these tables are replaced soon, and their blocks would displace useful
  // blocks.
  const isOnce = { isOnce: true };
  return new MergeCursor([
    ...upper.map((table) => table.from(begin, isOnce)),
    new LevelCursor(lower, begin, isOnce),
  ]);
}
