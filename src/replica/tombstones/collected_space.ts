/** Tombstone collection in one keyspace: the replicas that take part, and the removal itself. @module */
import type { ByteString } from "../../base/bytes.ts";
import { TraceHash } from "../../base/hash.ts";
import { mark } from "../../base/mark.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { collectsTombstones } from "../../config/keyspace.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Stamp } from "../../versions/stamp.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import type { FloorSpace } from "../feed/floors.ts";
import type { KeyspaceLeaves, Leaves } from "../merkle/leaves.ts";
import { encodeCollect } from "./collect_record.ts";

/** The size above which a batch of removals ends. */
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
  /** The last floor up to which a sweep found no tombstones. */
  #swept: Stamp = 0;
  #isSweeping = false;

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

  /** Removes a batch of tombstones up to `floor`. Requires: the floor is on disk. */
  sweep(queue: EffectQueue, floor: Stamp, onRemoved: (count: number) => void): void {
    if (this.#isSweeping || floor <= this.#swept || queue.isDiskFull) return;
    const keys: ByteString[] = [];
    let bytes = 0;
    for (const { key } of this.#leaves.tombstonesUntil(floor, BATCH_BYTES_MAX / WRITE_BYTES)) {
      keys.push(key);
      bytes += key.length + WRITE_BYTES;
      if (bytes > BATCH_BYTES_MAX) break;
    }
    if (keys.length === 0) {
      this.#swept = floor;
      return;
    }
    this.#isSweeping = true;
    const value = encodeCollect(floor);
    // A tombstone may have a large sibling.
    const batch = this.keyspace.config.siblings ? this.#leaves.firstBatchOf(keys) : keys;
    queue.apply(batch.map((key) => ({ key: this.keyspace.storeKey(key), value })), (result) => {
      this.#isSweeping = false;
      if (result.kind !== "applied") return;
      const count = result.changes.filter((change) => change.old !== change.new).length;
      if (count > 0) mark("collecting: tombstones removed");
      this.collectedCount += count;
      onRemoved(count);
    });
  }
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
  for (const { name, keys, partitioner, replication, antiEntropy, on, also } of keyspaces.values()) {
    const moving = on === undefined && also === undefined ? "" : JSON.stringify({ on, also });
    hash.add(`\n${name} ${keys} ${partitioner} ${replication} ${antiEntropy}${moving}`);
  }
  return hash.hex();
}
