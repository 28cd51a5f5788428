/** The values of a strong keyspace at one moment, to be read while further commands are applied. @module */
import type { ByteString } from "../../../base/bytes.ts";
import type { Keyspace } from "../../../placement/keyspace.ts";
import { keyOfDataKey } from "../../../placement/store_keys.ts";
import { endOf } from "../../../placement/store_pages.ts";
import type { EntryPage, EntryRange, KeyRange, StoreSnapshot } from "../../../ports.ts";
import type { StoredValue } from "../../../messages/command.ts";
import type { SnapshotValue } from "../../../messages/group.ts";
import { scanChanged } from "./changed_pages.ts";
import { decodeStoredValue } from "./stored_values.ts";

/** The limits of one page. A larger value gets its own page. */
export interface PageLimits {
  readonly countMax: number;
  readonly bytesMax: number;
}

/** The limits of one store scan, apart from the byte limit. */
const STORE_PAGE = { countMax: 512, passedMax: 2048 };

type Entry = readonly [storeKey: ByteString, stored: StoredValue | null];

/** The values at one moment. `read` returns the keys in the store first, then keys that were only in memory. */
export class FrozenValues {
  readonly #keyspace: Keyspace;
  readonly #stored: StoreSnapshot;
  readonly #range: KeyRange;
  /** The first store key that has not been read. */
  #next: ByteString;
  /** The values that were not in the store yet; null for a deleted key. */
  readonly #unstored: Map<ByteString, StoredValue | null>;
  /** Entries that did not fit into the last page. */
  #waiting: readonly Entry[] = [];

  constructor(options: {
    readonly keyspace: Keyspace;
    readonly stored: StoreSnapshot;
    readonly range: KeyRange;
    readonly unstored: Map<ByteString, StoredValue | null>;
  }) {
    this.#keyspace = options.keyspace;
    this.#stored = options.stored;
    this.#range = options.range;
    this.#next = options.range.begin;
    this.#unstored = options.unstored;
  }

  /** The whole store at that moment. */
  get stored(): StoreSnapshot {
    return this.#stored;
  }

  /** Whether all values have been read. */
  get isRead(): boolean {
    return this.#next === this.#range.end && this.#waiting.length === 0 && this.#unstored.size === 0;
  }

  /**
   * Reads the next page. No key is returned twice. The work per call is limited, so a page may be empty even
   * if more values follow.
   */
  read({ countMax, bytesMax }: PageLimits): SnapshotValue[] {
    const { end } = this.#range;
    if (this.#waiting.length === 0) {
      this.#waiting = this.#next < end ? this.#readStored(bytesMax) : this.#others();
    }
    const values: SnapshotValue[] = [];
    let bytes = 0;
    let count = 0;
    for (const [storeKey, stored] of this.#waiting) {
      if (stored !== null) {
        const key = this.#keyspace.wireKey(keyOfDataKey(storeKey));
        bytes += stored.value.length + (typeof key === "number" ? 3 : key.length);
        const isTooLarge = values.length > 0 && bytes > bytesMax;
        if (values.length === countMax || isTooLarge) break;
        const { value, stamp, origin, expires } = stored;
        values.push(
          expires === undefined ? [key, value, stamp, origin] : [key, value, stamp, origin, expires],
        );
      }
      count++;
    }
    this.#waiting = this.#waiting.slice(count);
    return values;
  }

  /** A page in key order. Requires: `read` has not been called. */
  scan(range: EntryRange): EntryPage {
    return scanChanged(this.#stored, [this.#unstored], range);
  }

  /** Releases the store snapshot. */
  end(): void {
    this.#stored.end();
  }

  /** Reads the next page of entries from the store snapshot. */
  #readStored(bytesMax: number): Entry[] {
    const { end } = this.#range;
    // The scan reads twice the bytes of a page. Why: the store also counts stamps and origins.
    const page = this.#stored.scan({ begin: this.#next, end, ...STORE_PAGE, bytesMax: 2 * bytesMax });
    this.#next = endOf(page, end);
    return page.entries.map(({ key, value }) =>
      this.#unstored.has(key) ? this.#take(key) : [key, decodeStoredValue(value)]
    );
  }

  /** Takes the next batch of entries that were only in memory. */
  #others(): Entry[] {
    const keys = [];
    for (const key of this.#unstored.keys()) if (keys.push(key) === STORE_PAGE.countMax) break;
    return keys.map((key) => this.#take(key));
  }

  #take(storeKey: ByteString): Entry {
    const stored = this.#unstored.get(storeKey)!;
    this.#unstored.delete(storeKey);
    return [storeKey, stored];
  }
}
