/**
 * Runs tombstone collection on one replica. `replica/tombstones/proof.ts` defines promises and floors.
 *
 * The replica makes promises while all members are live, and receives the promises of its peers. The replica
 * then computes the floor of each keyspace, and removes the tombstones up to that floor.
 *
 * A new data directory may replace a directory that took part in a proof. Unless the cluster is new, the
 * replica then rejects writes to keyspaces with tombstone collection. Why: an old hint could bring back a
 * deleted value. Writes are rejected until the promises of all other replicas of these keyspaces are known.
 * The replica then adopts the greatest known promise, and only afterwards do its answers count towards
 * consistency levels.
 *
 * A replica that was not a member while others collected tombstones is *left out*: its promise is below a
 * floor. The answers of such a replica do not count towards any consistency level, and no peer runs
 * anti-entropy with that replica.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { collectsTombstones } from "../../config/keyspace.ts";
import type { CollectionAccount, Heartbeat } from "../../membership/messages.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Log } from "../../ports.ts";
import type { TombstoneStatus } from "../../protocol/reply.ts";
import { type Stamp, stampOf, wallMsOf } from "../../versions/stamp.ts";
import type { Clock } from "../core/clock.ts";
import type { Core } from "../core/core.ts";
import type { Counters } from "../core/counters.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import * as failures from "../core/failures.ts";
import type { Leaves } from "../merkle/leaves.ts";
import { CollectedSpace, layoutNameOf } from "./collected_space.ts";
import type { Begun, Promises } from "./promises.ts";
import { type Agreement, CollectionProof } from "./proof.ts";

/** The last heartbeat of a peer. */
interface Heard {
  readonly epoch: string;
  readonly promise: Stamp;
  readonly wants: boolean;
  /** Whether the peer knows its own promise. */
  readonly isKnowing: boolean;
  /** Whether the peer has seen this replica's current epoch, which shows that its report is recent enough. */
  readonly hasMetUs: boolean;
  readonly wallMs: number;
  readonly heardMs: number;
}

/** `Core` for the parts of a replica that depend on tombstone collection. */
export interface CollectingCore extends Core {
  readonly promises: Promises;
  readonly collecting: Collecting;
}

/** The tombstone collection of one replica. */
export class Collecting {
  readonly #options: CollectingOptions;
  readonly #layout: string;
  readonly #proof: CollectionProof;
  readonly #spaces: readonly CollectedSpace[];
  readonly #heard = new Map<ReplicaId, Heard>();
  /** The greatest floor up to which any replica may have collected tombstones, by keyspace. */
  readonly #most = new Map<string, Stamp>();
  readonly #agreed = new Map<ReplicaId, Agreement>();
  #foreign: readonly string[] = [];
  #promisedMs = -Infinity;
  /** Whether a report or an agreement has arrived since the last tick. */
  #hasNews = true;
  #isBeginning = false;
  #isLeftOut = false;

  constructor(options: CollectingOptions) {
    this.#options = options;
    const { config, selfId, keyspaces, leaves } = options;
    const members = config.members.map(({ id }) => id);
    this.#layout = layoutNameOf(config);
    this.#proof = new CollectionProof(members);
    this.#spaces = [...keyspaces.values()].filter(({ config }) => collectsTombstones(config))
      .map((keyspace) => new CollectedSpace({ keyspace, leaves: leaves.of(keyspace.name), members, selfId }));
  }

  /** Restores the state. Requires: the promises have been read. */
  recover(): void {
    for (const { name } of this.#spaces) this.#most.set(name, this.#options.promises.mostOf(name));
    this.#findForeign();
  }

  /**
   * Whether this replica missed a collection, so that its answers do not count towards any consistency level.
   */
  get isLeftOut(): boolean {
    return this.#isLeftOut;
  }

  /** Whether a peer may have missed a tombstone collection. */
  isPeerLeftOut(peer: ReplicaId): boolean {
    const heard = this.#heard.get(peer);
    if (heard?.isKnowing === false) return false;
    return this.#spaces.some(({ name, holders }) =>
      holders.includes(peer) && (this.#most.get(name) ?? 0) > (heard?.promise ?? 0)
    );
  }

  /** Whether all replicas provably have all writes to a keyspace up to `stamp`. */
  isProven(keyspace: string, stamp: Stamp): boolean {
    return stamp <= (this.#spaces.find(({ name }) => name === keyspace)?.proven ?? 0);
  }

  /** Whether a peer's promise covers `stamp`, so that the peer no longer stores hints with that stamp. */
  isPromisedBy(peer: ReplicaId, keyspace: string, stamp: Stamp): boolean {
    return stamp <= (this.#heard.get(peer)?.promise ?? 0) &&
      this.#spaces.some(({ name }) => name === keyspace);
  }

  /**
   * If this replica has no copy of a key, all versions of the key up to the returned stamp were deleted, even
   * if other replicas still have them (HAZARD H30).
   */
  deletedUntil({ name, config }: Keyspace): Stamp {
    const { isRecovering, promises } = this.#options;
    return isRecovering() || !collectsTombstones(config) ? 0 : promises.keptFloorOf(name);
  }

  /** This replica's promise for an anti-entropy pass that starts now. */
  get promise(): Stamp {
    return this.#options.isRecovering() ? 0 : this.#options.promises.kept;
  }

  /** Records an agreement: the result of an anti-entropy pass that this replica started with a peer. */
  onAgreed(peer: ReplicaId, agreement: Agreement): void {
    this.#hasNews = true;
    const before = this.#agreed.get(peer);
    if (before?.epoch === agreement.epoch && before.stamp > agreement.stamp) return;
    this.#agreed.set(peer, agreement);
  }

  /** Handles the report in a peer's heartbeat. */
  onHeartbeat(peer: ReplicaId, heartbeat: Heartbeat): void {
    if (this.#spaces.length === 0) return;
    const { epoch, known_epochs, wall_ms, recovering, collection } = heartbeat;
    const { clock, promises } = this.#options;
    this.#hasNews = true;
    const promise = collection?.promise ?? 0;
    const before = this.#heard.get(peer);
    const isSame = before?.epoch === epoch;
    this.#heard.set(peer, {
      epoch,
      // The greatest promise is kept. Why: heartbeats may arrive out of order.
      promise: isSame ? Math.max(promise, before.promise) : promise,
      wants: collection?.wants === true,
      isKnowing: collection !== undefined || !recovering,
      hasMetUs: known_epochs.includes(this.#options.epoch) || isSame && before.hasMetUs,
      wallMs: wall_ms,
      heardMs: this.#nowMs,
    });
    // The peer would refuse writes with smaller stamps.
    clock.observe(promise);
    for (const [name, floor] of Object.entries(collection?.floors ?? {})) {
      this.#most.set(name, Math.max(floor, this.#most.get(name) ?? 0));
    }
    const isAccount = collection !== undefined && collection.layout === this.#layout;
    this.#proof.onTold(
      peer,
      isAccount
        ? {
          epoch,
          promise,
          isRecovering: recovering,
          foreign: collection.foreign ?? [],
          agreed: Object.fromEntries(
            Object.entries(collection.agreed ?? {}).map(([id, [of, stamp]]) => [id, { epoch: of, stamp }]),
          ),
        }
        : undefined,
    );
    if (!promises.isKnown && this.#hasHeardHolders) this.#begin(() => {});
    this.#noteLeftOut();
  }

  /**
   * Adopts a promise if this data directory has none yet. Only then do the replica's answers count towards
   * consistency levels. If the directory was filled from peers, the replica must first know the promises of
   * all other replicas of its keyspaces.
   */
  settle({ isFilled }: { readonly isFilled: boolean }, done: (begun: Begun) => void): void {
    if (this.#spaces.length === 0 || this.#options.promises.isKnown) return done("kept");
    if (isFilled && !this.#hasHeardHolders) {
      mark("collecting: directory filled before all promises are known");
      return done("open");
    }
    this.#begin(done);
  }

  /** Adopts the greatest promise of the peers for a new data directory. */
  #begin(done: (begun: Begun) => void): void {
    const { promises } = this.#options;
    if (this.#isBeginning) return done("open");
    this.#isBeginning = true;
    const promise = Math.max(0, ...Array.from(this.#heard.values(), (heard) => heard.promise));
    if (promise > 0) mark("collecting: new directory adopts a promise");
    promises.begin(promise, (begun) => {
      this.#isBeginning = false;
      done(begun);
    });
  }

  /** The report for heartbeats; undefined if no keyspace collects tombstones, or the promise is unknown. */
  account(): CollectionAccount | undefined {
    const { promises } = this.#options;
    if (this.#spaces.length === 0 || !promises.isKnown) return undefined;
    const floors = this.#spaces.flatMap(({ name }): [string, Stamp][] => {
      const most = promises.mostOf(name);
      return most === 0 ? [] : [[name, most]];
    });
    const isWanted = this.#isWanted();
    return {
      layout: this.#layout,
      promise: promises.kept,
      ...(floors.length === 0 ? {} : { floors: Object.fromEntries(floors) }),
      ...(this.#foreign.length === 0 ? {} : { foreign: this.#foreign }),
      ...(this.#wants() ? { wants: true as const } : {}),
      ...(!isWanted || this.#agreed.size === 0 ? {} : {
        agreed: Object.fromEntries(
          [...this.#agreed].map(([peer, { epoch, stamp }]) => [peer, [epoch, stamp] as const]),
        ),
      }),
    };
  }

  /** Makes promises, computes floors and removes tombstones. */
  tick(): void {
    const { queue, counters, promises, peerIds } = this.#options;
    if (this.#spaces.length === 0 || !promises.isKnown) return;
    if (this.#isPromiseDue()) this.#makePromise();
    if (this.#hasNews || peerIds.length === 0) {
      this.#hasNews = false;
      // After a move, keys that now belong to other replicas are deleted (`replica/repair/surplus.ts`).
      if (this.#foreign.length > 0) this.#findForeign();
      this.#tellOurselves();
      for (const space of this.#spaces) this.#prove(space);
    }
    for (const space of this.#spaces) {
      space.sweep(
        queue,
        promises.keptFloorOf(space.name),
        (count) => counters.add("tombstones_collected", count),
      );
    }
  }

  /** The tombstones on this replica, by keyspace, and the replicas that prevent their collection. */
  status(): { readonly tombstones?: readonly TombstoneStatus[] } {
    if (this.#spaces.length === 0) return {};
    const tombstones = this.#spaces.filter(({ isHeld }) => isHeld).map((space) => ({
      keyspace: space.name,
      held: space.tombstoneCount,
      collected: space.collectedCount,
      ...(space.proven === 0 ? {} : { proven_wall_ms: wallMsOf(space.proven) }),
      held_back_by: [
        ...new Set([
          ...this.#options.peerIds.filter((id) => !this.#options.isAlive(id) || this.isPeerLeftOut(id)),
          ...this.#proof.heldBackBy(space),
        ]),
      ].sort(),
    }));
    return { tombstones };
  }

  get #nowMs(): number {
    return this.#options.queue.now.monotonicMs;
  }

  get #hasHeardHolders(): boolean {
    const hasMetUs = (id: ReplicaId): boolean => this.#heard.get(id)?.hasMetUs === true;
    // A replica without keys needs the promise of one holder. Why: a move may give keys to the replica, which
    // would then be left out if its promise were below a floor.
    return this.#spaces.every(({ holders, isHeld }) =>
      isHeld ? holders.every(hasMetUs) : holders.some((id) => hasMetUs(id) && this.#heard.get(id)!.isKnowing)
    );
  }

  #tellOurselves(): void {
    const { selfId, epoch, isRecovering, promises } = this.#options;
    this.#proof.onTold(selfId, {
      epoch,
      promise: promises.kept,
      isRecovering: isRecovering(),
      foreign: this.#foreign,
      agreed: Object.fromEntries(this.#agreed),
    });
  }

  /**
   * Whether a proof would help: this replica has tombstones or old hints to remove, or some replica may
   * lack writes.
   */
  #wants(): boolean {
    const { hints, promises, lossesUntil } = this.#options;
    if (hints().hasOld) return true;
    return this.#spaces.some((space) =>
      (space.tombstoneCount > 0 || space.isHeld && promises.provenOf(space.name) < lossesUntil()) &&
      !this.#proof.hasForeign(space)
    );
  }

  /**
   * Whether any replica wants a promise. Promises are made only on demand. Why: a promise costs a sync, and
   * an idle cluster needs none.
   */
  #isWanted(): boolean {
    if (this.#wants()) return true;
    for (const { wants } of this.#heard.values()) if (wants) return true;
    return false;
  }

  #isPromiseDue(): boolean {
    const { config, queue, peerIds, isAlive, isRecovering } = this.#options;
    if (this.#nowMs - this.#promisedMs < config.settings.antiEntropyIntervalMs / 2) return false;
    if (queue.isDiskFull || isRecovering() || !this.#isWanted()) return false;
    // All members must be live and not recovering. Why: a proof needs all of them, and the promise must be
    // older than the slowest clock.
    return peerIds.every((id) => {
      const account = isAlive(id) ? this.#proof.accountOf(id) : undefined;
      return account !== undefined && !account.isRecovering;
    });
  }

  /** Promises a stamp that lies one grace period before the time on the slowest clock. */
  #makePromise(): void {
    const { config, queue, promises } = this.#options;
    let wallMs = queue.now.wallMs;
    for (const heard of this.#heard.values()) {
      wallMs = Math.min(wallMs, heard.wallMs + this.#nowMs - heard.heardMs);
    }
    this.#promisedMs = this.#nowMs;
    const stamp = Math.max(0, stampOf(Math.floor(wallMs - config.settings.tombstoneGraceMs)));
    promises.make(stamp, () => this.#findForeign());
  }

  /**
   * Computes the proven floor of a keyspace, and raises the local floor if the higher floor allows a
   * tombstone to be removed.
   */
  #prove(space: CollectedSpace): void {
    const { promises, hints } = this.#options;
    if (space.tombstoneCount === 0 && !hints().isAnyWaiting && !this.#isWanted()) return;
    space.proven = Math.max(space.proven, this.#proof.floor(space));
    if (!space.isHeld) return;
    const { proven, name, keyspace } = space;
    if (proven > promises.floorOf(name) && space.hasTombstone(proven)) promises.raiseFloor(keyspace, proven);
    else if (proven > promises.provenOf(name)) promises.keepProven(keyspace, proven);
  }

  #findForeign(): void {
    this.#foreign = this.#spaces.filter((space) => space.hasForeignKeys()).map(({ name }) => name);
  }

  #noteLeftOut(): void {
    const { promises, log, selfId } = this.#options;
    if (this.#isLeftOut || !promises.isKnown) return;
    this.#isLeftOut = this.#spaces.some(({ name, isHeld }) =>
      isHeld && (this.#most.get(name) ?? 0) > promises.kept
    );
    if (!this.#isLeftOut) return;
    log.write("error", failures.leftOut(selfId).message, {});
  }
}

/** The parts of the replica that tombstone collection uses. */
export interface CollectingOptions {
  readonly queue: EffectQueue;
  readonly counters: Counters;
  readonly clock: Clock;
  readonly promises: Promises;
  readonly leaves: Leaves;
  readonly log: Log;
  readonly config: ClusterConfig;
  readonly selfId: ReplicaId;
  readonly epoch: string;
  readonly peerIds: readonly ReplicaId[];
  readonly keyspaces: ReadonlyMap<string, Keyspace>;
  readonly isAlive: (peer: ReplicaId) => boolean;
  readonly isRecovering: () => boolean;
  readonly hints: () => { readonly isAnyWaiting: boolean; readonly hasOld: boolean };
  /** The stamp up to which a replica may lack writes that no hint or other record covers. */
  readonly lossesUntil: () => Stamp;
}
