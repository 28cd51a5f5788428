/**
 * Knows what all disks of a run hold in eventual keyspaces, and checks each removal against them: a tombstone goes
 * only when no value that it deleted is left or can return (HAZARD H14), and a moved key only when a new replica has
 * its acknowledged writes. `belief_watch.ts` compares what a process says and believes with these disks.
 * @module
 */
import { attempt } from "../../base/attempt.ts";
import type { ByteString } from "../../base/bytes.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { type Keyspace, keyspacesOf } from "../../placement/keyspace.ts";
import { keyOfDataKey, keyspaceOfDataKey, STAMP_CEILING_KEY } from "../../placement/store_keys.ts";
import type { StoreChange, StoreWrite } from "../../ports.ts";
import { isDrop } from "../../replica/configuration/surplus.ts";
import { isCollect } from "../../replica/tombstones/collect_record.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { compareVersions, descends, type Version } from "../../versions/version.ts";
import { DiskCopy, nameOf, versionsIn } from "./disk_copy.ts";

/** The part of `SimWorld` that the checks use. */
interface CheckedWorld {
  readonly stepCount: number;
  breakInvariant(id: ReplicaId, invariant: string, detail: string): void;
}

/** A process, as far as the checks need to know it. */
export interface Writer {
  readonly id: ReplicaId;
  readonly disk: DiskCopy;
  /** The configuration that the process runs now. */
  readonly config: ClusterConfig;
  readonly startStep: number;
  /** Until it is ready, a process deletes only keyspaces that were purged. */
  readonly isReady: () => boolean;
}

/** A client's write that its coordinator has begun to store. */
export interface KnownWrite {
  readonly storeKey: ByteString;
  readonly version: Version;
  /** The keyspace, and the number of the configuration, as the coordinator had them. */
  readonly keyspace: Keyspace;
  readonly number: number;
  readonly coordinatorDisk: DiskCopy;
  /** The replicas that have ever synced the write. */
  readonly storedBy: ReplicaId[];
  isAcknowledged: boolean;
}

/** A removed tombstone, and the members that were held to have received it. */
interface Removal {
  readonly tombstone: Version;
  readonly members: readonly ReplicaId[];
}

export class DiskWatch {
  /** The writes by the names of their versions. */
  readonly writes = new Map<string, KnownWrite>();
  /** The writes that any disk has synced, in that order. */
  readonly synced: KnownWrite[] = [];
  /** The writes whose coordinators have gone back, and so may report them as delivered. */
  readonly forgotten = new Set<KnownWrite>();
  /** By the number of each configuration with the step `joint`: the step at which a process first ran it. */
  readonly jointSteps = new Map<number, number>();
  readonly #world: CheckedWorld;
  readonly #disks = new Map<ReplicaId, DiskCopy>();
  readonly #lostDisks: DiskCopy[] = [];
  /** The replicas that were added again with the directory that they had before their removal. */
  readonly #returned = new Set<ReplicaId>();
  /** The disks on which a wiped replica has founded another cluster. */
  readonly #foreign = new Set<DiskCopy>();
  #hasOldCopies = false;
  readonly #removals = new Map<ByteString, Removal[]>();
  /** By store key: the greatest stamp that went with a tombstone or a purge, and so need be on no disk. */
  readonly #goneUntil = new Map<ByteString, Stamp>();
  /** By store key: the synced siblings that no disk has replaced. */
  readonly #standing = new Map<ByteString, Set<KnownWrite>>();
  readonly #collectedKeyspaces = new Set<string>();

  constructor(world: CheckedWorld) {
    this.#world = world;
  }

  diskOf(id: ReplicaId): DiskCopy {
    if (!this.#disks.has(id)) this.#disks.set(id, new DiskCopy({ hasGoneBack: false, sinceStep: 0 }));
    return this.#disks.get(id)!;
  }

  /** Called when a directory is wiped, is replaced by an earlier one, or loses a table. */
  onLoss(id: ReplicaId, cause: "wipe" | "old copy" | "damage"): void {
    const lost = this.diskOf(id);
    lost.lostAtStep = this.#world.stepCount;
    this.#lostDisks.push(lost);
    const disk = new DiskCopy({ hasGoneBack: cause !== "wipe", sinceStep: lost.lostAtStep });
    this.#disks.set(id, disk);
    if (cause === "old copy") this.#hasOldCopies = true;
    if (cause === "wipe") {
      this.#returned.delete(id);
      this.#noteOwed(disk, lost);
      return;
    }
    disk.excusedCount = this.synced.length;
    for (const write of this.writes.values()) {
      if (write.version.origin.startsWith(`${id}.`)) this.forgotten.add(write);
    }
  }

  #noteOwed(disk: DiskCopy, lost: DiskCopy): void {
    for (const owed of lost.owed) disk.owed.push(owed);
    if (!lost.hasCounted) return;
    for (const { storeKey, version } of this.synced) {
      if (this.isGone(storeKey, version.stamp) || !lost.has(storeKey, version.stamp)) continue;
      const sources = [...this.#disks.values()].filter((other) => other.has(storeKey, version.stamp));
      disk.owed.push({ storeKey, version, sources });
    }
  }

  /** Whether the peers of a replica can fetch a version from it. They take none from one that has missed deletes. */
  isSource(id: ReplicaId, storeKey: ByteString, stamp: Stamp): boolean {
    return this.#owesDeletes(id) && this.diskOf(id).has(storeKey, stamp);
  }

  onReturned(id: ReplicaId): void {
    this.#returned.add(id);
  }

  /**
   * Called when a wiped replica founds another cluster. That cluster lacks the writes of the first one, and its deletes
   * do not reach the first one.
   */
  onFoundedAgain(id: ReplicaId): void {
    const disk = this.diskOf(id);
    disk.owed.length = 0;
    this.#foreign.add(disk);
  }

  /** Whether any directory has been replaced with an old copy. */
  get hasOldCopies(): boolean {
    return this.#hasOldCopies;
  }

  /** Called at each start. `entries` is undefined if the store could not be scanned. */
  onOpened(id: ReplicaId, { config, entries, isRestored }: {
    readonly config: ClusterConfig;
    readonly entries: readonly StoreWrite[] | undefined;
    readonly isRestored: boolean;
  }): DiskCopy {
    // A new disk that has data at its first start was filled from a backup.
    const { wasOpened, hasGoneBack } = this.diskOf(id);
    const hasData = !wasOpened && entries?.some(({ key }) => key[0] === "d" || key === STAMP_CEILING_KEY);
    if (isRestored || (hasData && !hasGoneBack)) this.onLoss(id, "old copy");
    const disk = this.diskOf(id);
    disk.wasOpened = true;
    disk.syncedUntil = 0;
    disk.isExact = entries !== undefined;
    if (entries === undefined) return disk;
    const before = new Map(disk.records);
    disk.records.clear();
    for (const { key, value } of entries) disk.set(key, value);
    // A removal or a replacement may have been synced just before a crash, and never reported.
    this.#standing.clear();
    for (const [key, record] of before) {
      if (eventualKeyspaceOf(config, key) === undefined) continue;
      for (const { stamp } of versionsIn(record)) if (!disk.has(key, stamp)) this.#noteGone(key, stamp);
    }
    return disk;
  }

  /** Whether a version need be on no disk, because its key was deleted or purged. */
  isGone(storeKey: ByteString, stamp: Stamp): boolean {
    return stamp <= (this.#goneUntil.get(storeKey) ?? 0);
  }

  /** Checks and notes a synced write. */
  onStored(writer: Writer, { key, value }: StoreWrite, change: StoreChange): void {
    writer.disk.set(key, change.new);
    if (key[0] !== "d") return;
    const keyspace = writer.isReady() ? eventualKeyspaceOf(writer.config, key) : undefined;
    if (keyspace === undefined) {
      const isPurge = value.length === 1 && isDrop(value);
      if (isPurge) { for (const { stamp } of versionsIn(change.old)) this.#noteGone(key, stamp); }
      else if (!writer.config.keyspaces.has(keyspaceOfDataKey(key))) this.#noteSyncedAfterDrop(writer, value);
    } else if (isDrop(value)) this.#onMovedAway(writer, keyspace, key, change);
    else if (isCollect(value)) this.#onCollected(writer, keyspace, key, change);
    else {
      for (const version of versionsIn(value)) this.#noteSynced(writer, version);
      if (this.#removals.has(key)) this.#expectNoReturn(writer, keyspace, key, change);
      if (keyspace.config.siblings) this.#expectEarlierSiblings(writer, key, value, change);
    }
  }

  /** A context that covers a write also covers the earlier writes of its origin, so these come with it (HAZARD H10). */
  #expectEarlierSiblings(writer: Writer, key: ByteString, incoming: Uint8Array, change: StoreChange): void {
    const { id, config, disk } = writer;
    const standing = this.#standing.get(key) ?? new Set();
    for (const version of [...without(change.old, change.new), ...without(incoming, change.new)]) {
      standing.delete(this.writes.get(nameOf(version))!);
    }
    if (!disk.isExact) return;
    const held = versionsIn(change.new);
    for (const { version, number, coordinatorDisk } of standing) {
      if (this.isGone(key, version.stamp)) continue;
      // A coordinator may have lost its earlier write, or given it up in a move.
      if (coordinatorDisk.lostAtStep < Infinity || number !== (config.agreement?.number ?? 0)) continue;
      const ofOrigin = held.filter(({ origin }) => origin === version.origin);
      const later = ofOrigin.find(({ stamp }) => stamp > version.stamp);
      if (later === undefined || held.some((each) => descends(each, version))) continue;
      if (this.writes.get(nameOf(later))?.number !== number) continue;
      const detail = `it has ${describe(key, later)}, but not ${nameOf(version)}`;
      this.#world.breakInvariant(id, "a sibling comes with the earlier ones of its origin", detail);
    }
  }

  #noteSynced({ id, disk }: Writer, version: Version): void {
    disk.syncedUntil = Math.max(disk.syncedUntil, version.stamp);
    const write = this.writes.get(nameOf(version));
    if (write === undefined || write.storedBy.includes(id)) return;
    write.storedBy.push(id);
    if (write.storedBy.length > 1) return;
    this.synced.push(write);
    if (!write.keyspace.config.siblings) return;
    this.#standing.set(
      write.storeKey,
      (this.#standing.get(write.storeKey) ?? new Set<KnownWrite>()).add(write),
    );
  }

  /**
   * A sync that began before its keyspace was dropped is still acknowledged. The configuration no longer says whether
   * the keyspace was eventual, so the record may have another format.
   */
  #noteSyncedAfterDrop(writer: Writer, value: Uint8Array): void {
    if (value.length === 0 || isCollect(value) || isDrop(value)) return;
    for (const version of attempt(() => versionsIn(value)) ?? []) this.#noteSynced(writer, version);
  }

  #noteGone(key: ByteString, stamp: Stamp): void {
    if (!this.isGone(key, stamp)) this.#goneUntil.set(key, stamp);
  }

  #onCollected({ id, config, disk }: Writer, keyspace: Keyspace, key: ByteString, change: StoreChange): void {
    const members = config.members.map((member) => member.id);
    const holders = keyspace.replicasOf(keyOfDataKey(key)).filter((other) => this.#owesDeletes(other));
    for (const tombstone of without(change.old, change.new)) {
      this.#noteGone(key, tombstone.stamp);
      this.#collectedKeyspaces.add(keyspace.name);
      if (disk.isExact && tombstone.stamp > (disk.floors.keyspaces[keyspace.name]?.highestKeptFloor ?? 0)) {
        this.#world.breakInvariant(
          id,
          "the floor is stored before a tombstone goes",
          describe(key, tombstone),
        );
      }
      const removals = this.#removals.get(key) ?? [];
      const isKnown = removals.some((removal) => compareVersions(removal.tombstone, tombstone) === 0);
      if (!isKnown && !this.#foreign.has(disk)) {
        this.#removals.set(key, [...removals, { tombstone, members }]);
      }
      for (const other of holders) {
        const left = this.diskOf(other).versionsOf(key).find((each) => deletes(tombstone, each));
        if (left === undefined) continue;
        const detail = `${other} still has ${describe(key, left)}, which ${nameOf(tombstone)} deleted`;
        this.#world.breakInvariant(id, "a removed tombstone leaves no older value", detail);
      }
    }
  }

  /** Covers the values that were in flight when their tombstone was removed. */
  #expectNoReturn({ id }: Writer, keyspace: Keyspace, key: ByteString, change: StoreChange): void {
    if (!this.#owesDeletes(id) || !keyspace.replicasOf(keyOfDataKey(key)).includes(id)) return;
    for (const version of without(change.new, change.old)) {
      const removal = this.#removals.get(key)!.find(({ tombstone, members }) =>
        members.includes(id) && deletes(tombstone, version)
      );
      if (removal === undefined) continue;
      const detail = `${describe(key, version)} is stored, which ${nameOf(removal.tombstone)} deleted`;
      this.#world.breakInvariant(id, "no value returns after its tombstone was removed", detail);
    }
  }

  /** Whether a replica must have every delete whose tombstone the others remove. */
  #owesDeletes(id: ReplicaId): boolean {
    const { isExact, hasGoneBack } = this.diskOf(id);
    return isExact && !hasGoneBack && !this.#hasOldCopies && !this.#returned.has(id);
  }

  #onMovedAway({ id, startStep }: Writer, keyspace: Keyspace, key: ByteString, change: StoreChange): void {
    // The holders refuse the old versions of a replica that has missed the removal of tombstones.
    if (this.#collectedKeyspaces.has(keyspace.name) && !this.#owesDeletes(id)) return;
    // Count the disks that were lost while this process ran, because it may have seen them take the key.
    const disks = [
      ...keyspace.holdersOf(keyOfDataKey(key)).map((holder) => this.diskOf(holder)),
      ...this.#lostDisks.filter((disk) => disk.lostAtStep >= startStep),
    ];
    for (const version of versionsIn(change.old)) {
      if (!this.writes.get(nameOf(version))?.isAcknowledged || this.isGone(key, version.stamp)) continue;
      if (disks.some((disk) => !disk.isExact || disk.has(key, version.stamp))) continue;
      const detail = `none has ${describe(key, version)}`;
      this.#world.breakInvariant(
        id,
        "the acknowledged writes of a moved key are on its new replicas",
        detail,
      );
    }
  }
}

/** The keyspace of a client's store key; undefined if it is strong, or not in the configuration. */
export function eventualKeyspaceOf(config: ClusterConfig, storeKey: ByteString): Keyspace | undefined {
  const keyspace = keyspacesOf(config).get(keyspaceOfDataKey(storeKey));
  return keyspace?.config.mode === "eventual" ? keyspace : undefined;
}

/** Whether a write to the store has versions of a key in an eventual keyspace. */
export function isEventualRecord(config: ClusterConfig, { key, value }: StoreWrite): boolean {
  if (key[0] !== "d" || value.length === 0 || isCollect(value) || isDrop(value)) return false;
  return eventualKeyspaceOf(config, key) !== undefined;
}

export function describe(storeKey: ByteString, version: Version): string {
  const key = JSON.stringify(keyOfDataKey(storeKey));
  return `version ${nameOf(version)} of key ${key} in ${keyspaceOfDataKey(storeKey)}`;
}

/** The versions of a record that another record lacks. */
function without(record: Uint8Array | undefined, other: Uint8Array | undefined): Version[] {
  const others = versionsIn(other);
  return versionsIn(record).filter((version) => others.every((each) => compareVersions(each, version) !== 0));
}

/** Whether `version` is a value that the tombstone has deleted. Keyspaces with siblings keep their tombstones. */
function deletes(tombstone: Version, version: Version): boolean {
  return version.value !== undefined && compareVersions(version, tombstone) < 0;
}
