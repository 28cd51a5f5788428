/**
 * Indexes the watches that wait for changes in one keyspace, so that the watches for a changed key are found
 * without scanning all watches.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import type { KeptChange } from "./kept_change.ts";

/** The key or prefix that a watch covers. */
export interface Wanted {
  /** The key, or the prefix of the keys, in the form of `dataKey`. */
  readonly storeKey: ByteString;
  readonly isPrefix: boolean;
}

/** Whether a watch covers the changed key, or overlaps the deleted range. */
export function wantsChange(
  { storeKey, isPrefix }: Wanted,
  { storeKey: changed, range }: KeptChange,
): boolean {
  if (isPrefix ? changed.startsWith(storeKey) : changed === storeKey) return true;
  return range !== undefined && changed < storeKey && storeKey < range.end;
}

/** The waiting watches. */
export class Waiting<Watch extends Wanted> {
  readonly #byKey = new Map<ByteString, Set<Watch>>();
  readonly #byPrefix = new Map<string, Set<Watch>>();
  /** For each length, the number of prefixes of that length in `#byPrefix`. */
  readonly #lengths = new Map<number, number>();

  /** Whether no watch is waiting. */
  get isEmpty(): boolean {
    return this.#byKey.size === 0 && this.#byPrefix.size === 0;
  }

  /** All waiting watches. */
  *all(): Iterable<Watch> {
    for (const watches of this.#byKey.values()) yield* watches;
    for (const watches of this.#byPrefix.values()) yield* watches;
  }

  add(watch: Watch): void {
    const { storeKey, isPrefix } = watch;
    const watches = this.#of(watch);
    const known = watches.get(storeKey);
    if (known !== undefined) {
      known.add(watch);
      return;
    }
    watches.set(storeKey, new Set([watch]));
    if (isPrefix) this.#lengths.set(storeKey.length, (this.#lengths.get(storeKey.length) ?? 0) + 1);
  }

  delete(watch: Watch): void {
    const { storeKey, isPrefix } = watch;
    const watches = this.#of(watch);
    const known = watches.get(storeKey);
    if (known === undefined || !known.delete(watch) || known.size > 0) return;
    watches.delete(storeKey);
    if (!isPrefix) return;
    const count = this.#lengths.get(storeKey.length)! - 1;
    if (count > 0) this.#lengths.set(storeKey.length, count);
    else this.#lengths.delete(storeKey.length);
  }

  /** The watches that cover `storeKey`. */
  *wanting(storeKey: ByteString): Iterable<Watch> {
    yield* this.#byKey.get(storeKey) ?? [];
    for (const length of this.#lengths.keys()) {
      if (length <= storeKey.length) yield* this.#byPrefix.get(storeKey.slice(0, length)) ?? [];
    }
  }

  /** The watches that a change may concern, perhaps repeated. */
  concernedBy(change: KeptChange): Iterable<Watch> {
    const { storeKey, range } = change;
    if (range === undefined) return this.wanting(storeKey);
    if (range.keys !== undefined) return range.keys.values().flatMap((key) => this.wanting(key));
    return Iterator.from(this.all()).filter((watch) => wantsChange(watch, change));
  }

  #of({ isPrefix }: Watch): Map<string, Set<Watch>> {
    return isPrefix ? this.#byPrefix : this.#byKey as Map<string, Set<Watch>>;
  }
}
