/**
 * Decides whether a file is synced on the replica's own thread. Handing a sync to another thread costs more
 * CPU time than the sync itself, but a blocking sync on a slow disk would stall the replica for too long.
 * @module
 */

/** A sync of more bytes than this always runs on another thread. */
const BYTES_MAX = 256 * 1024;

/** A sync that takes longer than this is slow. */
const SLOW_MS = 1;

/** After this many slow syncs in a row, the disk counts as slow. A fast disk has a few slow syncs too. */
const SLOW_COUNT_MAX = 8;

/** After one sync that takes longer than this, the disk counts as slow. */
const STALL_MS = 20;

/** A slow disk is tested again with a blocking sync after this many small syncs on another thread. */
const TEST_INTERVAL = 200;

/** The two ways in which the operating system syncs a file. */
export interface SystemFile {
  syncData(): Promise<void>;
  syncDataSync(): void;
}

/** Tracks whether the syncs of one disk are fast or slow. */
export class SyncPace {
  readonly #nowMs: () => number;
  /** The number of slow syncs that count against the disk. A fast sync resets the count. */
  #slowCount = 0;
  /** The number of small syncs that must still run on another thread before the disk is tested again. */
  #restCount = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Syncs a file with this many unsynced bytes. Returns a promise if the sync runs on another thread. */
  sync(file: SystemFile, bytes: number): Promise<void> | undefined {
    if (!this.mayBlock(bytes)) return file.syncData();
    const beganMs = this.#nowMs();
    file.syncDataSync();
    this.onBlocked(this.#nowMs() - beganMs);
    return undefined;
  }

  /** Whether the next sync, of this number of bytes, may block the replica. */
  mayBlock(bytes: number): boolean {
    if (bytes > BYTES_MAX) return false;
    if (this.#restCount === 0) return true;
    this.#restCount--;
    return false;
  }

  /** Records the duration of a sync that blocked the replica. */
  onBlocked(durationMs: number): void {
    this.#slowCount = durationMs > SLOW_MS ? this.#slowCount + 1 : 0;
    if (this.#slowCount < SLOW_COUNT_MAX && durationMs <= STALL_MS) return;
    // Keep the count just below the limit, so that in the next test a single slow sync marks the disk as slow again.
    this.#slowCount = SLOW_COUNT_MAX - 1;
    this.#restCount = TEST_INTERVAL;
  }
}
