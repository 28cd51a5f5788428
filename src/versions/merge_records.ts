/** Merges stored records. Without siblings, most records are merged without decoding. @module */
import { equalBytes } from "../base/bytes.ts";
import { areSingles, compareSingles, decodeRecord, encodeRecord } from "./record.ts";
import { resolve } from "./resolve.ts";

/** Merges two records: the last write wins. Returns one of the arguments if neither record has siblings. */
export function mergeRecords(held: Uint8Array, incoming: Uint8Array): Uint8Array {
  if (areSingles(held, incoming)) return compareSingles(held, incoming) >= 0 ? held : incoming;
  return encodeRecord(resolve(decodeRecord(held), decodeRecord(incoming), { siblings: false }));
}

/** Merges two records and keeps siblings. If the result equals an argument, returns that argument. */
export function mergeSiblings(held: Uint8Array, incoming: Uint8Array): Uint8Array {
  // Compares the bytes first. Why: hints, repairs and repeated messages often contain the stored record.
  if (equalBytes(held, incoming)) return held;
  const merged = encodeRecord(resolve(decodeRecord(held), decodeRecord(incoming), { siblings: true }));
  return equalBytes(merged, held) ? held : equalBytes(merged, incoming) ? incoming : merged;
}

/** A function that merges two records. */
export type MergeRecords = typeof mergeRecords;
