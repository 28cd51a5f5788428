/**
 * Decides whether the local copies have all versions that a session has seen (HAZARD H12). The local copies have all
 * writes up to a stamp, this replica's *floor* (`feed/floors.ts`). For each coordinator, this replica also knows
 * *spans*: ranges of stamps in which it has all of that coordinator's writes (`feed/positions.ts`). So the decision
 * only compares the session's stamps with the floor and the spans, and reads no keys.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { foldOlder, nameOf, partsOf } from "../../versions/dependence.ts";
import type { Versions } from "../../versions/resolve.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { directoryOrigin, joinVectors, type Origin, originOf, type Vector } from "../../versions/version.ts";
import type { Core } from "../core/core.ts";
import type { KeptFloors } from "../feed/kept_floors.ts";
import type { Positions } from "../feed/positions.ts";

/** Compares sessions with the local copies of one replica. */
export class Coverage {
  readonly #core: Core;
  readonly #origin: Origin;
  readonly #keptFloors: KeptFloors;
  readonly #positions: Positions;
  /** The stamp up to which every member has every write to its keys, in all eventual keyspaces. */
  readonly #commonFloor: () => Stamp;
  readonly #lacksKeysOf: (keyspace: Keyspace) => boolean;
  /**
   * Caches `#shares`, which is false if this replica stores a part of the keyspace and no peer stores any of
   * the same keys. The local copies then have every write to those keys, and cover any session.
   */
  readonly #isShared = new WeakMap<Keyspace, boolean>();

  constructor({ core, keptFloors, positions, eventualKeyspaces, lacksKeysOf }: {
    readonly core: Core;
    readonly keptFloors: KeptFloors;
    readonly positions: Positions;
    readonly eventualKeyspaces: ReadonlyMap<string, Keyspace>;
    /** Whether this replica is still fetching lost or newly assigned keys of a keyspace. */
    readonly lacksKeysOf: (keyspace: Keyspace) => boolean;
  }) {
    this.#core = core;
    this.#origin = originOf(core.selfId, core.epoch);
    this.#keptFloors = keptFloors;
    this.#positions = positions;
    this.#commonFloor = keptFloors.cached(() =>
      Math.min(...Array.from(eventualKeyspaces.keys(), (name) => this.#keptFloors.of(name).commonFloor))
    );
    this.#lacksKeysOf = lacksKeysOf;
  }

  #shares(keyspace: Keyspace): boolean {
    const { peers, selfId } = this.#core;
    const isShared = this.#isShared.get(keyspace) ??
      (!keyspace.isHeldBy(selfId) || peers.ids().some((id) => keyspace.isSharedBy(selfId, id)));
    this.#isShared.set(keyspace, isShared);
    return isShared;
  }

  /**
   * The indexes of the entries in a session's vector whose writes are known to be in the local copies of a
   * keyspace.
   */
  coveredOf(vector: Vector, keyspace: Keyspace): readonly number[] {
    const lacksKeys = this.#lacksKeysOf(keyspace);
    if (lacksKeys) mark("coverage: only own writes covered while keys are fetched");
    const floor = this.#shares(keyspace) ? this.#keptFloors.of(keyspace.name).localFloor : Infinity;
    const covered: number[] = [];
    let index = 0;
    for (const name in vector) {
      // While keys are being fetched, count only the writes that this process has coordinated, because it has stored
      // each of them itself. Other coordinators may have reported that this replica has their writes, but such a report
      // says nothing about keys that were lost, or assigned to this replica, afterwards.
      const isTrue = !lacksKeys || this.#isFromThisRun(name);
      if (isTrue && this.#covers(name, vector[name]!, floor)) covered.push(index);
      index++;
    }
    return covered;
  }

  /**
   * Adds versions that a client has written or read to the vector of its session, and removes entries whose writes all
   * replicas are known to have. Why: the vector is stored with each later write of the session, and should therefore
   * stay small.
   */
  readonly addSeen = (vector: Vector, versions: Versions): Vector => {
    let joined = vector;
    for (const version of versions) {
      const { stamp, seen = {}, deps = {} } = version;
      const origin = directoryOrigin(version.origin);
      const name = nameOf({ origin, after: this.#positions.runOf(origin, stamp) });
      // `deps` is added too. Why: a client that has seen a write must also see all versions that the writer
      // had seen.
      joined = joinVectors(joinVectors(joined, { [name]: stamp }), deps);
      for (const each in seen) joined = joinVectors(joined, { [directoryOrigin(each)]: seen[each]! });
    }
    const common = this.#commonFloor();
    joined = foldOlder(joined);
    if (common === 0) return joined;
    const isNeeded = ([name, until]: [string, Stamp]): boolean =>
      until > common || !this.#isCurrent(partsOf(name).origin);
    return Object.fromEntries(Object.entries(joined).filter(isNeeded));
  };

  /**
   * Whether the entry `name` of a session's vector refers only to writes that this replica has coordinated since
   * startup.
   */
  #isFromThisRun(name: string): boolean {
    const { origin, after } = partsOf(name);
    return origin === this.#origin && after >= this.#positions.run;
  }

  #covers(name: string, until: Stamp, floor: Stamp): boolean {
    const { origin, after } = partsOf(name);
    if (floor === Infinity || this.#positions.has(origin, { after, until })) return true;
    // This replica has every write up to the stamp `floor`. Rely on that only if the origin is the current data
    // directory of a member. A write that was lost with its origin's disk may be on no replica, and `floor` does not
    // account for such a write.
    if (floor <= after || !this.#isCurrent(origin)) return false;
    return until <= floor || this.#positions.has(origin, { after: floor, until });
  }

  #isCurrent(origin: Origin): boolean {
    const id = origin.slice(0, origin.lastIndexOf("."));
    return origin === this.#origin || origin === this.#core.peers.originOf(id);
  }
}
