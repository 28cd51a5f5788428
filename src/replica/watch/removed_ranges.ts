/**
 * Lists the keys of deleted ranges for watches.
 *
 * A range delete is one change in the history, however many keys it removes. If one page holds all its keys, the change
 * has them. Otherwise they are read on demand from a snapshot, which keeps replaced tables on the disk.
 *
 * A range is *recent* while its keys and all later changes together are no more than a history keeps. The keys of such a
 * range are listed in the background, which ends its snapshot, and stay known. Those of any other range are kept only
 * for a while. Once they are gone, the watches that overlap the range start over, and all others pass the change.
 * @module
 */
import { type ByteString, prefixEnd } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import { endOf } from "../../placement/store_pages.ts";
import type { KeyRange, KeySnapshot, StoreView } from "../../ports.ts";
import { PUT_MANY_MAX, WATCH_BEHIND_MS, WATCH_CHANGES_MAX } from "../../protocol/limits.ts";
import type { PageBounds } from "../core/pages.ts";
import { bytesOfKeys, type ChangedState, type KeptChange } from "./kept_change.ts";
import { type Wanted, wantsChange } from "./waiting.ts";

/** Limits the work of reading one page, which blocks the replica. Small values are read along with their keys. */
const READ_LIMITS = { bytesMax: 2 * 1024 * 1024, passedMax: 8192, mayShare: true };

/** Each snapshot counts as this much more memory than its keys take, which limits the number of snapshots. */
const SNAPSHOT_BYTES = 16 * 1024;

/** After `compact`, a snapshot stays only while a watch that needs it asks at least this often. */
const COMPACTED_MS = 5000;

/** Some keys of a deleted range, in order. */
export interface RemovedPage {
  readonly keys: readonly ByteString[];
  /** The key after which the next page begins; undefined if this page is the last. */
  readonly last: ByteString | undefined;
}

interface Held {
  /** Undefined once all keys are listed. */
  snapshot: KeySnapshot | undefined;
  /** The keys that are listed so far, and the key after which the listing continues. */
  readonly keys: ByteString[];
  last: ByteString | undefined;
  bytes: number;
  /** The number of the range's keys and of all later changes. */
  readonly changesSince: () => number;
  /** The time of the first tick after the delete. */
  beginMs: number | undefined;
  /** When a watch last got an answer, and had keys of this range still to come. */
  neededMs: number;
  isCompacted: boolean;
}

/** The deleted ranges of all keyspaces of a replica. */
export class RemovedRanges {
  /** The oldest first. */
  readonly #held = new Map<KeptChange, Held>();
  readonly #pageKeysMax: number;
  /** `WATCH_CHANGES_MAX`, or as much less as the pages are shorter, so that a simulation has ranges that are not recent. */
  readonly recentMax: number;
  #bytes = 0;
  #isLeaving = false;

  constructor(pageKeysMax: number = PUT_MANY_MAX) {
    this.#pageKeysMax = pageKeysMax;
    this.recentMax = WATCH_CHANGES_MAX * pageKeysMax / PUT_MANY_MAX;
  }

  /** Whether `tick` has keys to list. */
  get isListing(): boolean {
    return this.#nextToList() !== undefined;
  }

  /**
   * The change for a range whose keys are about to be removed. Requires: the caller calls `release` when it drops the
   * change.
   */
  add(
    store: Pick<StoreView, "snapshotKeys">,
    { begin, end }: KeyRange,
    { revision, state, changesSince }: Pick<Held, "changesSince"> & {
      readonly revision: number;
      readonly state: ChangedState;
    },
  ): KeptChange {
    const snapshot = store.snapshotKeys({ begin, end });
    const { keys, last } = this.#read(snapshot, { begin, end });
    if (last === undefined) {
      snapshot.end();
      return { revision, storeKey: begin, state, range: { end, keys } };
    }
    mark("watch: the keys of a deleted range kept in a snapshot");
    const change = { revision, storeKey: begin, state, range: { end } };
    const bytes = SNAPSHOT_BYTES + snapshot.bytes;
    const times = { beginMs: undefined, neededMs: -Infinity, isCompacted: false };
    this.#held.set(change, { snapshot, keys: [], last: undefined, bytes, changesSince, ...times });
    this.#bytes += bytes;
    if (this.#isLeaving) this.#listAll();
    return change;
  }

  /** All keys of a deleted range, if they are listed. */
  keysOf(change: KeptChange): readonly ByteString[] | undefined {
    const held = this.#held.get(change);
    return held !== undefined && held.snapshot === undefined ? held.keys : change.range?.keys;
  }

  /** The first wanted keys of a deleted range that follow the key `after`; undefined if they are no longer known. */
  page(
    change: KeptChange,
    wanted: Wanted & { readonly after: ByteString | undefined },
    { countMax, bytesMax }: PageBounds,
  ): RemovedPage | undefined {
    const range = wantedPartOf(change, wanted);
    if (range.begin >= range.end) return { keys: [], last: undefined };
    const all = this.keysOf(change);
    const listed = all?.slice(countBelow(all, range.begin), countBelow(all, range.end));
    const snapshot = this.#held.get(change)?.snapshot;
    const found = listed === undefined
      ? snapshot && this.#read(snapshot, range)
      : { keys: listed, last: undefined };
    if (found === undefined) return undefined;
    let bytes = 0;
    for (const [count, key] of found.keys.entries()) {
      bytes += key.length;
      const isFull = count >= countMax || bytes > bytesMax;
      if (isFull && count > 0) return { keys: found.keys.slice(0, count), last: found.keys[count - 1] };
    }
    return found;
  }

  #read(snapshot: KeySnapshot, { begin, end }: KeyRange): RemovedPage {
    const page = snapshot.scan({ begin, end, countMax: this.#pageKeysMax, ...READ_LIMITS });
    // The next page begins at a key that is followed by a zero byte.
    const last = page.more ? endOf(page, end).slice(0, -1) as ByteString : undefined;
    return { keys: page.entries.map(({ key }) => key), last };
  }

  /** Keeps the keys that a watch will need, which has got all changes up to `revision`. */
  keepFor(wanted: Wanted, revision: number, nowMs: number): void {
    for (const [change, held] of this.#held) {
      if (change.revision > revision && wantsChange(wanted, change)) held.neededMs = nowMs;
    }
  }

  /** Forgets the keys of a large range. */
  release(change: KeptChange): void {
    const held = this.#held.get(change);
    if (held === undefined) return;
    this.#held.delete(change);
    this.#bytes -= held.bytes;
    held.snapshot?.end();
  }

  /** Forgets the ranges that watches have needed least recently, until the rest fit into `bytesMax` or one is left. */
  fitInto(bytesMax: number): void {
    while (this.#bytes > bytesMax && this.#held.size > 1) {
      const [change] = this.#held.entries().reduce((a, b) => b[1].neededMs < a[1].neededMs ? b : a);
      this.release(change);
    }
  }

  /** Lists a page, and forgets the ranges whose time is over. Ends all snapshots if the disk needs their space. */
  tick(nowMs: number, { needsPinnedSpace }: { readonly needsPinnedSpace: boolean }): void {
    this.#listPage();
    for (const [change, held] of this.#held) {
      held.beginMs ??= nowMs;
      const takesSpace = held.snapshot !== undefined;
      const endMs = held.isCompacted && takesSpace
        ? held.neededMs + COMPACTED_MS
        : Math.max(held.beginMs, held.neededMs) + WATCH_BEHIND_MS;
      const isOver = nowMs >= endMs && !this.#isRecent(held);
      if (isOver || (takesSpace && needsPinnedSpace)) this.release(change);
    }
  }

  /** Ends the snapshots that no watch is reading, and the others soon after their last reader. */
  onCompact(nowMs: number): void {
    this.#listAll();
    for (const held of this.#held.values()) held.isCompacted = true;
    this.tick(nowMs, { needsPinnedSpace: false });
  }

  /** Lists all recent ranges at once from now on, because the replica stops, and can save only listed keys. */
  leave(): void {
    this.#isLeaving = true;
    this.#listAll();
  }

  #isRecent({ changesSince }: Held): boolean {
    return changesSince() <= this.recentMax;
  }

  #nextToList(): [KeptChange, Held] | undefined {
    return this.#held.entries().find(([, held]) => held.snapshot !== undefined && this.#isRecent(held));
  }

  #listAll(): void {
    while (this.isListing) this.#listPage();
  }

  #listPage(): void {
    const [change, held] = this.#nextToList() ?? [];
    if (change === undefined || held?.snapshot === undefined) return;
    const begin = held.last === undefined ? change.storeKey : `${held.last}\0` as ByteString;
    const { keys, last } = this.#read(held.snapshot, { begin, end: change.range!.end });
    held.keys.push(...keys);
    held.last = last;
    const freedBytes = last === undefined ? SNAPSHOT_BYTES + held.snapshot.bytes : 0;
    const addedBytes = bytesOfKeys(keys) - freedBytes;
    held.bytes += addedBytes;
    this.#bytes += addedBytes;
    if (last !== undefined) return;
    mark("watch: the keys of a deleted range listed in the background");
    held.snapshot.end();
    held.snapshot = undefined;
  }
}

/** The number of these sorted keys that are less than `bound`. */
function countBelow(keys: readonly ByteString[], bound: ByteString): number {
  let low = 0;
  for (let high = keys.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! < bound) low = middle + 1;
    else high = middle;
  }
  return low;
}

function wantedPartOf(
  change: KeptChange,
  { storeKey, isPrefix, after }: Wanted & { readonly after: ByteString | undefined },
): KeyRange {
  const begins = [change.storeKey, storeKey, after === undefined ? storeKey : `${after}\0` as ByteString];
  const end = isPrefix ? prefixEnd(storeKey) : `${storeKey}\0` as ByteString;
  return {
    begin: begins.reduce((a, b) => a > b ? a : b),
    end: end < change.range!.end ? end : change.range!.end,
  };
}
