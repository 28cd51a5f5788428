/** Finds and removes the tombstones in stored records. @module */
import { decodeOutline, decodeRecord, encodeRecord, firstDot, hasValue, mayExpire } from "./record.ts";
import { type Stamp, stampOf } from "./stamp.ts";
import type { Version } from "./version.ts";

/**
 * The smallest `stamp` at which `withoutTombstones` removes this tombstone. For the tombstone of an expired value,
 * the result is at least the expiry time. Why: the version's own stamp may be much older, and would allow the
 * removal while replicas whose clocks are behind still show the value.
 */
function removableFrom({ stamp, expires }: Version): Stamp {
  return expires === undefined ? stamp : Math.max(stamp, stampOf(expires));
}

/**
 * The earliest stamp at which a tombstone in the record can be removed; undefined if the record has no
 * tombstones.
 */
export function oldestTombstone(record: Uint8Array): Stamp | undefined {
  // A fast path: most records have one version, and this function runs for every write.
  if (record[1] === 1 && hasValue(record)) return undefined;
  if (!mayExpire(record)) return firstDot(record).stamp;
  const tombstones = decodeOutline(record).filter(({ value }) => value === undefined);
  return tombstones.length === 0 ? undefined : Math.min(...tombstones.map(removableFrom));
}

/** Removes the tombstones that are removable at `stamp`. Undefined if no version is left. */
export function withoutTombstones(record: Uint8Array, stamp: Stamp): Uint8Array | undefined {
  const oldest = oldestTombstone(record);
  if (oldest === undefined || oldest > stamp) return record;
  const left = decodeRecord(record).filter((version) =>
    version.value !== undefined || removableFrom(version) > stamp
  );
  return left.length === 0 ? undefined : encodeRecord(left);
}
