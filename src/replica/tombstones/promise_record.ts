/**
 * The stored promise (`promises.ts`), and for each keyspace the floor up to which tombstones may be removed.
 * Disk format: only append.
 *
 * ```
 * promise   JSON {"promise": stamp, "keyspaces": {name: {"floor": stamp, "most": stamp, "holding": text,
 *           "proven": stamp?, "layout": hash?}}}
 * ```
 * `floor` is valid for the keys that `holding` describes, and `proven` for the members and placement that
 * `layout` identifies. `floor` is ignored once `holding` changes, and `proven` once `layout` changes. `most`
 * is the greatest floor so far.
 * @module
 */
import { decodeText, encodeText } from "../../base/bytes.ts";
import type { Stamp } from "../../versions/stamp.ts";

/** The stored floor of one keyspace. */
export interface KeptFloor {
  readonly floor: Stamp;
  readonly most: Stamp;
  readonly holding: string;
  /** All replicas in this layout have all writes up to this stamp. */
  readonly proven?: Stamp;
  readonly layout?: string;
}

/** The stored promise. */
export interface KeptPromise {
  readonly promise: Stamp;
  readonly keyspaces: Readonly<Record<string, KeptFloor>>;
}

/** Encodes a promise. */
export function encodePromise(kept: KeptPromise): Uint8Array {
  return encodeText(JSON.stringify(kept));
}

/** Decodes a promise. Requires: bytes from `encodePromise`, which storage checksums guarantee. */
export function decodePromise(bytes: Uint8Array): KeptPromise {
  return JSON.parse(decodeText(bytes)) as KeptPromise;
}
