/**
 * Tracks the writes that bypass the write-ahead log (`StoreView.replace`), until their memtable is in a table.
 *
 * An *owner*, such as a strong keyspace, makes these writes, and repeats them from a log of its own after a crash.
 * @module
 */

/**
 * The memtable is flushed after this many unlogged writes, even if they overwrite a few keys and take little memory.
 * That limits the time that a start needs to repeat them.
 */
const COUNT_MAX = 50_000;

export class UnloggedWrites {
  /** The size of all unlogged writes since the store was opened. */
  bytes = 0;
  /** The owners that have writes in the current memtable, each with the function that completes its writes. */
  #owners = new Map<string, () => void>();
  #frozenOwners: ReadonlyMap<string, unknown> = new Map();
  #count = 0;
  #isAwaited = false;

  /** Whether the current memtable has no unlogged writes. */
  get isEmpty(): boolean {
    return this.#owners.size === 0;
  }

  get isFlushDue(): boolean {
    return this.#isAwaited || this.#count >= COUNT_MAX;
  }

  onWrite(bytes: number): void {
    this.#count++;
    this.bytes += bytes;
  }

  /** See `StoreView.beforeFreeze`. */
  beforeFreeze(owner: string, complete: () => void): void {
    this.#owners.set(owner, complete);
  }

  /** See `StoreView.ensureFlushed`. */
  ensureFlushed(owner: string): boolean {
    if (!this.#owners.has(owner)) return !this.#frozenOwners.has(owner);
    this.#isAwaited = true;
    return false;
  }

  /** Lets the owners complete their writes. Call this just before the memtable is frozen. */
  onFreezing(): void {
    for (const complete of this.#owners.values()) complete();
    this.#frozenOwners = this.#owners;
    this.#owners = new Map();
    this.#count = 0;
    this.#isAwaited = false;
  }

  /** Call this when the manifest names the table of the frozen memtable. */
  onFlushed(): void {
    this.#frozenOwners = new Map();
  }
}
