/**
 * The storage engine: a durable map from byte-string keys to bytes.
 *
 * **Idea.** A write goes to the write-ahead log (`Wal`) and then to the memtable. A group commit writes one
 * frame and syncs once for several writes, usually the writes that arrived during the previous sync. A full
 * memtable is written to a table, and log segments that are no longer needed are freed. Tables are merged
 * into larger ones (`Maintenance`).
 *
 * ```
 * apply ─▶ queue  ─▶ frame ─▶ append ─▶ sync ─▶ merge into the memtable ─▶ done
 *             ▲                          │                   │
 *             └──── writes that arrive ──┘                   └─ full ─▶ table ─▶ manifest ─▶ free the log
 * ```
 *
 * **Pitfalls.** Numbers such as H1 refer to the hazards in `src/README.md`.
 * - Merging when a write is queued can lose writes (H1). So the merge runs after the sync, in log order, as
 *   in replay.
 * - Reads must not show data that a crash can still lose (H2). So the memtable changes only after the sync.
 * - An unlogged write (`unlogged.ts`) goes straight to the memtable. Its owner must be able to repeat it.
 * - Corruption can look like an incomplete write at the end of the log (H3): see `recovery.ts`. An idle log
 *   is sealed with a frame without writes, which proves that the previous frame was synced.
 * - Recovery may read data that is only in the page cache (H5). So `open` writes the entries that are only in
 *   the log to a table before returning. A failed sync is never retried. Instead, the engine stops.
 * - Derived data must match the entries. So the entries and the derived data change together, here and in
 *   replay, and a table contains both as of the same moment.
 * - Freeing space needs space. So the engine tells its caller when to stop adding data (`space.ts`). If the
 *   disk fills up anyway, writes get `disk_full`, and `tick` checks whether there is room again.
 *
 * **References.** Gray and Reuter, "Transaction Processing", 9.4 (group commit); O'Neil et al., "The
 * Log-Structured Merge-Tree" (1996); LevelDB's `log_format.md`; Rebello et al., "Can Applications Recover
 * from fsync Failures?" (2020).
 * @module
 */
import { assert } from "../base/assert.ts";
import { mark } from "../base/mark.ts";
import {
  type CompactResult,
  DiskFullError,
  type DiskSpace,
  type Store,
  type StoreChange,
  type StoreResult,
  type StoreView,
  type StoreWrite,
} from "../ports.ts";
import { type EngineSize, sizeOf } from "./engine_size.ts";
import type { Entries } from "./entries.ts";
import { frameBytes, FrameEncoder, writeBytes } from "./log/frame.ts";
import { Maintenance, type MaintenanceCounters, type MaintenanceOptions } from "./maintenance.ts";
import { openDirectory, type Opened, type OpeningOptions } from "./recovery/opening.ts";
import type { ReadCounters } from "./table/table.ts";
import type { Appended, Wal } from "./log/wal.ts";

/** Size limit of a frame that combines several calls of `apply`. Why: each call waits for the whole frame. */
const FRAME_BYTES_MAX = 4 * 1024 * 1024;

/** Options of `Engine.open`. */
export interface EngineOptions extends OpeningOptions, Pick<MaintenanceOptions, "scrubTicks" | "baseBytes"> {
  /**
   * Called at most once: when the disk fails, a table is damaged, or an invariant is violated. The engine
   * then stops answering writes.
   */
  halt(cause: unknown): void;
}

/** Counters since the engine was opened. */
export interface EngineCounters extends MaintenanceCounters, ReadCounters {
  /** Syncs after appends to the log. */
  readonly syncs: number;
  readonly frames: number;
  readonly loggedBytes: number;
}

/** Queued writes that are stored atomically. */
interface Pending {
  readonly writes: readonly StoreWrite[];
  readonly done: (result: StoreResult) => void;
  /** The number of bytes that these writes take in a frame. */
  readonly bytes: number;
}

/**
 * The reason for refusing writes: the disk has no room for the next segment, for a write to the current
 * segment, or for a table.
 */
type Shortage = "segment" | "write" | "table";

/** One store on one disk. */
export class Engine implements Store {
  readonly #options: EngineOptions;
  readonly #entries: Entries;
  readonly #wal: Wal;
  readonly #encoder: FrameEncoder;
  readonly #maintenance: Maintenance;
  readonly #counters = { syncs: 0, frames: 0, loggedBytes: 0 };
  #state: "open" | "closing" | "closed" | "halted" = "open";
  /** Sequence number of the next frame. */
  #sequence: number;
  /** Invariant: `#entries` contains exactly the frames up to this sequence number. */
  #applied: number;
  #queue: Pending[] = [];
  /** Resolves when the latest run of the commit loop has ended. */
  #running: Promise<void> | undefined;
  #isRunning = false;
  #isCommitting = false;
  #framesAtTick = 0;
  /**
   * Whether the WAL is empty or ends with an empty frame, which proves that all earlier frames were synced.
   */
  #isSealed = true;
  #isSealDue = false;
  #shortage: Shortage | undefined;
  #isRetryDue = false;
  /** Whether the next segment may be prepared; false for a few ticks after the disk was full. */
  #mayPrepare = true;

  private constructor(options: EngineOptions, opened: Opened) {
    const { entries, wal, sequence, manifest } = opened;
    this.#options = options;
    this.#entries = entries;
    this.#wal = wal;
    this.#encoder = new FrameEncoder(manifest.tag);
    this.#sequence = sequence;
    this.#applied = sequence - 1;
    this.#maintenance = new Maintenance({
      ...opened,
      ...options,
      applied: () => this.#applied,
      loggedBytes: () => this.#counters.loggedBytes + entries.unlogged.bytes,
      halt: (cause) => this.#halt(cause),
    });
  }

  /**
   * Recovers the store. Throws `CorruptionError`, `DirectoryError` when segments are too small for an entry
   * (only with `isRewritten`), and `DiskFullError` when there is no room for a table or the manifest.
   * Without room for a segment the engine opens, but refuses writes until there is room.
   *
   * Requires: the directory's lock is held (`openIdentity` takes it).
   */
  static async open(options: EngineOptions): Promise<Engine> {
    const engine = new Engine(options, await openDirectory(options));
    await engine.#roll();
    return engine;
  }

  /** Shows only synced and unlogged writes. If a read throws `CorruptionError`, the caller must halt. */
  get reader(): StoreView {
    return this.#entries;
  }

  /** The size and the state of the store. */
  get size(): EngineSize {
    return sizeOf(this.#entries, this.#maintenance, this.#counters.loggedBytes);
  }

  /**
   * The room for more data. The caller enforces this limit; the engine itself accepts every write that fits on
   * the disk.
   */
  get space(): DiskSpace {
    return this.#maintenance.space;
  }

  /** Counters since `open`. */
  get counters(): EngineCounters {
    return { ...this.#counters, ...this.#maintenance.counters, ...this.#entries.counters };
  }

  /** See `Store`. */
  get isCommitting(): boolean {
    return this.#isCommitting;
  }

  /** Whether writes may be refused because the disk is full. */
  get isDiskFull(): boolean {
    return this.#shortage !== undefined;
  }

  /** See `Store`. Writes after a halt or `close` get no answer. Requires: the writes fit in one segment. */
  apply(writes: readonly StoreWrite[], done: (result: StoreResult) => void): void {
    if (this.#state !== "open") return;
    let bytes = 0;
    for (let i = 0; i < writes.length; i++) bytes += writeBytes(writes[i]!.key, writes[i]!.value);
    assert(
      frameBytes(bytes) <= this.#wal.frameBytesMax,
      () =>
        `${writes.length} writes of ${bytes} bytes do not fit in a segment of ${this.#options.segmentBytes} bytes`,
    );
    this.#queue.push({ writes, done, bytes });
  }

  /** See `Store`. */
  flush(): void {
    if (this.#state !== "open") return;
    if (this.#queue.length > 0) this.#start();
    if (!this.#entries.unlogged.isEmpty) this.#maintenance.work();
  }

  /** See `Store`. After a halt or `close` there may be no answer. */
  compact(done: (result: CompactResult) => void): void {
    if (this.#state !== "open") return;
    if (this.#entries.unlogged.bytes === 0) return this.#maintenance.reclaim(done);
    // Append a frame first. A pass waits until the last frame is in a table, and so for all earlier unlogged writes.
    this.apply([], () => this.#maintenance.reclaim(done));
    this.#start();
  }

  /** See `Store`. Each call usually checks only a small part of the tables. */
  tick(): void {
    if (this.#state !== "open") return;
    this.#mayPrepare ||= this.#wal.mayRetry();
    const isIdle = this.#counters.frames === this.#framesAtTick && !this.#isRunning;
    this.#framesAtTick = this.#counters.frames;
    if (this.#shortage) this.#isRetryDue = true;
    if (isIdle && !this.#isSealed) this.#isSealDue = true;
    this.#maintenance.tick(this.#shortage !== undefined);
    if (this.#isRetryDue || this.#isSealDue) this.#start();
    try {
      this.#maintenance.scrub();
    } catch (cause) {
      this.#halt(cause);
    }
  }

  /**
   * Completes the queued writes, marks the end of the log if the disk has room, and closes the files. Ignores later
   * writes.
   */
  async close(): Promise<void> {
    if (this.#state === "open") {
      this.#state = "closing";
      this.#isSealDue = true;
      this.#start();
    }
    await this.#running;
    await this.#maintenance.close();
    await this.#wal.close();
    if (this.#state === "closing") {
      this.#state = "closed";
      try {
        await this.#maintenance.seal(this.#sequence);
      } catch (error) {
        // Ignore a full disk. The next startup then replays the log and searches for its end, as after a crash.
        if (!(error instanceof DiskFullError)) throw error;
        mark("engine: no room for the last table");
      }
    }
    for (const table of this.#entries.levels.all) table.close();
  }

  /** Closes the files without storing anything more, so that the next start recovers as after a crash. */
  abandon(): Promise<void> {
    this.#stop();
    return this.close();
  }

  #start(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#running = this.#run();
  }

  /**
   * Commits until no work is left. The first frame is written before this method returns to `flush`, unless
   * the commit is delayed or must wait, for example for a new segment.
   */
  async #run(): Promise<void> {
    try {
      while (this.#state !== "halted" && this.#hasWork()) {
        this.#isCommitting = true;
        // Yield to the event loop from time to time. The `done` callback of a write may queue the next write,
        // and such a chain of commits would otherwise keep sockets and timers waiting.
        const yielded = this.#options.disk.yieldIfDue?.();
        if (yielded === undefined) await this.#runOnce();
        else await yielded;
        this.#isCommitting = false;
      }
    } catch (cause) {
      this.#halt(cause);
    }
    // The flag is cleared synchronously after the last `#hasWork` check. Why: a `flush` in between would
    // assume that the loop is still running.
    this.#isRunning = false;
  }

  #hasWork(): boolean {
    return this.#queue.length > 0 || this.#isSealDue || this.#isRetryDue;
  }

  /** Does the most urgent piece of work. */
  async #runOnce(): Promise<void> {
    if (this.#isRetryDue) {
      this.#isRetryDue = false;
      await this.#retry();
    } else if (this.#queue.length > 0) {
      const { delayMs } = this.#maintenance;
      if (delayMs > 0) await this.#options.disk.pause(delayMs);
      if (this.#maintenance.isStalled) await this.#maintenance.room();
      if (this.#maintenance.isStalled) this.#refuseAll();
      else if (this.#fits(this.#queue[0]!) || await this.#roll()) await this.#commit();
      else this.#refuseUnfit();
    } else {
      this.#isSealDue = false;
      await this.#sealIdleLog();
    }
  }

  #fits(pending: Pending): boolean {
    return frameBytes(pending.bytes) <= this.#wal.roomBytes;
  }

  async #commit(): Promise<void> {
    const batch = this.#takeBatch();
    this.#encoder.begin();
    for (let i = 0; i < batch.length; i++) {
      const { writes } = batch[i]!;
      for (let j = 0; j < writes.length; j++) this.#encoder.add(writes[j]!.key, writes[j]!.value);
    }
    const appended = this.#append();
    if (appended === "refused") {
      mark("engine: commit refused by a full disk");
      return this.#refuse(batch);
    }
    if (appended === "torn") {
      mark("engine: commit left incomplete by a full disk");
      // The log is synced first. Why: a crash must not bring back a frame whose writes were refused.
      await this.#sync();
      return this.#refuse(batch);
    }
    // Start to create the next segment during the sync, not after it, because the very next commit may need
    // that segment.
    const synced = this.#sync();
    if (this.#wal.isHalfFull) this.#prepareAhead();
    await synced;
    this.#answer(batch, this.#merge(batch));
    this.#maintenance.work();
  }

  /** Dequeues the `apply` calls that fit into one frame, at least one. Requires: the queue is not empty. */
  #takeBatch(): Pending[] {
    const queue = this.#queue;
    const bytesMax = Math.min(this.#wal.roomBytes, FRAME_BYTES_MAX);
    let bytes = queue[0]!.bytes;
    let count = 1;
    while (count < queue.length && frameBytes(bytes + queue[count]!.bytes) <= bytesMax) {
      bytes += queue[count++]!.bytes;
    }
    if (count < queue.length) {
      mark("engine: writes left for the next frame");
      return queue.splice(0, count);
    }
    this.#queue = [];
    return queue;
  }

  /** Completes the frame that the encoder has built, and appends it to the log. */
  #append(): Appended {
    const { position } = this.#wal;
    assert(position !== undefined, "cannot append a frame: no WAL segment is open");
    const sequence = this.#sequence;
    // The log is synced up to the previous frame. Why: each frame is synced before the next one is written.
    const frame = this.#encoder.finish({ segment: position.segment, sequence, syncedUntil: sequence - 1 });
    const appended = this.#wal.append(frame);
    if (appended !== "written") {
      this.#setShortage("write");
      return appended;
    }
    this.#clearShortage("write");
    this.#sequence++;
    this.#counters.frames++;
    this.#counters.loggedBytes += frame.length;
    this.#isSealed = false;
    return appended;
  }

  async #sync(): Promise<void> {
    await this.#wal.sync();
    this.#counters.syncs++;
  }

  /** Merges a whole commit into the memtable before any of its writes is answered. */
  #merge(batch: readonly Pending[]): StoreResult[] {
    const results: StoreResult[] = [];
    for (let i = 0; i < batch.length; i++) {
      const { writes } = batch[i]!;
      const changes: StoreChange[] = [];
      for (let j = 0; j < writes.length; j++) changes.push(this.#entries.apply(writes[j]!));
      results.push({ kind: "applied", changes });
    }
    this.#applied = this.#sequence - 1;
    return results;
  }

  /** Refuses the queued writes that do not fit in the current segment. */
  #refuseUnfit(): void {
    mark("engine: writes refused without a next segment");
    const unfit = this.#queue.filter((pending) => !this.#fits(pending));
    this.#queue = this.#queue.filter((pending) => this.#fits(pending));
    this.#refuse(unfit);
  }

  /** Refuses the queued writes: the memtable is full, and cannot be written to a table now. */
  #refuseAll(): void {
    // Answer nothing if failed background work has halted the engine in the meantime.
    if (this.#state === "halted") return;
    mark("engine: writes refused with two full memtables");
    this.#setShortage("table");
    this.#refuse(this.#queue.splice(0));
  }

  #answer(batch: readonly Pending[], results: readonly StoreResult[]): void {
    // Answer nothing if failed background work has halted the engine during this commit.
    if (this.#state === "halted") return;
    // The flag is cleared first. Why: `Store.isCommitting` must be false while the callbacks run.
    this.#isCommitting = false;
    for (let i = 0; i < batch.length; i++) batch[i]!.done(results[i]!);
  }

  #refuse(batch: readonly Pending[]): void {
    if (this.#state === "halted") return;
    this.#isCommitting = false;
    for (const { done } of batch) done({ kind: "disk_full" });
  }

  /** Switches to the next segment. Returns false if a full disk prevented its creation. */
  async #roll(): Promise<boolean> {
    if (!await this.#prepare()) return false;
    this.#wal.roll(this.#sequence);
    this.#clearShortage("segment");
    return true;
  }

  /**
   * Creates the next segment if necessary, and records the segment in the manifest. Returns false if the disk
   * is full, or was full during a recent attempt.
   */
  async #prepare(): Promise<boolean> {
    if (!this.#mayPrepare) {
      mark("engine: no second attempt before the next tick");
      this.#setShortage("segment");
      return false;
    }
    try {
      // On a full disk, waits until the memtable is flushed. Why: a new segment could take the space needed
      // for the flush, which frees old segments.
      while (this.#shortage !== undefined && this.#maintenance.flushed) await this.#maintenance.flushed;
      await this.#wal.prepare();
      await this.#maintenance.admit(this.#wal.prepared!, this.#sequence);
      return true;
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
      if (await this.#wal.dropFree()) {
        mark("engine: free segments removed to make room for the next one");
        // Allow the retry. `#prepareAhead` may have waited for the same failed attempt, and cleared `#mayPrepare`.
        this.#mayPrepare = true;
        return await this.#prepare();
      }
      mark("engine: no room for the next segment");
      this.#mayPrepare = false;
      this.#setShortage("segment");
      return false;
    }
  }

  /** Creates the next segment in the background, so that later commits seldom wait for it. */
  #prepareAhead(): void {
    if (this.#wal.prepared !== undefined || !this.#mayPrepare) return;
    this.#wal.prepare().catch((error) => {
      // Do not refuse writes yet if the disk is full, because the current segment usually still has room.
      if (!(error instanceof DiskFullError)) return this.#halt(error);
      mark("engine: no room to prepare a segment ahead");
      this.#mayPrepare = false;
    });
  }

  async #retry(): Promise<void> {
    if (this.#shortage === "segment" && this.#wal.position === undefined) {
      mark("engine: first segment retried after a full disk");
      await this.#roll();
    } else if (this.#shortage === "segment" && await this.#prepare()) this.#clearShortage("segment");
    else if (this.#shortage === "write") await this.#sealIdleLog();
    else if (this.#shortage === "table" && !this.#maintenance.isStalled) this.#clearShortage("table");
  }

  /**
   * Appends a frame without writes, which proves that the previous frame was synced. Without this proof a
   * flipped bit in the last frame with writes could look like an incomplete write. Recovery would then drop
   * acknowledged writes (HAZARD H3).
   */
  async #sealIdleLog(): Promise<void> {
    if (this.#wal.position === undefined || (this.#isSealed && this.#shortage !== "write")) return;
    // Give up if even an empty frame does not fit. Each frame with writes leaves room for an empty frame, so the log
    // already ends with one. That happens only when a retry after a full disk calls this method.
    if (this.#wal.roomBytes < 0) return;
    this.#encoder.begin();
    const appended = this.#append();
    if (appended === "refused") return mark("engine: sealing frame refused by a full disk");
    await this.#sync();
    if (appended === "torn") return mark("engine: sealing frame left incomplete by a full disk");
    this.#applied = this.#sequence - 1;
    this.#isSealed = true;
  }

  #setShortage(shortage: Shortage): void {
    if (this.#shortage === undefined) {
      this.#options.log.write("warn", "the disk is full: writes may be refused until it has room", {
        segment_bytes: this.#options.segmentBytes,
      });
    }
    this.#shortage = shortage;
  }

  #clearShortage(shortage: Shortage): void {
    if (this.#shortage !== shortage) return;
    this.#shortage = undefined;
    this.#options.log.write("info", "the disk has room again: writes are accepted");
  }

  #halt(cause: unknown): void {
    if (this.#state === "halted") return;
    mark("engine: disk failed");
    this.#stop();
    this.#options.halt(cause);
  }

  #stop(): void {
    this.#state = "halted";
    this.#queue = [];
    this.#maintenance.stop();
  }
}
