/**
 * The values of a strong keyspace at the applied index. Changes stay in memory until written to disk.
 *
 * Other values are read from the store and then cached. Large values are not cached.
 *
 * ```
 * get ─▶ slot ─▶ changed ─▶ being stored ─▶ store
 * ```
 *
 * The number of values and the sum of their hashes are stored with the values, so that startup need not read
 * all values first. A *startup check* then verifies these totals. Why: the disk may have lost or changed a
 * value (HAZARD H29).
 * @module
 */
import type { ByteString } from "../../../base/bytes.ts";
import type { Keyspace } from "../../../placement/keyspace.ts";
import { dataRange, keyOfDataKey } from "../../../placement/store_keys.ts";
import { endOf } from "../../../placement/store_pages.ts";
import type { EntryPage, EntryRange, KeyRange, StoreView } from "../../../ports.ts";
import type { WireKey } from "../../../protocol/request.ts";
import type { StoredValue } from "../../../messages/command.ts";
import type { ValuesRecord } from "../../../messages/group.ts";
import { scanChanged } from "./changed_pages.ts";
import { FrozenValues } from "./frozen_values.ts";
import { type HashedValue, keep, type KeySlot, KeySlots } from "./key_slots.ts";
import { hashNumber, hashText, StateHash } from "./state_hash.ts";
import { decodeStoredValue } from "./stored_values.ts";

/** Changed values by store key; null for deleted keys. */
export type ChangedValues = ReadonlyMap<ByteString, HashedValue | null>;

/**
 * The limits of one page of the check that rereads all stored values after startup. Pages are small, because reading
 * one blocks the replica.
 */
const CHECK_PAGE = { countMax: 512, bytesMax: 128 * 1024, passedMax: 2048 };

/** The approximate size of a stored value without its key and its text. */
const RECORD_BYTES = 40;

/** The approximate size of a value in the store. */
export function storedBytesOf(key: WireKey, value: string): number {
  return RECORD_BYTES + String(key).length + value.length;
}

/** All values of one keyspace. */
export class StateValues {
  readonly #keyspace: Keyspace;
  readonly #store: StoreView;
  readonly #range: KeyRange;
  /** The changes since the last `takeChanges`. */
  #changed = new Map<ByteString, HashedValue | null>();
  /** The keys in `#changed` that had no value at the last `takeChanges`. */
  #created = new Set<ByteString>();
  /** The changes that `takeChanges` returned and that are not on disk yet. */
  #storing: ChangedValues = new Map();
  /** The cache of recently used keys. Its entries are called slots. */
  #slots = new KeySlots();
  /**
   * The count and hash of the current values. If none were found on disk, the field is undefined until `checkNext` has
   * read all stored values.
   */
  #totals: Totals | undefined = new Totals();
  /**
   * The progress of the startup check, which rereads all values to verify their stored count and hash. `totals` covers
   * the keys before `next`.
   */
  #check: { next: ByteString; readonly totals: Totals } | undefined;

  constructor(keyspace: Keyspace, store: StoreView) {
    this.#keyspace = keyspace;
    this.#store = store;
    this.#range = dataRange(keyspace.name);
  }

  /** The number of values and the sum of their hashes, if known. */
  get totals(): Pick<Totals, "count" | "hash" | "record"> | undefined {
    return this.#totals;
  }

  /**
   * The approximate size of all values. It is not stored, so after a start it is unknown until `checkNext` has read all
   * values.
   */
  get bytes(): number | undefined {
    return this.#check === undefined ? this.#totals?.bytes : undefined;
  }

  get cacheBytes(): number {
    return this.#slots.memoryBytes;
  }

  /** Empties the cache. Requires: no caller still holds a cache entry that `find` has returned. */
  dropSlots(): void {
    this.#slots = new KeySlots();
  }

  /** Whether the startup check, which verifies the stored count and hash of the values, has pages left to read. */
  get isChecking(): boolean {
    return this.#check !== undefined;
  }

  /** Restores the stored totals from `record`, and starts checking them against the stored values. */
  recover(record: ValuesRecord | undefined): void {
    this.#totals = record && new Totals(record);
    this.#check = { next: this.#range.begin, totals: new Totals() };
  }

  /**
   * Checks the next page of stored values. After the last page, corrects the totals, and returns true if the
   * totals were wrong.
   */
  checkNext(): boolean {
    const check = this.#check;
    if (check === undefined) return false;
    const begin = check.next;
    const page = this.#store.scan({ begin, end: this.#range.end, ...CHECK_PAGE });
    check.next = endOf(page, this.#range.end);
    for (const { key, value } of page.entries) {
      if (this.#changesOf(key) === undefined) {
        check.totals.replace(this.#keyOf(key), undefined, { ...decodeStoredValue(value), hash: undefined });
      }
    }
    for (const changes of [this.#storing, this.#changed]) {
      for (const [key, stored] of changes) {
        if (key < begin || key >= check.next || this.#changesOf(key) !== changes) continue;
        check.totals.replace(this.#keyOf(key), undefined, stored ?? undefined);
      }
    }
    if (page.more) return false;
    const before = this.#totals;
    this.#totals = check.totals;
    this.#check = undefined;
    return before !== undefined && !before.equals(check.totals);
  }

  /** The cache entry (slot) of a key, which is created if needed; undefined if the key is invalid in this keyspace. */
  find(key: WireKey): KeySlot | undefined {
    const known = this.#slots.get(key);
    if (known !== undefined) return known;
    const parsed = this.#keyspace.parseKey(key);
    if (!parsed.ok) return undefined;
    const name = this.#keyspace.wireKey(parsed.value);
    // A byte key may arrive as decimal text. Use one cache entry for both forms, because a write through one entry
    // would leave a stale value in the other.
    if (name !== key) return this.find(name);
    const storeKey = this.#keyspace.storeKey(parsed.value);
    return this.#slots.add(key, { storeKey, hash: hashOfKey(key), bytes: storedBytesOf(key, "") });
  }

  /** The value of a key. */
  get(slot: KeySlot): HashedValue | undefined {
    if (slot.isRead) return slot.stored;
    const stored = this.#read(slot.storeKey);
    keep(slot, stored);
    return stored;
  }

  #read(storeKey: ByteString): HashedValue | undefined {
    let stored = this.#changed.get(storeKey);
    if (stored === undefined) stored = this.#storing.get(storeKey);
    if (stored !== undefined) return stored ?? undefined;
    const record = this.#store.get(storeKey);
    return record && { ...decodeStoredValue(record), hash: undefined };
  }

  /**
   * Replaces the value `old`, which is undefined for a new key. If `next` is undefined, the key is deleted.
   */
  put(slot: KeySlot, old: HashedValue | undefined, next: HashedValue | undefined): void {
    const { storeKey } = slot;
    if (old === undefined && !this.#changed.has(storeKey)) this.#created.add(storeKey);
    // Store no tombstone for a key that the store has never seen. A lock creates and deletes a key each time it is
    // taken, and every later scan of its line would have to skip those tombstones.
    if (next === undefined && this.#created.delete(storeKey)) this.#changed.delete(storeKey);
    else this.#changed.set(storeKey, next ?? null);
    keep(slot, next);
    this.#totals?.replace(slot, old, next);
    if (this.#check !== undefined && storeKey < this.#check.next) {
      this.#check.totals.replace(slot, old, next);
    }
  }

  /** A page of the current values, in their stored form. */
  scan(range: EntryRange): EntryPage {
    return scanChanged(this.#store, [this.#storing, this.#changed], range);
  }

  /** Adds a value from a snapshot to the totals. The caller stores the value. */
  load(key: WireKey, stored: StoredValue): void {
    const slot = this.find(key);
    if (slot !== undefined) this.#totals?.replace(slot, undefined, { ...stored, hash: undefined });
  }

  /** The changes to store, which stay in memory until `onStored`. */
  takeChanges(): ChangedValues {
    // If earlier changes are not on disk yet, merge the new ones into them. They must stay readable until
    // `onStored`.
    this.#storing = this.#storing.size === 0 ? this.#changed : new Map([...this.#storing, ...this.#changed]);
    this.#changed = new Map();
    this.#created = new Set();
    return this.#storing;
  }

  /** Releases the changes that `takeChanges` last returned, now that the changes are on disk. */
  onStored(): void {
    this.#storing = new Map();
  }

  /** A point-in-time view of the values. Requires: the caller calls `end` on the view. */
  freeze(): FrozenValues {
    return new FrozenValues({
      keyspace: this.#keyspace,
      stored: this.#store.snapshot(),
      range: this.#range,
      unstored: new Map([...this.#storing, ...this.#changed]),
    });
  }

  /** The map of changes that holds a key's current value; undefined if the key has no unstored change. */
  #changesOf(storeKey: ByteString): ChangedValues | undefined {
    if (this.#changed.has(storeKey)) return this.#changed;
    return this.#storing.has(storeKey) ? this.#storing : undefined;
  }

  #keyOf(storeKey: ByteString): Pick<KeySlot, "hash" | "bytes"> {
    const key = this.#keyspace.wireKey(keyOfDataKey(storeKey));
    return { hash: hashOfKey(key), bytes: storedBytesOf(key, "") };
  }
}

function hashOfKey(key: WireKey): number {
  return typeof key === "number" ? hashNumber(key) : hashText(key);
}

/** The number of values, and the sum of their hashes. */
class Totals {
  #count: number;
  readonly hash: StateHash;
  /** The size of the values that `replace` has added, less those that it has removed. */
  bytes = 0;

  constructor({ count, ...halves }: ValuesRecord = { count: 0, high: 0, low: 0 }) {
    this.#count = count;
    this.hash = new StateHash(halves);
  }

  get count(): number {
    return this.#count;
  }

  /** The stored form. */
  get record(): ValuesRecord {
    return { count: this.#count, ...this.hash.halves };
  }

  equals({ count, hash }: Totals): boolean {
    return count === this.#count && hash.value === this.hash.value;
  }

  /** Replaces the value of a key. */
  replace(
    key: Pick<KeySlot, "hash" | "bytes">,
    old: HashedValue | undefined,
    stored: HashedValue | undefined,
  ): void {
    if (old !== undefined) {
      this.hash.remove(key.hash, hashOfValue(old));
      this.bytes -= key.bytes + old.value.length;
      this.#count--;
    }
    if (stored !== undefined) {
      this.hash.add(key.hash, hashOfValue(stored));
      this.bytes += key.bytes + stored.value.length;
      this.#count++;
    }
  }
}

function hashOfValue(stored: HashedValue): number {
  return stored.hash ??= hashText(
    stored.value,
    hashText(
      stored.origin,
      hashNumber(stored.stamp, stored.expires === undefined ? undefined : hashNumber(stored.expires)),
    ),
  );
}
