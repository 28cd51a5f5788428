/** Tombstone collection in one keyspace: the replicas that take part, and the removal itself. @module */
import { TraceHash } from "../../base/hash.ts";
import { mark } from "../../base/mark.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { collectsTombstones, secondPlacementOf } from "../../config/keyspace.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { StoreChange, StoreWrite } from "../../ports.ts";
import type { Stamp } from "../../versions/stamp.ts";
import type { Cursors, SweepBatch } from "../core/sweeper.ts";
import type { FloorSpace } from "../feed/floors.ts";
import type { KeyspaceLeaves, Leaves } from "../merkle/leaves.ts";
import { encodeCollect } from "./collect_record.ts";

/**
 * A batch of removals ends once it exceeds this size. The size is small, so that a batch still fits on a
 * nearly full disk.
 */
const BATCH_BYTES_MAX = 16 * 1024;

/** The approximate size of a removal in the write-ahead log, without its key. */
const WRITE_BYTES = 32;

/** The tombstones of one keyspace on one replica. */
export class CollectedSpace implements FloorSpace {
  readonly keyspace: Keyspace;
  readonly isHeld: boolean;
  /** The other replicas that store a part of the keyspace. */
  readonly holders: readonly ReplicaId[];
  readonly sharers: readonly ReplicaId[];
  /** The number of keys from which tombstones were removed since startup. */
  collectedCount = 0;
  readonly #leaves: KeyspaceLeaves;
  readonly #foreignCells: Uint32Array;
  /** The last stamp up to which `removals` found no tombstones, so that it need not search again. */
  #swept: Stamp = 0;

  constructor({ keyspace, leaves, members, selfId }: {
    readonly keyspace: Keyspace;
    readonly leaves: KeyspaceLeaves;
    readonly members: readonly ReplicaId[];
    readonly selfId: ReplicaId;
  }) {
    this.keyspace = keyspace;
    this.#leaves = leaves;
    this.#foreignCells = keyspace.foreignCellsOf(selfId);
    this.isHeld = keyspace.isHeldBy(selfId);
    this.holders = members.filter((id) => id !== selfId && keyspace.isHeldBy(id));
    this.sharers = this.holders.filter((id) => keyspace.isSharedBy(selfId, id));
  }

  get name(): string {
    return this.keyspace.name;
  }

  /** The number of keys with tombstones. */
  get tombstoneCount(): number {
    return this.#leaves.tombstoneCount;
  }

  /** The stamp at which the first tombstone becomes removable; undefined if there is none. */
  oldestTombstone(): Stamp | undefined {
    return this.#leaves.oldestTombstone();
  }

  /** Whether any tombstone is removable at `stamp`. */
  hasTombstone(stamp: Stamp): boolean {
    return (this.#leaves.oldestTombstone() ?? Infinity) <= stamp;
  }

  /**
   * Whether this replica has keys that now belong to other replicas. No anti-entropy pass compares these
   * keys.
   */
  hasForeignKeys(): boolean {
    return this.#leaves.hasKeysIn(this.#foreignCells);
  }

  /**
   * The writes that remove the next tombstones with stamps up to `floor`, with a total size of about `bytesMax` at
   * most. Notes in `cursors` where the next call continues. Requires: `floor` is stored on disk as the keyspace's kept
   * floor (`feed/kept_floors.ts`).
   */
  removals(floor: Stamp, bytesMax: number, cursors: Cursors): readonly StoreWrite[] {
    if (floor <= this.#swept) return [];
    const after = cursors.get(this.name);
    const countMax = Math.ceil(bytesMax / WRITE_BYTES);
    const found = this.#leaves.tombstonesUntil(floor, { countMax, bytesMax, after });
    if (found.length === 0) {
      if (after === undefined) this.#swept = floor;
      return [];
    }
    const keys = found.map(({ key }) => key);
    const value = encodeCollect(floor);
    const writes: StoreWrite[] = [];
    let bytes = 0;
    // With siblings, limit the bytes read too. Removing a tombstone reads the key's whole record, which may
    // hold a large sibling.
    for (const key of this.keyspace.config.siblings ? this.#leaves.firstBatchOf(keys) : keys) {
      const write = { key: this.keyspace.storeKey(key), value };
      writes.push(write);
      bytes += logBytesOf(write);
      if (bytes > bytesMax) break;
    }
    cursors.set(this.name, found[writes.length - 1]!.indexKey);
    return writes;
  }

  /**
   * Called when writes from `removals` are stored. Counts and returns the number of keys that they have
   * changed.
   */
  onRemoved(changes: readonly StoreChange[]): number {
    const count = changes.filter((change) => change.old !== change.new).length;
    if (count > 0) mark("collecting: tombstones removed");
    this.collectedCount += count;
    // Call this for its side effect: it makes later searches of the index start after the removed entries.
    this.oldestTombstone();
    return count;
  }
}

/** One batch of removals from as many keyspaces as fit; undefined if no tombstone is removable. */
export function removalBatchOf(spaces: readonly CollectedSpace[], { floorOf, cursors, onRemoved }: {
  readonly floorOf: (keyspace: string) => Stamp;
  readonly cursors: Cursors;
  readonly onRemoved: (count: number) => void;
}): SweepBatch | undefined {
  const writes: StoreWrite[] = [];
  const parts: { space: CollectedSpace; begin: number; end: number }[] = [];
  let bytes = 0;
  for (const space of spaces) {
    const removals = space.removals(floorOf(space.name), BATCH_BYTES_MAX - bytes, cursors);
    if (removals.length === 0) continue;
    parts.push({ space, begin: writes.length, end: writes.length + removals.length });
    writes.push(...removals);
    for (const write of removals) bytes += logBytesOf(write);
    // Also end the batch after a keyspace with siblings, whose removals may have used up the read limit of a
    // batch.
    if (bytes >= BATCH_BYTES_MAX || space.keyspace.config.siblings) break;
  }
  if (writes.length === 0) return undefined;
  const onApplied = (changes: readonly StoreChange[]): void => {
    for (const { space, begin, end } of parts) onRemoved(space.onRemoved(changes.slice(begin, end)));
  };
  return { writes, onApplied };
}

function logBytesOf({ key }: StoreWrite): number {
  return key.length + WRITE_BYTES;
}

/** The keyspaces that collect tombstones. */
export function collectedSpacesOf(
  keyspaces: Iterable<Keyspace>,
  { config, id: selfId, leaves }: {
    readonly config: ClusterConfig;
    readonly id: ReplicaId;
    readonly leaves: Leaves;
  },
): readonly CollectedSpace[] {
  const members = config.members.map(({ id }) => id);
  return [...keyspaces].filter((keyspace) => collectsTombstones(keyspace.config))
    .map((keyspace) => new CollectedSpace({ keyspace, leaves: leaves.of(keyspace.name), members, selfId }));
}

/** A hash that identifies the members, and each keyspace's placement and anti-entropy setting. */
export function layoutNameOf({ members, keyspaces }: ClusterConfig): string {
  const hash = new TraceHash();
  hash.add(members.map(({ id }) => id).join());
  for (const keyspace of keyspaces.values()) {
    const { name, keys, partitioner, replication, antiEntropy, on } = keyspace;
    // Do not rename `on` and `also`. Their names go into the hashed JSON, and the hash is stored on disk and compared
    // between replicas.
    const also = secondPlacementOf(keyspace);
    const moving = on === undefined && also === undefined ? "" : JSON.stringify({ on, also });
    hash.add(`\n${name} ${keys} ${partitioner} ${replication} ${antiEntropy}${moving}`);
  }
  return hash.hex();
}
