/**
 * The hints that earlier quartet versions stored, one for each key and replica that missed a write. `FeedLog`
 * reads them as records of its log, and removes them. Disk format: only append.
 *
 * ```
 * hint       u8 3 | f64 wall time of the last update, in ms | f64 stamp | record?
 * delivered  u8 4 | f64 stamp
 * ```
 * Still older data directories may contain two other forms: `u8 1 | f64 wall time in ms |
 * record` is a hint, and `u8 2 | f64 0 | record` acknowledges the versions in the record.
 *
 * A hint contains a record (versions/record.ts) if its coordinator had no copy of the key. A `delivered`
 * record removes a hint up to its stamp. `mergeHints` is still needed to replay an old write-ahead log.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { equalBytes } from "../../base/bytes.ts";
import { decodeRecord } from "../../versions/record.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { type MergeRecords, mergeRecords } from "../../versions/merge_records.ts";

const OLD_HINT = 1;
const OLD_DELIVERED = 2;
const HINT = 3;
const DELIVERED = 4;
const HINT_BYTES = 17;
const OLD_HEADER_BYTES = 9;

/** A stored hint. */
export interface Hint {
  /** The wall time at which a missed write was last noted. */
  readonly sinceMs: number;
  /** The stamp of the last missed write, or of the first write in the same write batch. */
  readonly stamp: Stamp;
  /** Versions that the local copy may lack. */
  readonly record?: Uint8Array;
}

export function encodeHint({ sinceMs, stamp, record = NOTHING }: Hint): Uint8Array {
  const bytes = new Uint8Array(HINT_BYTES + record.length);
  const view = viewOf(bytes);
  bytes[0] = HINT;
  view.setFloat64(1, sinceMs);
  view.setFloat64(9, stamp);
  bytes.set(record, HINT_BYTES);
  return bytes;
}

/** Encodes a `delivered` record, which removes a hint unless the hint is newer than `stamp`. */
export function encodeDelivered(stamp: Stamp): Uint8Array {
  const bytes = new Uint8Array(9);
  bytes[0] = DELIVERED;
  viewOf(bytes).setFloat64(1, stamp);
  return bytes;
}

export function decodeHint(bytes: Uint8Array): Hint {
  const sinceMs = viewOf(bytes).getFloat64(1);
  if (bytes[0] === OLD_HINT) {
    const record = bytes.subarray(OLD_HEADER_BYTES);
    return { sinceMs, stamp: Math.max(...decodeRecord(record).map(({ stamp }) => stamp)), record };
  }
  assert(bytes[0] === HINT, () => `unknown hint kind ${bytes[0]}`);
  const stamp = viewOf(bytes).getFloat64(9);
  return bytes.length === HINT_BYTES
    ? { sinceMs, stamp }
    : { sinceMs, stamp, record: bytes.subarray(HINT_BYTES) };
}

/** The merge function for hint keys; `merge` combines the records in the hints. */
export function mergeHints(
  stored: Uint8Array | undefined,
  incoming: Uint8Array,
  merge: MergeRecords = mergeRecords,
): Uint8Array | undefined {
  const before = stored && decodeHint(stored);
  if (incoming[0] === OLD_DELIVERED) {
    const record = incoming.subarray(OLD_HEADER_BYTES);
    const hasMore = before?.record !== undefined && !equalBytes(merge(before.record, record), record);
    return hasMore ? stored : undefined;
  }
  if (incoming[0] === DELIVERED) {
    return before === undefined || before.stamp <= viewOf(incoming).getFloat64(1) ? undefined : stored;
  }
  if (before === undefined) return incoming;
  const { sinceMs, stamp, record } = decodeHint(incoming);
  return encodeHint({
    sinceMs: Math.max(before.sinceMs, sinceMs),
    stamp: Math.max(before.stamp, stamp),
    record: before.record && record ? merge(before.record, record) : before.record ?? record,
  });
}

const NOTHING = new Uint8Array(0);

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
