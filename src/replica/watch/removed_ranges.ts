/**
 * Lists the keys of deleted ranges for watches.
 *
 * A range delete is one change in the history, however many keys it removes. If one page holds all its keys, the change
 * has them. Otherwise they are read on demand from a snapshot, which keeps replaced tables on the disk, and so is kept
 * only for a while. Once it is gone, the watches that overlap the range start over, and all others pass the change.
 * @module
 */
import { type ByteString, prefixEnd } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import { endOf } from "../../placement/store_pages.ts";
import type { KeyRange, KeySnapshot, StoreView } from "../../ports.ts";
import { PUT_MANY_MAX, WATCH_BEHIND_MS } from "../../protocol/limits.ts";
import type { PageBounds } from "../core/pages.ts";
import type { ChangedState, KeptChange } from "./kept_change.ts";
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
  readonly snapshot: KeySnapshot;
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
  #bytes = 0;

  constructor(pageKeysMax: number = PUT_MANY_MAX) {
    this.#pageKeysMax = pageKeysMax;
  }

  /**
   * The change for a range whose keys are about to be removed; undefined if it has none. Requires: the caller calls
   * `release` when it drops the change.
   */
  add(
    store: Pick<StoreView, "snapshotKeys">,
    { begin, end }: KeyRange,
    { revision, state }: { readonly revision: number; readonly state: ChangedState },
  ): KeptChange | undefined {
    const snapshot = store.snapshotKeys({ begin, end });
    const { keys, last } = this.#read(snapshot, { begin, end });
    if (last === undefined) {
      snapshot.end();
      return keys.length === 0 ? undefined : { revision, storeKey: begin, state, range: { end, keys } };
    }
    mark("watch: the keys of a deleted range kept in a snapshot");
    const change = { revision, storeKey: begin, state, range: { end } };
    this.#held.set(change, { snapshot, beginMs: undefined, neededMs: -Infinity, isCompacted: false });
    this.#bytes += SNAPSHOT_BYTES + snapshot.bytes;
    return change;
  }

  /** The first wanted keys of a deleted range that follow the key `after`; undefined if they are no longer known. */
  page(
    change: KeptChange,
    wanted: Wanted & { readonly after: ByteString | undefined },
    { countMax, bytesMax }: PageBounds,
  ): RemovedPage | undefined {
    const range = wantedPartOf(change, wanted);
    if (range.begin >= range.end) return { keys: [], last: undefined };
    const listed = change.range!.keys?.filter((key) => key >= range.begin && key < range.end);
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

  /** Keeps the snapshots that a watch will need, which has got all changes up to `revision`. */
  keepFor(wanted: Wanted, revision: number, nowMs: number): void {
    for (const [change, held] of this.#held) {
      if (change.revision > revision && wantsChange(wanted, change)) held.neededMs = nowMs;
    }
  }

  /** Ends the snapshot of a change, if it has one. */
  release(change: KeptChange): void {
    const snapshot = this.#held.get(change)?.snapshot;
    if (snapshot === undefined) return;
    this.#held.delete(change);
    this.#bytes -= SNAPSHOT_BYTES + snapshot.bytes;
    snapshot.end();
  }

  /** Ends the snapshots that watches have needed least recently, until the rest fit into `bytesMax` or one is left. */
  fitInto(bytesMax: number): void {
    while (this.#bytes > bytesMax && this.#held.size > 1) {
      const [change] = this.#held.entries().reduce((a, b) => b[1].neededMs < a[1].neededMs ? b : a);
      this.release(change);
    }
  }

  /** Ends the snapshots whose time is over, or all of them if the disk needs the space. */
  tick(nowMs: number, { lacksSpace }: { readonly lacksSpace: boolean }): void {
    for (const [change, held] of this.#held) {
      held.beginMs ??= nowMs;
      const endMs = held.isCompacted
        ? held.neededMs + COMPACTED_MS
        : Math.max(held.beginMs, held.neededMs) + WATCH_BEHIND_MS;
      if (lacksSpace || nowMs >= endMs) this.release(change);
    }
  }

  /** Ends the snapshots that no watch is reading, and the others soon after their last reader. */
  onCompact(nowMs: number): void {
    for (const held of this.#held.values()) held.isCompacted = true;
    this.tick(nowMs, { lacksSpace: false });
  }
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
