/**
 * The keys of the store: one prefix byte for each kind of entry. Disk format: only append new kinds.
 *
 * ```
 * "d" keyspace 00 key            the versions of a key (versions/record.ts)
 * "h" target 00 keyspace 00 key  a hint of an earlier quartet version (replica/feed/old_hint.ts)
 * "o" stamp as 8 bytes           the keys of a write batch that this replica coordinated (replica/feed/log_record.ts)
 * "c" name                       state of this replica; see STAMP_CEILING_KEY and the keys after it
 * "p"                            never stored; see PROBE_KEY
 * "m" replica id                 the known epochs of a member (JSON)
 * "r" keyspace 00 …              log and Raft state of a strong keyspace (replica/strong/state/)
 * "t" keyspace 00 number         256 leaves of a Merkle tree, number as one byte (replica/merkle/)
 * "t"                            the state of these leaves (JSON)
 * "i" keyspace 00 cell key       an index: the keys of a cell, with the cell as two bytes
 * "g" keyspace 00 stamp key      an index: the keys with tombstones, by the stamp of the earliest removal
 * "e" keyspace 00 time key       an index: the keys that expire, by the earliest time (8 bytes, in ms)
 * "e" 00 keyspace                a range in which that index may have stale entries (replica/expiry/stale_expiries.ts)
 * ```
 * @module
 */
import { bytesOf, type ByteString, byteString, prefixEnd, utf8ByteString } from "../base/bytes.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { KeyRange } from "../ports.ts";
import type { Stamp } from "../versions/stamp.ts";

/** The stamp ceiling of the hybrid clock (HAZARD H6). */
export const STAMP_CEILING_KEY = "cceiling" as ByteString;

/**
 * The members and the placement of keys for which this directory has all its data (`layout.ts`); absent until the
 * directory first has all data.
 */
export const FILLED_KEY = "cfilled" as ByteString;

/** The kind of each keyspace that this directory has or had (JSON; `key_kinds.ts`). */
export const KEYS_KEY = "ckeys" as ByteString;

/**
 * The floors of this replica in each keyspace, and the stamp up to which it refuses late write batches (JSON;
 * `replica/feed/floor_record.ts`).
 */
export const FLOORS_KEY = "cpromise" as ByteString;

/** For each origin: the ranges of stamps in which this replica has all its writes (JSON; `replica/feed/spans.ts`). */
export const SPANS_KEY = "cspans" as ByteString;

/**
 * For each member: the stamp up to which it has received the writes that this replica has coordinated, apart from known
 * gaps (JSON; `replica/feed/positions.ts`).
 */
export const CURSORS_KEY = "ccursors" as ByteString;

/**
 * The latest starts of the process on this directory, and the last known start of each peer. They serve to detect a
 * directory that was replaced by an older copy (JSON; `replica/directory/lineage.ts`).
 */
export const LINEAGE_KEY = "clineage" as ByteString;

/** Counts of the keys that this replica has copied during a move (JSON; `replica/repair/copy_counts.ts`). */
export const COPIED_KEY = "ccopied" as ByteString;

/** A write to this key stores nothing, and only tests whether a full disk has room again. */
export const PROBE_KEY = "p" as ByteString;

/** The store key of the metadata for the Merkle leaves. */
export const LEAF_STATE_KEY = "t" as ByteString;

/** The range of all Merkle leaves and of `LEAF_STATE_KEY`. */
export const LEAF_RANGE: KeyRange = rangeOf("t");

/** The store key of a block of 256 Merkle leaves that starts at leaf 256 · `index`. */
export function leafKey(keyspace: string, index: number): ByteString {
  return `t${keyspace}\0${String.fromCharCode(index)}` as ByteString;
}

/** The parts of a store key made by `leafKey`. */
export function partsOfLeafKey(storeKey: ByteString): { readonly keyspace: string; readonly index: number } {
  return { keyspace: storeKey.slice(1, -2), index: storeKey.charCodeAt(storeKey.length - 1) };
}

/** The store key of a key's entry in the cell index. */
export function cellKey(keyspace: string, cell: number, key: ByteString): ByteString {
  return `i${keyspace}\0${String.fromCharCode(cell >>> 8, cell & 255)}${key}` as ByteString;
}

/** The range of the index entries of one cell. */
export function cellRange(keyspace: string, cell: number): KeyRange {
  return rangeOf(cellKey(keyspace, cell, "" as ByteString));
}

/** The cell in a store key made by `cellKey`. */
export function cellOfCellKey(storeKey: ByteString): number {
  const at = storeKey.indexOf("\0") + 1;
  return storeKey.charCodeAt(at) << 8 | storeKey.charCodeAt(at + 1);
}

/** The key in a store key made by `cellKey`. */
export function keyOfCellKey(storeKey: ByteString): ByteString {
  return storeKey.slice(storeKey.indexOf("\0") + 3) as ByteString;
}

/**
 * The store key of a key's entry in the tombstone index. Its first tombstone becomes removable at `stamp`.
 */
export function tombstoneKey(keyspace: string, stamp: Stamp, key: ByteString): ByteString {
  return `g${keyspace}\0${stampText(stamp)}${key}` as ByteString;
}

/** The range of the index entries for stamps from `first` to `last`. */
export function tombstoneRange(keyspace: string, first: Stamp, last: Stamp): KeyRange {
  return {
    begin: tombstoneKey(keyspace, first, "" as ByteString),
    end: rangeOf(tombstoneKey(keyspace, last, "" as ByteString)).end,
  };
}

/** The stamp in a store key made by `tombstoneKey`. */
export function stampOfTombstoneKey(storeKey: ByteString): Stamp {
  return stampAt(storeKey, storeKey.indexOf("\0") + 1);
}

/** The key in a store key made by `tombstoneKey`. */
export function keyOfTombstoneKey(storeKey: ByteString): ByteString {
  return storeKey.slice(storeKey.indexOf("\0") + 9) as ByteString;
}

/**
 * The store key of a key's entry in the expiry index. `wallMs` is the earliest expiry time of its versions.
 */
export function expiryKey(keyspace: string, wallMs: number, key: ByteString): ByteString {
  return `e${keyspace}\0${stampText(wallMs)}${key}` as ByteString;
}

/** The range of the expiry index for one keyspace. */
export function expiryRange(keyspace: string): KeyRange {
  return rangeOf(`e${keyspace}\0`);
}

/** The range of the expiry index for all keyspaces. */
export const EXPIRY_RANGE: KeyRange = rangeOf("e");

/** The store key of the note that the expiry index of a keyspace may have stale entries. */
export function staleNoteKey(keyspace: string): ByteString {
  return `e\0${keyspace}` as ByteString;
}

/** The range of all store keys made by `staleNoteKey`. It is a part of `EXPIRY_RANGE`. */
export const STALE_NOTE_RANGE: KeyRange = rangeOf("e\0");

/** The parts of a store key made by `expiryKey`. */
export function partsOfExpiryKey(
  storeKey: ByteString,
): { readonly keyspace: string; readonly wallMs: number; readonly key: ByteString } {
  const end = storeKey.indexOf("\0");
  return {
    keyspace: storeKey.slice(1, end),
    wallMs: stampAt(storeKey, end + 1),
    key: storeKey.slice(end + 9) as ByteString,
  };
}

/** Whether a store key belongs to an index. */
export function isIndexKey(storeKey: ByteString): boolean {
  const kind = storeKey.charCodeAt(0);
  return kind === CELL || kind === TOMBSTONE || kind === EXPIRY;
}

/** The ranges of the index entries for cells and tombstones of a keyspace. */
export function indexRange(keyspace: string): readonly KeyRange[] {
  return [rangeOf(`i${keyspace}\0`), rangeOf(`g${keyspace}\0`)];
}

/** The store key of a Raft state entry. The first letter of `name` identifies the kind of entry. */
export function groupKey(keyspace: string, name: string): ByteString {
  return `r${keyspace}\0${name}` as ByteString;
}

/** The store key of the record of a keyspace's Raft member (`replica/strong/state/raft_store.ts`). */
export function memberRecordKey(keyspace: string): ByteString {
  return groupKey(keyspace, "m");
}

/** The store key that records the end of a keyspace's deleted Raft log (`replica/strong/state/deleted_log.ts`). */
export function deletedLogKey(keyspace: string): ByteString {
  return groupKey(keyspace, "x");
}

/** The range of all entries of one kind of Raft state. */
export function groupRange(keyspace: string, kind: string): KeyRange {
  return rangeOf(groupKey(keyspace, kind));
}

/** The store key of a key's versions. */
export function dataKey(keyspace: string, key: ByteString): ByteString {
  return `d${keyspace}\0${key}` as ByteString;
}

/** The range of all keys of all keyspaces. */
export const DATA_RANGE: KeyRange = rangeOf("d");

/** The range of all keys of a keyspace. */
export function dataRange(keyspace: string): KeyRange {
  return rangeOf(`d${keyspace}\0`);
}

/** The range of all keys of a keyspace that start with `prefix`. */
export function dataPrefixRange(keyspace: string, prefix: ByteString): KeyRange {
  return rangeOf(dataKey(keyspace, prefix));
}

/** The key in a store key made by `dataKey`. */
export function keyOfDataKey(storeKey: ByteString): ByteString {
  return storeKey.slice(storeKey.indexOf("\0") + 1) as ByteString;
}

/** The keyspace in a store key made by `dataKey`. */
export function keyspaceOfDataKey(storeKey: ByteString): string {
  return storeKey.slice(1, storeKey.indexOf("\0"));
}

/** The range of all hints. */
export const HINT_RANGE: KeyRange = rangeOf("h");

/** The parts of the store key of a hint, which is `h`, the target, NUL, the keyspace, NUL and the key. */
export function partsOfHintKey(
  storeKey: ByteString,
): { target: ReplicaId; keyspace: string; key: ByteString } {
  const first = storeKey.indexOf("\0");
  const second = storeKey.indexOf("\0", first + 1);
  return {
    target: storeKey.slice(1, first),
    keyspace: storeKey.slice(first + 1, second),
    key: storeKey.slice(second + 1) as ByteString,
  };
}

/**
 * The store key of a write batch's record in the feed log, which lists the writes that this replica has coordinated,
 * for hinted handoff. `stamp` is the first stamp of the write batch. Requires: this replica created the stamp, so that
 * the stamp is unique.
 */
export function feedLogKey(stamp: Stamp): ByteString {
  return `o${stampText(stamp)}` as ByteString;
}

/** The stamp in a store key made by `feedLogKey`. */
export function stampOfFeedLogKey(storeKey: ByteString): Stamp {
  return stampAt(storeKey, 1);
}

const CELL = 0x69; // "i"
const TOMBSTONE = 0x67; // "g"
const EXPIRY = 0x65; // "e"

/** A scratch buffer, reused because most writes encode a stamp. */
const STAMP_BYTES = new Uint8Array(8);
const STAMP_VIEW = new DataView(STAMP_BYTES.buffer);

/** Encodes a stamp as eight bytes that sort like the stamps. */
function stampText(stamp: Stamp): string {
  STAMP_VIEW.setFloat64(0, stamp);
  const [a, b, c, d, e, f, g, h] = STAMP_BYTES;
  return String.fromCharCode(a!, b!, c!, d!, e!, f!, g!, h!);
}

function stampAt(text: ByteString, begin: number): Stamp {
  for (let i = 0; i < 8; i++) STAMP_BYTES[i] = text.charCodeAt(begin + i);
  return STAMP_VIEW.getFloat64(0);
}

/** The range of all store keys made by `feedLogKey`. */
export const FEED_LOG_RANGE: KeyRange = rangeOf("o");

/** The store key of the epochs that a member is known to have had. */
export function memberKey(id: ReplicaId): ByteString {
  return `m${id}` as ByteString;
}

/** Encodes a stamp in the format that is stored at `STAMP_CEILING_KEY`. */
export function encodeStamp(stamp: Stamp): Uint8Array {
  return bytesOf(utf8ByteString(String(stamp)));
}

/** Decodes a stamp that `encodeStamp` encoded. */
export function decodeStamp(bytes: Uint8Array): Stamp {
  return Number(byteString(bytes));
}

function rangeOf(prefix: string): KeyRange {
  return { begin: prefix as ByteString, end: prefixEnd(prefix as ByteString) };
}
