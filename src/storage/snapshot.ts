/**
 * The entries of a store at one point in time, which can be read in pages while writes continue.
 *
 * A snapshot keeps the memtables and tables that existed when the snapshot was taken. Of these, only the
 * current memtable still changes. The snapshot saves the old value of each key that changes in that memtable.
 * The saved values take at most about as much memory as one memtable.
 * @module
 */
import { assert } from "../base/assert.ts";
import type { ByteString } from "../base/bytes.ts";
import type { EntryPage, EntryRange, KeyRange, StoreSnapshot } from "../ports.ts";
import { FilterCursor, MergeCursor, readPage } from "./cursor.ts";
import { DELETED } from "./deleted.ts";
import { Memtable } from "./memtable.ts";
import type { OlderEntries } from "./older_entries.ts";
import type { ReadCounters, Table } from "./table/table.ts";

/** The sources of a snapshot, the newest first. */
export interface SnapshotSources {
  readonly memtable: Memtable;
  readonly older: OlderEntries;
}

/** A read-only view of the entries at one point in time. */
export class Snapshot implements StoreSnapshot {
  readonly #sources: SnapshotSources;
  readonly #counters: ReadCounters;
  readonly #onEnd: () => void;
  /** The old values of keys that have changed in the memtable. A key that the memtable lacked is marked `isNew`. */
  readonly #changed = new Memtable();

  constructor(sources: SnapshotSources, counters: ReadCounters, onEnd: () => void) {
    this.#sources = sources;
    this.#counters = counters;
    this.#onEnd = onEnd;
  }

  /** Keeps the value of a key that is about to change in `memtable`. */
  keep(memtable: Memtable, key: ByteString): void {
    if (memtable !== this.#sources.memtable || this.#changed.has(key)) return;
    const value = memtable.get(key);
    this.#changed.set(key, value ?? DELETED, value === undefined);
  }

  /** Keeps the values of a range that `memtable` is about to drop. */
  keepRange(memtable: Memtable, { begin, end }: KeyRange): void {
    if (memtable !== this.#sources.memtable) return;
    for (const cursor = memtable.from(begin); cursor.key !== undefined && cursor.key < end; cursor.next()) {
      this.keep(memtable, cursor.key);
      this.forget(memtable, cursor.key);
    }
  }

  /**
   * Called when `memtable` drops a key. Forgets the key if it came after the snapshot. Why: otherwise each
   * short-lived key would stay in memory until the snapshot ends.
   */
  forget(memtable: Memtable, key: ByteString): void {
    if (memtable === this.#sources.memtable && this.#changed.isNew(key)) this.#changed.drop(key);
  }

  /** The memory used by the saved old values. */
  get bytes(): number {
    return this.#changed.bytes;
  }

  /** Whether the snapshot reads this table. */
  uses(table: Table): boolean {
    return this.#sources.older.levels.all.includes(table);
  }

  /** See `StoreReader`. Throws `CorruptionError`. */
  get(key: ByteString): Uint8Array | undefined {
    const { memtable, older } = this.#sources;
    const changed = this.#changed;
    const newest = changed.isNew(key) ? undefined : changed.get(key) ?? memtable.get(key);
    const value = newest ?? older.get(key, () => older.levels.get(key, this.#counters));
    return value === DELETED ? undefined : value;
  }

  /** See `StoreReader`. Throws `CorruptionError`. */
  scan(range: EntryRange): EntryPage {
    assert(!range.isReverse, "a snapshot is read only forwards");
    const { memtable, older } = this.#sources;
    const { begin } = range;
    const changed = this.#changed;
    const cursor = new MergeCursor([
      new FilterCursor(changed.from(begin), (key) => !changed.isNew(key)),
      new FilterCursor(memtable.from(begin), (key) => !changed.has(key)),
      ...older.from(begin),
    ]);
    return readPage(cursor, range);
  }

  /** See `StoreSnapshot`. */
  end(): void {
    this.#onEnd();
  }
}
