/** The changes that a watch history keeps. @module */
import type { ByteString } from "../../base/bytes.ts";
import type { Change } from "../../protocol/reply.ts";

/** The state of a key after a change. */
export type ChangedState = Omit<Change, "key">;

/** A change of one key, or the delete of a range. */
export interface KeptChange {
  readonly revision: number;
  /** For a change of an entry that is not atomic, such as a batch: its place in that entry, from 1. */
  readonly position?: number | undefined;
  /** The key, in the form of `dataKey`. */
  readonly storeKey: ByteString;
  /** The state after the change; undefined if the state must be read from the store. */
  readonly state: ChangedState | undefined;
  /** Set if all keys from `storeKey` up to `end` were deleted. Without `keys`, `RemovedRanges` lists them. */
  readonly range?: { readonly end: ByteString; readonly keys?: readonly ByteString[] };
}

/** The approximate memory that a listed key of a deleted range takes besides its bytes. */
const LISTED_KEY_BYTES = 32;

export function bytesOfKeys(keys: readonly ByteString[]): number {
  return keys.reduce((sum, key) => sum + LISTED_KEY_BYTES + key.length, 0);
}
