/**
 * Compares a store with a plain map of what was written to it. Flushes, compactions and restarts must not change what
 * the store shows, and a snapshot must keep showing the moment at which it was taken.
 * @module
 */
import { type ByteString, equalBytes } from "../../base/bytes.ts";
import type { EntryRange, KeyRange, StoreResult, StoreSnapshot, StoreView, StoreWrite } from "../../ports.ts";

/** The range of all entries in a store. */
export const EVERYTHING: EntryRange = {
  begin: "" as ByteString,
  end: "\xff" as ByteString,
  countMax: 1_000_000,
  bytesMax: 1 << 30,
};

/** Each write pays for the comparison of this many entries, so that a large store does not make a run slow. */
const ENTRIES_PER_WRITE = 8;

type Values = ReadonlyMap<ByteString, Uint8Array>;

/** What one process leaves for the next one on the same disk. */
export interface ExpectedEntries {
  readonly values: Values;
  /** Whether a crash may have left another value for this key than the one in `values`. */
  isUncertain(key: ByteString): boolean;
}

export interface StoreModelOptions {
  readonly store: StoreView;
  /** Undefined if nothing is known about the disk. */
  readonly expected: ExpectedEntries | undefined;
  /** Whether the store derives this entry by itself. `BeliefWatch` compares those with a recount. */
  readonly isDerived: (key: ByteString) => boolean;
  /** Whether a scan may run into damage, which the replica must find by itself. */
  readonly isDamaged: () => boolean;
  readonly report: (invariant: string, detail: string) => void;
}

/** The model of the store of one process. Requires: it is told of every write. */
export class StoreModel implements ExpectedEntries {
  readonly values = new Map<ByteString, Uint8Array>();
  readonly #options: StoreModelOptions;
  /** The number of unanswered writes of each key. */
  readonly #pendingCounts = new Map<ByteString, number>();
  /** The keys with writes that have bypassed the WAL. `raft/replay_watch.ts` checks what a crash leaves of those. */
  readonly #unlogged = new Set<ByteString>();
  /** The keys that were written since the last comparison. */
  readonly #written = new Set<ByteString>();
  /** The number of entries that may be compared now. */
  #credit = 0;
  /** The number of flushes and compactions at the last comparison. */
  #rewriteCount = 0;

  /** Checks what the store has recovered, and begins with that. Requires: the store has no hidden damage. */
  constructor(options: StoreModelOptions) {
    const { store, expected, isDerived } = options;
    this.#options = options;
    const entries = store.scan(EVERYTHING).entries.filter(({ key }) => !isDerived(key));
    for (const { key, value } of entries) this.values.set(key, value);
    if (expected !== undefined) this.#compare("a restart changes no entry", entries, expected);
  }

  isUncertain(key: ByteString): boolean {
    return this.#pendingCounts.has(key) || this.#unlogged.has(key);
  }

  /** Called before `Store.apply`. */
  onQueued(writes: readonly StoreWrite[]): void {
    for (const { key } of writes) this.#pendingCounts.set(key, (this.#pendingCounts.get(key) ?? 0) + 1);
  }

  /** Called with the result of `Store.apply`. */
  onAnswered(writes: readonly StoreWrite[], result: StoreResult): void {
    for (const [index, { key }] of writes.entries()) {
      const count = this.#pendingCounts.get(key)!;
      if (count === 1) this.#pendingCounts.delete(key);
      else this.#pendingCounts.set(key, count - 1);
      if (result.kind !== "applied") continue;
      const change = result.changes[index]!;
      this.#expect("a write is merged with the last value of its key", key, change.old);
      this.#set(key, change.new);
      this.#unlogged.delete(key);
    }
  }

  /** Called after a write that bypasses the WAL, and so may be lost until its memtable is flushed. */
  onReplaced(key: ByteString, value: Uint8Array | undefined): void {
    this.#unlogged.add(key);
    this.#set(key, value);
  }

  /** Like `onReplaced`, for the removal of all keys in a range. */
  onRangeRemoved({ begin, end }: KeyRange): void {
    for (const key of this.values.keys()) {
      if (key >= begin && key < end) this.onReplaced(key, undefined);
    }
  }

  /** Checks a value that the store has returned. Requires: the store has answered all writes that it has merged. */
  onRead(key: ByteString, value: Uint8Array | undefined): void {
    this.#expect("a get shows the last value of its key", key, value);
  }

  /**
   * Reads the whole store in both directions, if it has flushed or compacted since the last time. `rewriteCount` is the
   * number of its flushes and compactions. Requires: the same as for `onRead`.
   */
  onTick(rewriteCount: number): void {
    const { store, isDamaged, isDerived } = this.#options;
    if (rewriteCount === this.#rewriteCount || !this.#takeCredit() || isDamaged()) return;
    this.#rewriteCount = rewriteCount;
    const expected = { values: this.values, isUncertain: isDerived };
    // Scan in two parts, so that scans also begin and end in the middle of tables.
    const [middle = EVERYTHING.begin] = this.#written;
    const parts = [{ ...EVERYTHING, end: middle }, { ...EVERYTHING, begin: middle }];
    const forwards = parts.flatMap((part) => store.scan(part).entries);
    const backwards = parts.flatMap((part) =>
      store.scan({ ...part, isReverse: true, mayShare: true }).entries.toReversed()
    );
    this.#compare("a scan shows the last value of each key", forwards, expected);
    this.#compare("a reverse scan shows the last value of each key", backwards, expected);
    // A snapshot knows no gaps, so this comparison also notices a gap that hides derived entries.
    const snapshot = store.snapshot();
    this.#compare("a scan shows what a snapshot shows", forwards, {
      values: new Map(snapshot.scan(EVERYTHING).entries.map(({ key, value }) => [key, value])),
      isUncertain: () => false,
    });
    snapshot.end();
    for (const key of this.#written) this.onRead(key, store.get(key));
    this.#written.clear();
  }

  /** Wraps a new snapshot, so that it is checked when it ends. */
  watching(snapshot: StoreSnapshot): StoreSnapshot {
    if (!this.#takeCredit()) return snapshot;
    // Leave out the unanswered writes, because the snapshot may be taken between the answers of one commit.
    const pending = new Set(this.#pendingCounts.keys());
    const isUncertain = (key: ByteString): boolean => pending.has(key) || this.#options.isDerived(key);
    const expected = { values: new Map(this.values), isUncertain };
    let isEnded = false;
    return {
      get: (key) => snapshot.get(key),
      scan: (range) => snapshot.scan(range),
      end: () => {
        if (!isEnded && !this.#options.isDamaged()) {
          const { entries } = snapshot.scan(EVERYTHING);
          this.#compare("a snapshot shows the moment at which it was taken", entries, expected);
        }
        isEnded = true;
        snapshot.end();
      },
    };
  }

  #takeCredit(): boolean {
    if (this.#credit < this.values.size) return false;
    this.#credit -= this.values.size;
    return true;
  }

  #set(key: ByteString, value: Uint8Array | undefined): void {
    if (this.#options.isDerived(key)) return;
    // Keep a copy, because the store may reuse the memory of a value.
    if (value === undefined) this.values.delete(key);
    else this.values.set(key, value.slice());
    this.#written.add(key);
    this.#credit += ENTRIES_PER_WRITE;
  }

  #expect(invariant: string, key: ByteString, value: Uint8Array | undefined): void {
    if (this.#options.isDerived(key)) return;
    const difference = differenceOf(key, value, this.values.get(key));
    if (difference !== undefined) this.#options.report(invariant, difference);
  }

  #compare(invariant: string, entries: readonly StoreWrite[], expected: ExpectedEntries): void {
    const { report } = this.#options;
    const shown = new Set<ByteString>();
    let previous: ByteString | undefined;
    for (const { key, value } of entries) {
      if (previous !== undefined && key <= previous) {
        return report(invariant, `${JSON.stringify(key)} is out of order`);
      }
      previous = key;
      shown.add(key);
      const difference = differenceOf(key, value, expected.values.get(key));
      if (difference !== undefined && !expected.isUncertain(key)) return report(invariant, difference);
    }
    for (const [key, value] of expected.values) {
      if (shown.has(key) || expected.isUncertain(key)) continue;
      return report(invariant, differenceOf(key, undefined, value)!);
    }
  }
}

function differenceOf(
  key: ByteString,
  shown: Uint8Array | undefined,
  expected: Uint8Array | undefined,
): string | undefined {
  if (shown === expected) return undefined;
  if (shown === undefined) return `${JSON.stringify(key)} is missing`;
  if (expected === undefined) return `${JSON.stringify(key)} has a value, but should have none`;
  return equalBytes(shown, expected) ? undefined : `${JSON.stringify(key)} has another value`;
}
