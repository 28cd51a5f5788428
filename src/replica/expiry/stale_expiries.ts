/**
 * Removes the *stale* entries of the expiry index: those whose keys a range delete has removed without reading them.
 *
 * A stale entry does no harm, because whoever removes a value goes by the value's own expiry time. But it takes space,
 * and makes a leader search for expired values. So a range delete stores a *note* of its range, atomically with the
 * removal, and each replica then searches its own index in the background. The note outlasts a restart, and also the
 * keyspace.
 * @module
 */
import { type ByteString, decodeText, encodeText } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import {
  dataKey,
  expiryKey,
  expiryRange,
  keyOfDataKey,
  partsOfExpiryKey,
  STALE_NOTE_RANGE,
  staleNoteKey,
} from "../../placement/store_keys.ts";
import { endOf, entriesOf, firstBatchOf, isInRange } from "../../placement/store_pages.ts";
import type { KeyRange, StoreReader, StoreView } from "../../ports.ts";
import { EXPIRED_KEYS_MAX } from "../../protocol/limits.ts";
import { soonestExpiry } from "../../versions/record.ts";
import type { ExpiryIndex } from "./expiry_index.ts";

/** The limits of what one tick reads of the index. */
const PAGE = { countMax: EXPIRED_KEYS_MAX, bytesMax: 256 * 1024, passedMax: 2048 };

/** The limits of what a range delete reads, to tell whether the index or the range is small. */
const FEW = { countMax: 64, bytesMax: 64 * 1024, passedMax: 256 };

/** No keyspace has this name. */
const OWNER = " stale expiries";

/** The store keys that may have stale entries. `count` tells a note from a later one for the same range. */
interface Note extends KeyRange {
  readonly count: number;
}

/** Call this just before the keys of `range` are removed with `StoreView.removeRange`. */
export function noteRangeRemoval(store: StoreView, keyspace: string, range: KeyRange): void {
  const index = store.scan({ ...expiryRange(keyspace), ...FEW });
  if (!index.more && index.entries.length === 0) return;
  // Do not search a large index for the sake of a few keys.
  const page = index.more ? store.scan({ ...range, ...FEW }) : undefined;
  if (page !== undefined && !page.more) {
    for (const { key, value } of page.entries) {
      const wallMs = soonestExpiry(value);
      if (wallMs !== undefined) store.replace(expiryKey(keyspace, wallMs, keyOfDataKey(key)), undefined);
    }
    return;
  }
  const old = noteOf(store, keyspace) ?? { ...range, count: 0 };
  const note: Note = {
    begin: old.begin < range.begin ? old.begin : range.begin,
    end: old.end > range.end ? old.end : range.end,
    count: old.count + 1,
  };
  store.replace(staleNoteKey(keyspace), encodeText(JSON.stringify(note)));
}

/** Whether this entry of the expiry index need not belong to a value: it is a note, or a note covers it. */
export function mayBeStale(store: Pick<StoreReader, "get">, place: ByteString): boolean {
  if (isInRange(STALE_NOTE_RANGE, place)) return true;
  const { keyspace, key } = partsOfExpiryKey(place);
  const note = noteOf(store, keyspace);
  return note !== undefined && isInRange(note, dataKey(keyspace, key));
}

function noteOf(store: Pick<StoreReader, "get">, keyspace: string): Note | undefined {
  const bytes = store.get(staleNoteKey(keyspace));
  return bytes && JSON.parse(decodeText(bytes));
}

/** One search of the index of a keyspace, for the note that it had at the beginning. */
interface Pass {
  readonly keyspace: string;
  readonly note: Note;
  next: ByteString;
}

/** Removes the stale entries of one replica, a page at each tick. */
export class StaleExpiries {
  readonly #store: StoreView;
  readonly #index: Pick<ExpiryIndex, "mayHaveNotes">;
  #pass: Pass | undefined;
  /** The keyspaces whose passes come next. They take turns, because a keyspace may get new notes all the time. */
  #queued: string[] = [];

  constructor(store: StoreView, index: Pick<ExpiryIndex, "mayHaveNotes">) {
    this.#store = store;
    this.#index = index;
  }

  get isIdle(): boolean {
    return !this.#index.mayHaveNotes;
  }

  tick(): void {
    if (this.isIdle || this.#store.isBackedUp) return;
    this.#pass ??= this.#nextPass();
    if (this.#pass !== undefined) this.#continue(this.#pass);
  }

  #nextPass(): Pass | undefined {
    if (this.#queued.length === 0) {
      const notes = entriesOf(this.#store, STALE_NOTE_RANGE);
      this.#queued = Array.from(notes, ({ key }) => key.slice(STALE_NOTE_RANGE.begin.length));
    }
    const keyspace = this.#queued.shift();
    this.#index.mayHaveNotes = keyspace !== undefined;
    if (keyspace === undefined) return undefined;
    return { keyspace, note: noteOf(this.#store, keyspace)!, next: expiryRange(keyspace).begin };
  }

  #continue(pass: Pass): void {
    const store = this.#store;
    const { keyspace, note } = pass;
    const { end } = expiryRange(keyspace);
    const page = store.scan({ begin: pass.next, end, ...PAGE });
    const recordOf = (place: ByteString): Uint8Array | undefined =>
      store.get(dataKey(keyspace, partsOfExpiryKey(place).key));
    const noted = page.entries.map(({ key }) => key)
      .filter((place) => isInRange(note, dataKey(keyspace, partsOfExpiryKey(place).key)));
    const batch = firstBatchOf(noted, recordOf);
    // Use unlogged writes. A logged one is applied later, and could remove the entry of a value that is put meanwhile.
    store.beforeFreeze(OWNER, () => {});
    for (const place of batch) {
      const record = recordOf(place);
      const isCurrent = record !== undefined && soonestExpiry(record) === partsOfExpiryKey(place).wallMs;
      if (isCurrent) continue;
      mark("expiry index: a stale entry removed");
      store.replace(place, undefined);
    }
    pass.next = noted[batch.length] ?? endOf(page, end);
    if (pass.next < end) return;
    this.#pass = undefined;
    // Keep a newer note, because its entries may lie in the part that the pass had already searched.
    if (noteOf(store, keyspace)!.count === note.count) store.replace(staleNoteKey(keyspace), undefined);
  }
}
