/**
 * Decides whether the local copies have all versions that a session has seen (HAZARD H12).
 *
 * Write messages and heartbeats report which of the sender's writes this replica has without gaps, as a span
 * of stamps (`spans.ts`). So the decision needs only a lookup. Writes in the gap between two spans count as
 * present once all replicas provably have them (`replica/tombstones/proof.ts`).
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { CompleteFields, Heartbeat } from "../../membership/messages.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { SPANS_KEY } from "../../placement/store_keys.ts";
import type { StoreReader } from "../../ports.ts";
import type { PeerStatus } from "../../protocol/reply.ts";
import { foldOlder, nameOf, partsOf } from "../../versions/dependence.ts";
import type { Held } from "../../versions/resolve.ts";
import type { Stamp } from "../../versions/stamp.ts";
import { joinVectors, type Origin, originOf, type Vector } from "../../versions/version.ts";
import type { Clock } from "../core/clock.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import { CompleteTold } from "./complete_told.ts";
import { type Span, Spans } from "./spans.ts";

/** The writes of this replica that other replicas, or its own disk, may lack. */
export interface Outstanding {
  /** The stamp of the oldest unfinished write that a replica may lack; `Infinity` if there is none. */
  oldestMissing(id: ReplicaId): Stamp;
  /** Whether there are hints for a peer, or owed records that are not yet converted to hints. */
  isOwedTo(id: ReplicaId): boolean;
}

/** The shortest time between two writes of the spans to disk. */
const STORE_INTERVAL_MS = 500;

/** After this time without writes, the other replicas have usually reported their last writes. */
const SETTLE_MS = 1000;

/** Tracks whether the copies of one replica are complete. */
export class Completeness {
  readonly #queue: EffectQueue;
  readonly #store: StoreReader;
  readonly #clock: Clock;
  readonly #selfId: ReplicaId;
  readonly #epoch: string;
  readonly #origin: Origin;
  readonly #originOf: (peer: ReplicaId) => Origin | undefined;
  readonly #keyspaces: readonly Keyspace[];
  readonly #provenOf: (keyspace: string) => Stamp;
  readonly #outstanding: Outstanding;
  readonly #lacksKeysOf: (keyspace: Keyspace) => boolean;
  readonly #told: CompleteTold;
  readonly #heard: Spans;
  /** The greatest `after` stamp among the spans that peers have reported. */
  #lossesHeardUntil: Stamp = 0;
  /** The keyspaces whose local keys have no copies on other replicas. */
  readonly #unshared: ReadonlySet<Keyspace>;
  readonly #isShared: boolean;
  /** The write count at the last tick, and the time at which the count last changed. */
  #writeCount = 0;
  #writtenMs = -Infinity;
  #storedMs = 0;

  constructor(options: {
    readonly queue: EffectQueue;
    readonly store: StoreReader;
    readonly clock: Clock;
    readonly selfId: ReplicaId;
    readonly epoch: string;
    readonly peerIds: readonly ReplicaId[];
    readonly keyspaces: readonly Keyspace[];
    /** The current origin of a peer's writes, if known. */
    readonly originOf: (peer: ReplicaId) => Origin | undefined;
    /** The stamp up to which the local copies of a keyspace provably have all writes. */
    readonly provenOf: (keyspace: string) => Stamp;
    readonly outstanding: Outstanding;
    /** Whether this replica is still fetching lost or newly assigned keys of a keyspace. */
    readonly lacksKeysOf: (keyspace: Keyspace) => boolean;
  }) {
    const { selfId, epoch, peerIds, keyspaces } = options;
    this.#queue = options.queue;
    this.#store = options.store;
    this.#clock = options.clock;
    this.#selfId = selfId;
    this.#epoch = epoch;
    this.#origin = originOf(selfId, epoch);
    this.#originOf = options.originOf;
    this.#keyspaces = keyspaces;
    this.#provenOf = options.provenOf;
    this.#outstanding = options.outstanding;
    this.#lacksKeysOf = options.lacksKeysOf;
    this.#told = new CompleteTold([selfId, ...peerIds]);
    this.#heard = new Spans({ memberCount: peerIds.length + 1 });
    this.#unshared = new Set(
      keyspaces.filter((keyspace) => !peerIds.some((id) => keyspace.isSharedBy(selfId, id))),
    );
    this.#isShared = this.#unshared.size < keyspaces.length;
  }

  /** Starts to track completeness. Requires: called once, after the clock has recovered. */
  begin(): void {
    const spans = this.#store.get(SPANS_KEY);
    if (spans !== undefined) this.#heard.load(spans);
    const run = this.#clock.latest(0);
    this.#told.begin(run);
    this.#told.onEpoch(this.#selfId, this.#epoch, run);
    this.#heard.addRun(this.#origin, run);
    this.#hearOurselves();
  }

  /** Periodically stores the spans while writes arrive, so that the spans survive a restart. */
  tick(): void {
    const { now, writeCount, isDiskFull } = this.#queue;
    if (writeCount !== this.#writeCount) this.#writtenMs = now.monotonicMs;
    this.#writeCount = writeCount;
    const isDue = now.monotonicMs - this.#storedMs >= STORE_INTERVAL_MS &&
      this.#writtenMs >= this.#storedMs - SETTLE_MS;
    if (!isDue || !this.#isShared || isDiskFull) return;
    this.#storedMs = now.monotonicMs;
    this.#hearOurselves();
    this.#queue.apply([{ key: SPANS_KEY, value: this.#heard.encode() }], () => {});
    this.#writeCount = this.#queue.writeCount;
  }

  /** The stamp at the start of this process. All writes of the process have greater stamps. */
  get run(): Stamp {
    return this.#told.run;
  }

  /** The stamp up to which a replica may lack writes that no hint or other record covers. */
  get lossesUntil(): Stamp {
    return Math.max(this.#told.lossesUntil, this.#lossesHeardUntil);
  }

  /** No write coordinated by this replica up to this stamp is still waiting for the local disk. */
  get ownUntil(): Stamp {
    return Math.min(this.#clock.latest(0), this.#outstanding.oldestMissing(this.#selfId) - 1);
  }

  /**
   * Records that a peer or the local disk missed a write coordinated by this replica, and will get no hint.
   */
  readonly onMissed = (id: ReplicaId): void => {
    // Record this replica's own span now. Why: the span is about to end, and no heartbeat reports it.
    if (id === this.#selfId) this.#hearOurselves();
    this.#told.onMissed(id, this.#clock.latest(0));
  };

  /** Records that a peer has acknowledged writes of this replica. */
  onAcked(id: ReplicaId): void {
    this.#told.onAcked(id);
  }

  /** Records that the local disk has all writes of an origin in a span. */
  onStored(origin: Origin, span: Span): void {
    this.#heard.add(origin, span);
  }

  /** The completeness fields of a heartbeat to a peer. Requires: the state on disk has been read. */
  reportFor(id: ReplicaId): CompleteFields {
    const complete = this.#tell(id);
    return { ...(complete === undefined ? {} : { complete }), ...(this.run === 0 ? {} : { run: this.run }) };
  }

  /** Whether the current span of a peer (`CompleteTold`) extends to this stamp. */
  isTold(id: ReplicaId, until: Stamp): boolean {
    return this.#told.toldTo(id) >= until;
  }

  /** Handles a heartbeat or a heartbeat acknowledgement. */
  onHeartbeat(from: ReplicaId, { epoch, complete, run = 0 }: Heartbeat): void {
    const origin = originOf(from, epoch);
    this.#told.onEpoch(from, epoch, this.#clock.latest(0));
    this.#heard.addRun(origin, run);
    if (complete === undefined) return;
    if (complete.epoch !== this.#epoch) return mark("complete: report for an earlier directory ignored");
    this.#clock.hear(complete.until);
    this.#lossesHeardUntil = Math.max(this.#lossesHeardUntil, complete.after);
    this.#heard.add(origin, complete);
  }

  /**
   * The indexes of the entries in a session's vector whose writes are known to be in the local copies of a
   * keyspace.
   */
  coveredOf(vector: Vector, keyspace: Keyspace): readonly number[] {
    const lacksKeys = this.#lacksKeysOf(keyspace);
    if (lacksKeys) mark("complete: only own writes covered while keys are fetched");
    const proven = this.#unshared.has(keyspace) ? Infinity : this.#provenOf(keyspace.name);
    const covered: number[] = [];
    let index = 0;
    for (const name in vector) {
      // While keys are being fetched, only writes coordinated by this process count as covered. Why: this
      // replica stores each write that this process coordinates. Other spans are valid only for the keys that
      // were assigned to this replica when the spans were reported.
      const isTrue = !lacksKeys || this.#isFromThisRun(name);
      if (isTrue && this.#covers(name, vector[name]!, proven)) covered.push(index);
      index++;
    }
    return covered;
  }

  /** Whether this process coordinated the writes that an entry of a session's vector stands for. */
  #isFromThisRun(name: string): boolean {
    const { origin, after } = partsOf(name);
    return origin === this.#origin && after >= this.run;
  }

  #covers(name: string, until: Stamp, proven: Stamp): boolean {
    const { origin, after } = partsOf(name);
    if (origin === this.#origin) this.#hearOurselves();
    // `proven` applies only to current origins. Why: a write that was lost with its origin's disk may be on
    // no replica, and `proven` does not account for such a write.
    if (until <= proven && (proven === Infinity || this.#isCurrent(origin))) return true;
    return this.#heard.has(origin, { after, until });
  }

  /**
   * Adds versions that a client has written or read to the vector of its session, and removes entries whose
   * writes are provably on all replicas. Why: the vector is stored with each later write of the session, and
   * should therefore stay small.
   */
  readonly addSeen = (vector: Vector, versions: Held): Vector => {
    let joined = vector;
    for (const { origin, stamp, seen = {}, deps = {} } of versions) {
      const name = nameOf({ origin, after: this.#heard.runOf(origin, stamp) });
      // `deps` is added too. Why: a client that has seen a write must also see all versions that the writer
      // had seen.
      joined = joinVectors(joinVectors(joined, { [name]: stamp }), joinVectors(seen, deps));
    }
    const proven = Math.min(...this.#keyspaces.map(({ name }) => this.#provenOf(name)));
    joined = foldOlder(joined);
    if (proven === 0) return joined;
    const isNeeded = ([name, until]: [string, Stamp]): boolean =>
      until > proven || !this.#isCurrent(partsOf(name).origin);
    return Object.fromEntries(Object.entries(joined).filter(isNeeded));
  };

  /** The fields of a peer in `status`. */
  status(peer: ReplicaId): Pick<PeerStatus, "complete_told" | "complete_heard"> {
    const told = this.#told.toldTo(peer);
    const origin = this.#originOf(peer);
    const heard = origin === undefined ? 0 : this.#heard.endOf(origin);
    return {
      ...(told === 0 ? {} : { complete_told: told }),
      ...(heard === 0 ? {} : { complete_heard: heard }),
    };
  }

  #isCurrent(origin: Origin): boolean {
    return origin === this.#origin || origin === this.#originOf(origin.slice(0, origin.lastIndexOf(".")));
  }

  #hearOurselves(): void {
    this.#heard.add(this.#origin, this.#tell(this.#selfId)!);
  }

  #tell(id: ReplicaId): Heartbeat["complete"] {
    return this.#told.tell(id, {
      latest: this.#clock.latest(this.#queue.now.wallMs),
      oldest: this.#outstanding.oldestMissing(id),
      isOwed: this.#outstanding.isOwedTo(id),
    });
  }
}
