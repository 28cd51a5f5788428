/** The data directory of a simulated replica: its disk, its damage, and its old copies. @module */
import { decodeText } from "../../base/bytes.ts";
import type { Random } from "../../base/random.ts";
import type { RaftObserver } from "../../consensus/raft_options.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { LINEAGE_KEY } from "../../placement/store_keys.ts";
import type { KeyRange, StoreChange, StoreReader, StoreWrite } from "../../ports.ts";
import type { LineageRecord } from "../../replica/directory/lineage.ts";
import type { Command } from "../../messages/command.ts";
import type { DiskProfile } from "../scenario/scenario.ts";
import type { ReadMeter } from "./read_meter.ts";
import { SimBackup } from "./sim_backup.ts";
import { SimDamage } from "./sim_damage.ts";
import { SimDisk } from "./sim_disk.ts";
import type { Shown } from "./sim_store.ts";
import type { SimWorld } from "./sim_world.ts";
import type { ExpectedEntries } from "./store_model.ts";
import { WanderingDelay } from "./wandering_delay.ts";

/** The options of a directory. */
export interface SimDirectoryOptions {
  readonly id: ReplicaId;
  readonly world: SimWorld;
  readonly profile: DiskProfile;
  readonly reads: ReadMeter;
  /** Called when a sync of unsynced data starts. */
  readonly onSync: () => void;
  /** Called for each disk write that fills a new log segment with zeros. */
  readonly onPiece: () => void;
}

/** The data directory of one replica, which outlives its processes. */
export class SimDirectory {
  /** The entries that the next start must find; undefined if they are unknown, as after a loss of data. */
  expected: ExpectedEntries | undefined;
  readonly #id: ReplicaId;
  readonly #options: SimDirectoryOptions;
  readonly #world: SimWorld;
  #disk: SimDisk;
  #diskCount = 0;
  #damage = new SimDamage();
  #shown: Shown = new Map();
  #backup: SimBackup | undefined;
  #restoring: SimBackup | undefined;
  #isOldCopy = false;
  /** Whether the replica was removed from the cluster and added again, and has kept its directory meanwhile. */
  #wasOutside = false;
  #alsoOld: readonly ReplicaId[] = [];

  constructor(options: SimDirectoryOptions) {
    this.#id = options.id;
    this.#options = options;
    this.#world = options.world;
    this.#disk = this.newDisk();
  }

  get disk(): SimDisk {
    return this.#disk;
  }

  /** The number of the current disk, counted from 1, or 0 if the directory was restored from an old copy. */
  get number(): number {
    return this.#isOldCopy ? 0 : this.#diskCount;
  }

  get profile(): DiskProfile {
    return this.#options.profile;
  }

  get damage(): SimDamage {
    return this.#damage;
  }

  /** Whether a file is damaged, and the replica has not found the damage yet. */
  get hasHiddenDamage(): boolean {
    return !this.#damage.isEmpty && this.#damage.isHiddenIn(this.#disk.names());
  }

  /** The versions that the store has returned from this directory, with which `SimStore` detects regressions. */
  get shown(): Shown {
    return this.#shown;
  }

  /** The backup that was taken last. */
  get backup(): SimBackup | undefined {
    return this.#backup;
  }

  /** The backup that the next start writes to the empty disk. */
  get restoring(): SimBackup | undefined {
    return this.#restoring;
  }

  get isOldCopy(): boolean {
    return this.#isOldCopy;
  }

  /**
   * The peers that cannot tell this replica that its directory is outdated, because they were restored from old
   * copies at the same time.
   */
  get alsoOld(): readonly ReplicaId[] {
    return this.#alsoOld;
  }

  /** Whether the directory is an old copy, or dates from before the replica was removed from the cluster. */
  get mayBeLeftOut(): boolean {
    return this.#isOldCopy || this.#wasOutside;
  }

  /** Called when a change adds the replica to the cluster. */
  onAdded(): void {
    this.#wasOutside = this.#disk.names().length > 0;
    if (this.#wasOutside) this.#world.disks?.onReturned(this.#id);
  }

  /** Replaces the disk with an empty one, and forgets the damage and the backup. */
  wipe(): void {
    this.#disk.kill();
    this.#disk = this.newDisk();
    this.#damage = new SimDamage();
    this.#shown = new Map();
    this.expected = undefined;
    this.#backup = this.#restoring = undefined;
    this.#isOldCopy = this.#wasOutside = false;
    this.#world.disks?.onLoss(this.#id, "wipe");
  }

  /** Replaces the disk with one that may hold other data. */
  exchange(disk: SimDisk): void {
    this.#world.disks?.onLoss(this.#id, disk.names().length > 0 ? "old copy" : "wipe");
    this.#disk = disk;
    this.expected = undefined;
    this.#shown = new Map();
  }

  /** See `SimReplica.rot`. */
  rot(random: Random): boolean {
    const place = random.chance(300) ? this.#disk.cutShort(random) : this.#disk.flipOldBit(random);
    if (place === undefined) return false;
    this.#world.trace(`byte ${place.offset} of ${place.file} on ${this.#id} is damaged`);
    this.#damage.on(place.file);
    return true;
  }

  /** Forgets what the store has shown of keys that it has lost with a damaged table. */
  forgetShown(lost: readonly KeyRange[]): void {
    if (lost.length === 0) return;
    this.#world.disks?.onLoss(this.#id, "damage");
    this.expected = undefined;
    for (const key of this.#shown.keys()) {
      if (lost.some(({ begin, end }) => key >= begin && key < end)) this.#shown.delete(key);
    }
  }

  /** Takes a backup. Requires: no write is under way, so that `store` shows what the files contain. */
  copy(store: StoreReader, epoch: string): void {
    this.#backup = new SimBackup(this.#disk, store, epoch);
  }

  /** Makes the next start write `backup` to the disk. Requires: the directory has just been wiped. */
  restore(backup: SimBackup, alsoOld: readonly ReplicaId[]): void {
    this.#restoring = backup;
    this.#alsoOld = alsoOld;
    this.#isOldCopy = true;
    this.#world.disks?.onLoss(this.#id, "old copy");
  }

  /** Called when a start has written the backup, if there was one, to the disk. */
  onRestored(): void {
    this.#restoring = undefined;
  }

  /**
   * Reports a violation if the replica records that its directory was replaced by an older copy, although the
   * simulator has not replaced it.
   */
  checkLineage(writes: readonly StoreWrite[], changes: readonly StoreChange[]): void {
    const change = changes[writes.findIndex(({ key }) => key === LINEAGE_KEY)];
    if (change === undefined || this.#isOldCopy || wentBackIn(change.old) === wentBackIn(change.new)) return;
    this.#world.violate("old_copy", `${this.#id} takes its own directory for an older copy`);
  }

  /**
   * Wraps the observer of a Raft group. If the directory is an old copy, the result ignores lost entries, because
   * such a copy is expected to lack entries that the replica has acknowledged.
   */
  excusing(observer: RaftObserver<Command>): RaftObserver<Command> {
    if (!this.#isOldCopy) return observer;
    return {
      onLeader: observer.onLeader.bind(observer),
      onCommit: observer.onCommit.bind(observer),
      onContradiction: observer.onContradiction.bind(observer),
      onEntryLost(): void {},
    };
  }

  /** Creates an empty disk, which the directory does not use yet. */
  newDisk(): SimDisk {
    const { queue } = this.#world;
    const after = (delayMs: number, run: () => void): void =>
      queue.after(delayMs, () => {
        queue.needsSettling = true;
        // Count the disk reads from here on towards the limit of `ReadMeter`. When a sync ends, the store continues
        // its commit, and reads the values that the commit replaces.
        this.#options.reads.beginWork();
        run();
      });
    this.#diskCount++;
    const random = this.#world.draw(`disk ${this.#diskCount} of ${this.#id}`);
    const onUse = (): void => {
      queue.needsSettling = true;
    };
    const delay = new WanderingDelay(
      this.#world.draw(`wander of ${this.#id}`),
      this.#options.profile.wanderMs,
    );
    const wander = { maxMs: delay.maxMs, ms: () => this.#world.isWandering ? delay.at(queue.nowMs) : 0 };
    const disk = new SimDisk({
      random,
      after,
      wander,
      onUse,
      onSync: this.#options.onSync,
      onPiece: this.#options.onPiece,
      onBroken: (invariant) => this.#world.breakInvariant(this.#id, invariant),
      blockingSyncs: this.#options.profile.blockingSyncs,
      pieceBytes: this.#options.profile.pieceBytes,
      nowMs: this.#options.profile.birthTimes ? () => queue.nowMs : undefined,
      onRead: (bytes) => this.#options.reads.onRead(bytes),
      onWrite: (bytes) => this.#world.activity.onWritten(this.#id, bytes),
    });
    this.mend(disk);
    return disk;
  }

  /** Clears all injected faults from a disk. */
  mend(disk: SimDisk): void {
    const { syncFirstMs, syncLastMs, shortWritesPerMille } = this.#options.profile;
    disk.syncMs = { first: syncFirstMs, last: syncLastMs };
    disk.shortWritesPerMille = shortWritesPerMille;
    disk.bytesMax = Infinity;
    disk.writableBytes = Infinity;
    disk.failingSyncs = 0;
  }
}

function wentBackIn(record: Uint8Array | undefined): number | undefined {
  return record && (JSON.parse(decodeText(record)) as LineageRecord).wentBack;
}
