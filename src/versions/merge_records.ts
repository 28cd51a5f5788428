/** Merges stored records. Without siblings, most records are merged without decoding. @module */
import { equalBytes } from "../base/bytes.ts";
import { areSingles, compareSingles, decodeRecord, encodeRecord } from "./record.ts";
import { resolve } from "./resolve.ts";

/** Merges two records: the last write wins. Returns one of the arguments if neither record has siblings. */
export function mergeRecords(stored: Uint8Array, incoming: Uint8Array): Uint8Array {
  if (areSingles(stored, incoming)) return compareSingles(stored, incoming) >= 0 ? stored : incoming;
  return encodeRecord(resolve(decodeRecord(stored), decodeRecord(incoming), { siblings: false }));
}

/** Merges two records and keeps siblings. If the result equals an argument, returns that argument. */
export function mergeSiblings(stored: Uint8Array, incoming: Uint8Array): Uint8Array {
  // Compares the bytes first. Why: hints, repairs and repeated messages often contain the stored record.
  if (equalBytes(stored, incoming)) return stored;
  const merged = encodeRecord(resolve(decodeRecord(stored), decodeRecord(incoming), { siblings: true }));
  if (equalBytes(merged, stored)) return stored;
  return equalBytes(merged, incoming) ? incoming : merged;
}

/** A function that merges two records. */
export type MergeRecords = typeof mergeRecords;
