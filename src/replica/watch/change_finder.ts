/**
 * Finds the changes that a watch wants in a history, usually by scanning all changes after its cursor. If many
 * watches are far behind, as after a failover, each would scan the same changes of other keys. The finder then
 * builds an index that these watches share.
 * @module
 */
import { WATCH_CHANGES_MAX } from "../../protocol/limits.ts";
import type { WatchHistory } from "./history.ts";
import type { KeptChange } from "./kept_change.ts";
import { type Wanted, wantsChange } from "./waiting.ts";

/**
 * An index is built after scans have skipped this many changes of other keys, which costs about as much as building
 * it.
 */
const PASSED_MAX = 8 * WATCH_CHANGES_MAX;

const RANGES = Symbol("ranges");

/** The changes up to a revision, grouped by the first bytes of their keys. */
interface Index {
  readonly revision: number;
  /** The deleted ranges are in the group `RANGES`. */
  readonly groups: ReadonlyMap<string | typeof RANGES, readonly KeptChange[]>;
}

export class ChangeFinder {
  readonly #history: WatchHistory;
  /** The indexes by prefix length. The index for whole keys is stored under `Infinity`. */
  readonly #indexes = new Map<number, Index>();
  readonly #passedMax: number;
  #passedCount = 0;

  constructor(history: WatchHistory, passedMax: number = PASSED_MAX) {
    this.#history = history;
    this.#passedMax = passedMax;
  }

  /** The wanted changes after a revision, oldest first. Requires: the history has all changes after it. */
  *after(revision: number, wanted: Wanted): Iterable<KeptChange> {
    const index = this.#indexFor(wanted);
    if (index !== undefined) yield* indexedAfter(index, revision, wanted);
    for (const change of this.#history.after(Math.max(revision, index?.revision ?? 0))) {
      if (wantsChange(wanted, change)) yield change;
      else this.#passedCount++;
    }
  }

  /**
   * Discards the indexes. Call this when the history is reset. Also call it at each tick, because an index keeps
   * changes in memory that the history has dropped.
   */
  clear(): void {
    if (this.#indexes.size > 0) this.#indexes.clear();
    this.#passedCount = 0;
  }

  #indexFor({ isPrefix, storeKey }: Wanted): Index | undefined {
    const length = isPrefix ? storeKey.length : Infinity;
    if (this.#passedCount > this.#passedMax) {
      const groups = Map.groupBy(
        this.#history.after(0),
        ({ storeKey, range }) => range === undefined ? storeKey.slice(0, length) : RANGES,
      );
      this.#indexes.set(length, { revision: this.#history.revision, groups });
      this.#passedCount = 0;
    }
    return this.#indexes.get(length);
  }
}

function indexedAfter({ groups }: Index, revision: number, wanted: Wanted): readonly KeptChange[] {
  const laterIn = (name: string | typeof RANGES): readonly KeptChange[] => {
    const group = groups.get(name) ?? [];
    return group.slice(group.findLastIndex((change) => change.revision <= revision) + 1);
  };
  const changes = laterIn(wanted.storeKey);
  const ranges = laterIn(RANGES).filter((change) => wantsChange(wanted, change));
  return ranges.length === 0 ? changes : [...changes, ...ranges].sort((a, b) => a.revision - b.revision);
}
