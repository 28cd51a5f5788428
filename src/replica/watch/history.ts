/**
 * The recent changes of one keyspace, oldest first.
 *
 * Each change has a revision. Changes that happened together may have the same revision.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { WATCH_BYTES_MAX, WATCH_CHANGES_MAX } from "../../protocol/limits.ts";
import type { Change } from "../../protocol/reply.ts";

/** The state of a key after a change. */
export type ChangedState = Omit<Change, "key">;

/** One change. */
export interface KeptChange {
  readonly revision: number;
  /** The key, in the form of `dataKey`. */
  readonly storeKey: ByteString;
  /** The state after the change; undefined if the state must be read from the store. */
  readonly state: ChangedState | undefined;
}

/** The memory that the history of one keyspace may use, in bytes. */
export function historyBytesMax(keyspaceCount: number): number {
  return Math.floor(WATCH_BYTES_MAX / Math.max(1, keyspaceCount));
}

/** The approximate memory that a change takes besides its key and value. */
const CHANGE_BYTES = 200;

/** The changes that a replica keeps for the watches of one keyspace. */
export class History {
  /** Identifies this sequence of revisions in watch cursors. */
  name = "";
  /** Called for each change. */
  onChange: (change: KeptChange) => void = () => {};
  /** Called when all waiting watches must be checked again, for example because changes were skipped. */
  onReset: () => void = () => {};
  readonly #bytesMax: number;
  /** Invariant: the kept changes start at `#begin`. Earlier elements are undefined, to free memory. */
  #changes: (KeptChange | undefined)[] = [];
  #begin = 0;
  #bytes = 0;
  #revision = 0;
  #since = 0;

  constructor({ bytesMax }: { readonly bytesMax: number }) {
    this.#bytesMax = bytesMax;
  }

  /** The last revision. */
  get revision(): number {
    return this.#revision;
  }

  /** All changes after this revision are kept. */
  get since(): number {
    return this.#since;
  }

  /** Discards all changes. Later changes have revisions after `revision`. */
  reset(revision: number): void {
    this.#changes = [];
    this.#begin = this.#bytes = 0;
    this.#revision = this.#since = revision;
    this.onReset();
  }

  /** Begins a revision, which may have no changes. */
  begin(revision: number): void {
    this.#revision = revision;
  }

  /** Adds a change to the current revision. */
  add(storeKey: ByteString, state: ChangedState | undefined): void {
    const change = { revision: this.#revision, storeKey, state };
    this.#changes.push(change);
    this.#bytes += bytesOf(change);
    while (this.#count > WATCH_CHANGES_MAX || this.#bytes > this.#bytesMax && this.#count > 1) this.#drop();
    this.onChange(change);
  }

  /** The kept changes after a revision, oldest first. */
  *after(revision: number): Iterable<KeptChange> {
    for (let i = this.#firstAfter(revision); i < this.#changes.length; i++) yield this.#changes[i]!;
  }

  get #count(): number {
    return this.#changes.length - this.#begin;
  }

  #drop(): void {
    const oldest = this.#changes[this.#begin]!;
    this.#changes[this.#begin++] = undefined;
    this.#bytes -= bytesOf(oldest);
    this.#since = oldest.revision;
    // The array is compacted only after many drops. Why: removing the first element of an array moves all
    // other elements.
    if (this.#begin <= WATCH_CHANGES_MAX) return;
    this.#changes = this.#changes.slice(this.#begin);
    this.#begin = 0;
  }

  #firstAfter(revision: number): number {
    let low = this.#begin;
    let high = this.#changes.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#changes[middle]!.revision > revision) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

function bytesOf({ storeKey, state }: KeptChange): number {
  let bytes = CHANGE_BYTES + storeKey.length + (state?.value?.length ?? 0);
  if (state?.siblings !== undefined) { for (const { value = "" } of state.siblings) bytes += value.length; }
  return bytes;
}
