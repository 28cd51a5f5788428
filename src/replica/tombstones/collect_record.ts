/**
 * The "collect" record, which is written to a key to remove old tombstones. Disk format: only append.
 *
 * ```
 * collect   u8 2 | f64 stamp
 * ```
 * Only the write-ahead log contains this record. Merging it into a key's record (which starts with 1) removes
 * the tombstones that are removable at the stamp, and the whole key if no version is left. Why: unlike a
 * delete, a merge keeps newer versions that arrive meanwhile.
 * @module
 */
import type { Stamp } from "../../versions/stamp.ts";
import { withoutTombstones } from "../../versions/tombstones.ts";

const COLLECT = 2;

/** Encodes a collect record, which removes the tombstones that are removable at `stamp`. */
export function encodeCollect(stamp: Stamp): Uint8Array {
  const bytes = new Uint8Array(9);
  bytes[0] = COLLECT;
  viewOf(bytes).setFloat64(1, stamp);
  return bytes;
}

/** Whether the bytes are a collect record. */
export function isCollect(bytes: Uint8Array): boolean {
  return bytes[0] === COLLECT;
}

/** Removes tombstones from a record. Requires: `collect` is from `encodeCollect`. */
export function mergeCollect(stored: Uint8Array | undefined, collect: Uint8Array): Uint8Array | undefined {
  return stored && withoutTombstones(stored, viewOf(collect).getFloat64(1));
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
