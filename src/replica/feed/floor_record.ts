/**
 * The stored floors of a data directory (`kept_floors.ts`). Disk format: only append.
 *
 * ```
 * floors   JSON {"promise": lowest position, "keyspaces": {name: {"floor": stamp, "most": stamp,
 *          "holding": text, "proven": stamp?, "own": stamp?, "layout": hash?}}}
 * ```
 * `floor` is valid for the keys that `holding` describes. `proven` and `own` are valid for the members and
 * placement that `layout` identifies. Without `own`, the replica's floor is `proven`.
 * @module
 */
import { decodeText, encodeText } from "../../base/bytes.ts";
import type { Stamp } from "../../versions/stamp.ts";

/** The floors of one keyspace; see `floors.ts`. */
export interface KeyspaceFloors {
  /** The floor of this replica. */
  readonly own: Stamp;
  /** The common floor. */
  readonly proven: Stamp;
  /**
   * The kept floor: the common floor when this replica last had tombstones to remove. It rises no further.
   * Why: a higher floor would leave out more replicas that were not members at the time.
   */
  readonly floor: Stamp;
  /** The greatest kept floor that this directory has had or heard of. */
  readonly most: Stamp;
}

/** The stored floors of one keyspace. */
export type StoredFloors = Partial<KeyspaceFloors> & Pick<KeyspaceFloors, "floor" | "most"> & {
  readonly holding: string;
  readonly layout?: string;
};

/** The stored floors. */
export interface FloorRecord {
  /** The lowest position. */
  readonly promise: Stamp;
  readonly keyspaces: Readonly<Record<string, StoredFloors>>;
}

/** Encodes the floors. */
export function encodeFloors(record: FloorRecord): Uint8Array {
  return encodeText(JSON.stringify(record));
}

/** Decodes the floors. Requires: bytes from `encodeFloors`, which storage checksums guarantee. */
export function decodeFloors(bytes: Uint8Array): FloorRecord {
  return JSON.parse(decodeText(bytes)) as FloorRecord;
}
