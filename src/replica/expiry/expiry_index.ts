/**
 * An index in the store that lists expiring keys by time, so that expired keys are found without a scan of
 * all keys. The index entries have no values, and change together with the records of the keys. Only a
 * range delete leaves entries behind for a while (`stale_expiries.ts`).
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import { retainKeys } from "../../base/retain_keys.ts";
import {
  DATA_RANGE,
  EXPIRY_RANGE,
  expiryKey,
  expiryRange,
  keyOfDataKey,
  partsOfExpiryKey,
  STALE_NOTE_RANGE,
} from "../../placement/store_keys.ts";
import { endOf, entriesOf, isInRange } from "../../placement/store_pages.ts";
import type { PutDerived, StoreReader } from "../../ports.ts";
import { soonestExpiry } from "../../versions/record.ts";

const DATA = 0x64; // "d"

/** The value of an index entry. */
const NOTHING = new Uint8Array();

/**
 * The limits of one search. `passedMax` limits the deleted entries that the search skips, because these entries
 * take time to read but do not count towards the size of the page.
 */
const PAGE = { bytesMax: 256 * 1024, passedMax: 2048 };

/** A key that expires. */
export interface ExpiringKey {
  readonly key: ByteString;
  /** The position of the key in the index. The next search can start after this position. */
  readonly place: ByteString;
}

/** A position in the index, and the expiry time at that position. */
interface IndexPosition {
  readonly place: ByteString;
  readonly wallMs: number;
}

const UNKNOWN: Pick<IndexPosition, "wallMs"> = { wallMs: 0 };

/** The expiry index of one store. */
export class ExpiryIndex {
  #store: StoreReader | undefined;
  /** For each keyspace, a position before which there are no entries; absent while unknown. */
  readonly #first = new Map<string, IndexPosition>();
  #isInvalid = false;
  /** The number of entries that were added since the start. */
  addedCount = 0;
  /** Whether the store may have a note of stale entries. `StaleExpiries` resets it. */
  mayHaveNotes = true;
  /**
   * Called when a new entry comes before the position in `#first`, so that its keyspace may be due sooner.
   */
  onSooner: ((keyspace: string) => void) | undefined;

  /** Called before log replay. `isWhole` is true if the store has lost no entries. */
  onOpened(store: StoreReader, { isWhole }: { readonly isWhole: boolean }): void {
    this.#store = store;
    this.#isInvalid = !isWhole;
  }

  /** Drops the cached positions of all keyspaces that are not in `keyspaces`. */
  retain(keyspaces: ReadonlyMap<string, unknown>): void {
    retainKeys(this.#first, keyspaces);
  }

  /** Updates the index for a changed record. */
  change(
    storeKey: ByteString,
    old: Uint8Array | undefined,
    newRecord: Uint8Array | undefined,
    put: PutDerived,
  ): void {
    if (storeKey.charCodeAt(0) !== DATA) {
      this.mayHaveNotes ||= isInRange(STALE_NOTE_RANGE, storeKey);
      return;
    }
    const before = old && soonestExpiry(old);
    const after = newRecord && soonestExpiry(newRecord);
    if (before === after) return;
    const keyspace = storeKey.slice(1, storeKey.indexOf("\0"));
    const key = keyOfDataKey(storeKey);
    if (before !== undefined) put(expiryKey(keyspace, before, key), undefined);
    if (after === undefined) return;
    const place = expiryKey(keyspace, after, key);
    put(place, NOTHING);
    this.addedCount++;
    const first = this.#first.get(keyspace);
    if (first === undefined || place >= first.place) return;
    this.#first.set(keyspace, { place, wallMs: after });
    this.onSooner?.(keyspace);
  }

  /** Rebuilds the index if entries may be missing. Called after log replay. */
  *rebuild(): Iterable<Parameters<PutDerived>> {
    if (!this.#isInvalid) return;
    this.#isInvalid = false;
    mark("expiry index: rebuilt at a restart");
    for (const { key } of entriesOf(this.#store!, EXPIRY_RANGE)) yield [key, undefined];
    let puts: Parameters<PutDerived>[] = [];
    for (const { key, value } of entriesOf(this.#store!, DATA_RANGE)) {
      this.change(key, undefined, value, (...put) => puts.push(put));
      if (puts.length === 0) continue;
      yield* puts;
      puts = [];
    }
  }

  /** Whether a keyspace may have keys that expire at or before `untilMs`. */
  mayHave(keyspace: string, untilMs = Infinity): boolean {
    const { wallMs } = this.#first.get(keyspace) ?? UNKNOWN;
    return wallMs <= untilMs && wallMs < Infinity;
  }

  /**
   * A page of keys that expire at or before `untilMs`, earliest first, starting after the position `after`.
   */
  due(
    keyspace: string,
    untilMs: number,
    { countMax, after }: { readonly countMax: number; readonly after?: ByteString | undefined },
  ): readonly ExpiringKey[] {
    const from = after === undefined ? undefined : `${after}\0` as ByteString;
    return this.search(keyspace, untilMs, { countMax, from }).due;
  }

  /** Like `due`, but starts at the position `from`. If the result has `next`, further keys may be due from there on. */
  search(
    keyspace: string,
    untilMs: number,
    { countMax, from }: { readonly countMax: number; readonly from: ByteString | undefined },
  ): { readonly due: readonly ExpiringKey[]; readonly next?: ByteString | undefined } {
    if (!this.mayHave(keyspace, untilMs)) return { due: [] };
    const { begin, end } = expiryRange(keyspace);
    const first = from ?? this.#first.get(keyspace)?.place ?? begin;
    const page = this.#store!.scan({ begin: first, end, countMax, ...PAGE });
    if (from === undefined) {
      const place = page.entries[0]?.key ?? page.next;
      this.#first.set(
        keyspace,
        place === undefined
          ? { place: end, wallMs: Infinity }
          : { place, wallMs: partsOfExpiryKey(place).wallMs },
      );
    }
    const due: ExpiringKey[] = [];
    for (const { key: place } of page.entries) {
      const { wallMs, key } = partsOfExpiryKey(place);
      if (wallMs > untilMs) return { due };
      due.push({ key, place });
    }
    return { due, next: page.more ? endOf(page, end) : undefined };
  }
}
