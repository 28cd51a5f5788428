/**
 * The stored floors of a data directory: the stamps that decide which tombstones it may remove (`kept_floors.ts`). Disk
 * format: only append.
 *
 * ```
 * floors   JSON {"promise": lowest position, "keyspaces": {name: {"floor": stamp, "most": stamp,
 *          "holding": text, "proven": stamp?, "own": stamp?, "layout": hash?}}}
 * ```
 * `STORED_NAMES` gives the meaning of these names. The kept floor is valid for the keys that `holding` describes. The
 * common and the local floor are valid for the members and placement that `layout` identifies. If the local floor is
 * absent, it equals the common floor.
 * @module
 */
import { decodeText, encodeText } from "../../base/bytes.ts";
import type { Stamp } from "../../versions/stamp.ts";

/** The stamps that decide which tombstones of one keyspace may be removed; see `floors.ts`. */
export interface KeyspaceFloors {
  /** The stamp up to which this replica has every write to its keys, or a newer version. */
  readonly localFloor: Stamp;
  /** The lowest `localFloor` of all members. Tombstones up to this stamp have reached every replica. */
  readonly commonFloor: Stamp;
  /**
   * The stamp up to which this replica removes tombstones: the value of `commonFloor` when it last had tombstones to
   * remove. It is not raised without need, because a replica that returns after it was no member is barred from reads
   * and anti-entropy if it has not received the writes up to this stamp (`tombstones/collecting.ts`).
   */
  readonly keptFloor: Stamp;
  /** The greatest `keptFloor` that this directory has had, or heard of from a peer. */
  readonly highestKeptFloor: Stamp;
}

/** The stored floors of one keyspace. */
export type StoredFloors =
  & Partial<KeyspaceFloors>
  & Pick<KeyspaceFloors, "keptFloor" | "highestKeptFloor">
  & {
    readonly holding: string;
    readonly layout?: string;
  };

/**
 * The whole record on disk: the stamp up to which the replica refuses client writes (`lowestPosition`), and the floors
 * of each keyspace.
 */
export interface FloorRecord {
  readonly lowestPosition: Stamp;
  readonly keyspaces: Readonly<Record<string, StoredFloors>>;
}

/** The name on disk of each floor. */
const STORED_NAMES: Record<keyof KeyspaceFloors, string> = {
  localFloor: "own",
  commonFloor: "proven",
  keptFloor: "floor",
  highestKeptFloor: "most",
};

const TO_DISK = new Map(Object.entries(STORED_NAMES));
const FROM_DISK = new Map(Array.from(TO_DISK, ([name, stored]) => [stored, name]));

export function encodeFloors({ lowestPosition, keyspaces }: FloorRecord): Uint8Array {
  return encodeText(JSON.stringify({ promise: lowestPosition, keyspaces: withNames(keyspaces, TO_DISK) }));
}

/** Decodes the floors. Requires: bytes from `encodeFloors`, which storage checksums guarantee. */
export function decodeFloors(bytes: Uint8Array): FloorRecord {
  const { promise, keyspaces } = JSON.parse(decodeText(bytes));
  return { lowestPosition: promise, keyspaces: withNames(keyspaces, FROM_DISK) as FloorRecord["keyspaces"] };
}

/** Renames the fields of each keyspace, and keeps their order. */
function withNames(keyspaces: object, names: ReadonlyMap<string, string>): Record<string, object> {
  const renamed = (floors: object): object =>
    Object.fromEntries(Object.entries(floors).map(([name, value]) => [names.get(name) ?? name, value]));
  return Object.fromEntries(
    Object.entries(keyspaces).map(([keyspace, floors]) => [keyspace, renamed(floors)]),
  );
}
