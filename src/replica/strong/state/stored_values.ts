/** Reads values of a strong keyspace from the store and from snapshots. @module */
import { decodeRecord } from "../../../versions/record.ts";
import type { StoredValue } from "../../../messages/command.ts";
import type { SnapshotValue } from "../../../messages/group.ts";

/** Decodes a stored value. */
export function decodeStoredValue(record: Uint8Array): StoredValue {
  const [version] = decodeRecord(record);
  const { value, stamp, origin, expires } = version!;
  return { value: value!, stamp, origin, expires };
}

/** The value of one key in a snapshot. */
export function fromSnapshot([, value, stamp, origin, expires]: SnapshotValue): StoredValue {
  return { value, stamp, origin, expires };
}
