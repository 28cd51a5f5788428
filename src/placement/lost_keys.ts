/** Decides whether a replica can recover from its peers the store keys lost to table corruption. @module */
import { type ByteString, decodeText, encodeText } from "../base/bytes.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { KeyRange, StoreReader, StoreWrite } from "../ports.ts";
import { keyspacesOf } from "./keyspace.ts";
import { decodeLayout, encodeLayout, outdate } from "./layout.ts";
import {
  DATA_RANGE,
  dataRange,
  FILLED_KEY,
  FLOORS_KEY,
  isIndexKey,
  KEYS_KEY,
  LEAF_STATE_KEY,
  memberRecordKey,
} from "./store_keys.ts";

/**
 * The writes that make the replica fetch the lost keys from its peers. In eventual keyspaces, the replica fetches the
 * keys in the same way as after a placement change. In strong keyspaces, the replica rejoins the Raft group as a new
 * member.
 *
 * Returns undefined if the directory is from an old version, or if the peers may not have the lost data. That is so for
 * unreplicated keys, and for the replica's own records, such as its votes, its Raft logs, and its log of the writes
 * that it has coordinated.
 */
export function writesForLost(
  lost: readonly KeyRange[],
  store: StoreReader,
  { config, selfId }: { readonly config: ClusterConfig; readonly selfId: ReplicaId },
): readonly StoreWrite[] | undefined {
  const keyspaces = keyspacesOf(config);
  const peers = config.members.map(({ id }) => id).filter((id) => id !== selfId);
  const outdated = new Set<string>();
  const writes = new Map<ByteString, Uint8Array>();
  for (const range of lost) {
    // Skip a range that has only Merkle leaves or index entries, because the replica can rebuild those locally.
    if (isDerived(range.begin) && range.end[0] === range.begin[0]) continue;
    // Check every keyspace that overlaps the range, because a lost range may span several keyspaces.
    const names = namesIn(range, store, [...keyspaces.keys()]);
    if (names.length === 0) return undefined;
    for (const name of names) {
      const keyspace = keyspaces.get(name);
      if (keyspace === undefined || !peers.some((peer) => keyspace.isSharedBy(selfId, peer))) {
        return undefined;
      }
      if (keyspace.config.mode === "eventual") outdated.add(keyspace.name);
      else for (const { key, value } of damagedMember(keyspace.name, store)) writes.set(key, value);
    }
  }
  const stored = store.get(FILLED_KEY);
  // Mark the keyspaces as outdated in the stored layout. A directory without a layout needs no mark, because it is
  // incomplete and fetches all keys anyway.
  if (outdated.size > 0 && stored !== undefined) {
    const layout = decodeLayout(stored);
    // Give up on a directory of an old release, which stores a list of key ranges instead of a layout.
    if (!("keyspaces" in layout)) return undefined;
    writes.set(FILLED_KEY, encodeLayout(outdate(layout, outdated)));
    const floors = store.get(FLOORS_KEY);
    if (floors !== undefined) writes.set(FLOORS_KEY, withoutFloors(floors, outdated));
  }
  return [...writes].map(([key, value]) => ({ key, value }));
}

/**
 * Marks the local Raft member as damaged, so that it does not vote until the group has replaced it with a new member.
 * Fetching a snapshot is not enough: the snapshot would replace this member's log, and a quorum may need the
 * acknowledged entries in that log.
 */
function damagedMember(keyspace: string, store: StoreReader): StoreWrite[] {
  const key = memberRecordKey(keyspace);
  const stored = store.get(key);
  if (stored === undefined) return [];
  const member = JSON.parse(decodeText(stored));
  return [{ key, value: encodeText(JSON.stringify({ ...member, isDamaged: true, isOld: undefined })) }];
}

/**
 * Resets the floors of outdated keyspaces in the record at `FLOORS_KEY`. The replica rejects versions at or below its
 * floor as already known, and so could not fetch the lost versions again. `replica/feed/floor_record.ts` explains the
 * stored fields `floor` and `own`.
 */
function withoutFloors(record: Uint8Array, outdated: ReadonlySet<string>): Uint8Array {
  const { keyspaces, ...kept } = JSON.parse(decodeText(record));
  const floors = Object.entries(keyspaces).map(([name, floor]) =>
    [name, outdated.has(name) ? { ...floor as object, floor: 0, own: 0 } : floor] as const
  );
  return encodeText(JSON.stringify({ ...kept, keyspaces: Object.fromEntries(floors) }));
}

function isDerived(key: ByteString): boolean {
  return key[0] === LEAF_STATE_KEY || isIndexKey(key);
}

/**
 * The current or former keyspaces that may have keys in a range. Empty if the range extends beyond
 * `DATA_RANGE`.
 */
function namesIn(range: KeyRange, store: StoreReader, configured: readonly string[]): string[] {
  if (range.begin < DATA_RANGE.begin || range.end > DATA_RANGE.end) return [];
  const stored = store.get(KEYS_KEY);
  const known = stored === undefined ? [] : Object.keys(JSON.parse(decodeText(stored)));
  return [...new Set([...configured, ...known])].filter((name) => {
    const { begin, end } = dataRange(name);
    return range.begin < end && range.end > begin;
  });
}
