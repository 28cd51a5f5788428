/**
 * The promise of this replica, and the floors up to which the replica may remove tombstones.
 *
 * The promise is a stamp: the replica assigns only greater stamps. In keyspaces that collect tombstones, the
 * replica accepts versions up to the promise only through anti-entropy, or while fetching missing keys
 * (`replica/repair/filling.ts`). The promise is on disk before being reported. A floor is on disk before
 * tombstones up to that floor are removed (HAZARD H14).
 * @module
 */
import { mark } from "../../base/mark.ts";
import { collectsTombstones } from "../../config/keyspace.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { FILLED_KEY, PROMISE_KEY } from "../../placement/store_keys.ts";
import type { StoreReader } from "../../ports.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Stamp } from "../../versions/stamp.ts";
import type { Version } from "../../versions/version.ts";
import type { Clock } from "../core/clock.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import * as failures from "../core/failures.ts";
import type { WriteMessage } from "../messages/copies.ts";
import { decodePromise, encodePromise, type KeptFloor, type KeptPromise } from "./promise_record.ts";

/** The decision about received versions: store all or some, acknowledge them as known, or refuse them. */
export type Sifted =
  | { readonly kind: "store"; readonly versions: readonly Version[] }
  | { readonly kind: "known" }
  | { readonly kind: "refused"; readonly failure: Failure };

/** Whether the promise is on disk (`kept`), or the attempt must be repeated (`open`). */
export type Begun = "kept" | "open";

/** The promise and the floors of one data directory. */
export class Promises {
  readonly #queue: EffectQueue;
  readonly #stored: StoreReader;
  readonly #clock: Clock;
  readonly #selfId: ReplicaId;
  readonly #layout: string;
  readonly #keyspaces: ReadonlyMap<string, Keyspace>;
  /**
   * The current promise, which may not be on disk yet. Invariant: in keyspaces that collect tombstones,
   * `sift` stores no versions up to this stamp.
   */
  #promise: Stamp = 0;
  /** The promise on disk. Invariant: all versions accepted before the promise was made are on disk too. */
  #kept: Stamp = 0;
  /** Whether the directory is new and does not know the promises of its peers yet. */
  #isNew = false;
  #floors: Readonly<Record<string, KeptFloor>> = {};
  #keptFloors: Readonly<Record<string, KeptFloor>> = {};

  constructor(options: {
    readonly queue: EffectQueue;
    readonly store: StoreReader;
    readonly clock: Clock;
    readonly selfId: ReplicaId;
    /** Identifies the members and the placement of keys. */
    readonly layout: string;
    readonly keyspaces: ReadonlyMap<string, Keyspace>;
  }) {
    this.#queue = options.queue;
    this.#stored = options.store;
    this.#clock = options.clock;
    this.#selfId = options.selfId;
    this.#layout = options.layout;
    this.#keyspaces = options.keyspaces;
  }

  /** Reads the promise from disk. In an old directory without a stored promise, the promise is 0. */
  recover(): void {
    const kept = this.#stored.get(PROMISE_KEY);
    if (kept !== undefined) this.#take(decodePromise(kept));
    else this.#isNew = this.#stored.get(FILLED_KEY) === undefined;
  }

  /** Whether the promise is known, so that writes can be accepted. */
  get isKnown(): boolean {
    return !this.#isNew;
  }

  /** The promise on disk, which may be reported to peers. */
  get kept(): Stamp {
    return this.#kept;
  }

  /**
   * Raises the promise to `stamp`, if `stamp` is greater. New stamps then exceed the promise. `onKept`
   * runs when the promise and all previously accepted writes are on disk.
   */
  make(stamp: Stamp, onKept: () => void): void {
    if (stamp <= this.#promise) return;
    this.#promise = stamp;
    this.#clock.observe(stamp);
    this.#store((begun) => {
      if (begun === "kept") onKept();
    });
  }

  /** Adopts `stamp`, the greatest promise of the peers, for a new data directory. */
  begin(stamp: Stamp, done: (begun: Begun) => void): void {
    if (this.isKnown) return done("kept");
    this.#promise = Math.max(this.#promise, stamp);
    this.#clock.observe(this.#promise);
    this.#store((begun) => {
      if (begun === "kept") this.#isNew = false;
      done(begun);
    });
  }

  /**
   * The stamp up to which versions are ignored even in anti-entropy passes, since all of them are stored or
   * were replaced.
   */
  floorOf(keyspace: string): Stamp {
    return this.#floors[keyspace]?.floor ?? 0;
  }

  /** The floor on disk: tombstones up to it may be removed. */
  keptFloorOf(keyspace: string): Stamp {
    return this.#keptFloors[keyspace]?.floor ?? 0;
  }

  /** The greatest floor that this directory has had for a keyspace. */
  mostOf(keyspace: string): Stamp {
    return this.#floors[keyspace]?.most ?? 0;
  }

  /** The stamp up to which all replicas have every version, or a version that replaced it. */
  provenOf(keyspace: string): Stamp {
    return this.#floors[keyspace]?.proven ?? 0;
  }

  /**
   * Raises the floor of a keyspace. Requires: all versions up to `floor` are stored here or were replaced.
   */
  raiseFloor(keyspace: Keyspace, floor: Stamp): void {
    const proven = Math.max(floor, this.provenOf(keyspace.name));
    this.#keep(keyspace, { floor, most: Math.max(floor, this.mostOf(keyspace.name)), proven });
  }

  /**
   * Records that all replicas have all versions up to `proven`, without raising the floor. Why: a higher
   * floor would exclude replicas that were not members at the time.
   */
  keepProven(keyspace: Keyspace, proven: Stamp): void {
    const { name } = keyspace;
    this.#keep(keyspace, { floor: this.floorOf(name), most: this.mostOf(name), proven });
  }

  /**
   * Whether all received versions may be stored. The check is separate from `sift`. Why: the check runs for
   * every replicated write, and nearly always succeeds.
   */
  mayStore(keyspace: Keyspace, versions: readonly Version[]): boolean {
    const limit = this.#limitOf(keyspace);
    for (let i = 0; i < versions.length; i++) if (versions[i]!.stamp <= limit) return false;
    return true;
  }

  /** Decides which received versions may be stored. Requires: no version is from an anti-entropy pass. */
  sift(keyspace: Keyspace, versions: readonly Version[], cause: WriteMessage["cause"]): Sifted {
    if (this.mayStore(keyspace, versions)) return { kind: "store", versions };
    const limit = this.#limitOf(keyspace);
    if (limit === Infinity) {
      mark("promises: write refused until all promises are known");
      return { kind: "refused", failure: failures.promisesUnknown(this.#selfId) };
    }
    const fresh = versions.filter(({ stamp }) => stamp > limit);
    const floor = collectsTombstones(keyspace.config) ? this.floorOf(keyspace.name) : limit;
    const isKnown = versions.every(({ stamp }) => stamp > limit || stamp <= floor);
    if (fresh.length > 0 && isKnown) return { kind: "store", versions: fresh };
    // A put that is not stored must not be acknowledged.
    if (isKnown && cause !== "put") {
      mark("promises: late version already known");
      return { kind: "known" };
    }
    // The write is refused instead of getting a new stamp. Why: some replicas may have stored the write with
    // the old stamp, so the write would be applied twice.
    mark("promises: old write refused");
    const oldest = Math.min(...versions.map(({ stamp }) => stamp));
    return { kind: "refused", failure: failures.promised(this.#selfId, oldest, limit) };
  }

  /** Filters the versions received in an anti-entropy pass, keeping only those above the floor. */
  siftPassed(keyspace: Keyspace, versions: readonly Version[]): readonly Version[] {
    const floor = this.floorOf(keyspace.name);
    if (floor === 0 || versions.every(({ stamp }) => stamp > floor)) return versions;
    mark("promises: version from a pass already known");
    return versions.filter(({ stamp }) => stamp > floor);
  }

  /** The stamp up to which `sift` stores no versions. */
  #limitOf({ name, config }: Keyspace): Stamp {
    if (collectsTombstones(config)) return this.#isNew ? Infinity : this.#promise;
    // Even if anti-entropy was turned off, deleted values must not return.
    return this.mostOf(name);
  }

  #keep(keyspace: Keyspace, kept: Omit<KeptFloor, "holding" | "layout">): void {
    const holding = keyspace.holdingOf(this.#selfId);
    this.#floors = { ...this.#floors, [keyspace.name]: { ...kept, holding, layout: this.#layout } };
    this.#store(() => {});
  }

  #store(done: (begun: Begun) => void): void {
    const promise = this.#promise;
    const keyspaces = this.#floors;
    this.#queue.apply([{ key: PROMISE_KEY, value: encodePromise({ promise, keyspaces }) }], (result) => {
      const isStored = result.kind === "applied";
      if (!isStored) mark("promises: promise could not be stored");
      else {
        this.#kept = Math.max(this.#kept, promise);
        this.#keptFloors = keyspaces;
      }
      done(isStored ? "kept" : "open");
    });
  }

  #take({ promise, keyspaces }: KeptPromise): void {
    mark("promises: found after a restart");
    this.#promise = this.#kept = promise;
    this.#clock.observe(promise);
    const floors: Record<string, KeptFloor> = {};
    let isMoved = false;
    for (const [name, kept] of Object.entries(keyspaces)) {
      const holding = this.#keyspaces.get(name)?.holdingOf(this.#selfId) ?? "";
      const isSame = holding === kept.holding;
      isMoved ||= !isSame;
      // The floor is reset to 0 if the placement has changed. Why: for keys that are new to this replica, the
      // old floor would reject versions that only other replicas have.
      const floor = isSame ? kept.floor : 0;
      floors[name] = { ...kept, holding, floor, proven: this.#layout === kept.layout ? kept.proven : 0 };
    }
    this.#floors = this.#keptFloors = floors;
    // The reset floors are stored at once. Why: keys that this replica no longer holds are deleted. If these
    // keys return later, the old floor must not apply to them.
    if (isMoved) this.#store(() => {});
  }
}
