/** Compares the local wall clock with those of the peers, for stamps and expiry. @module */
import type { Warnings } from "../../base/warnings.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { ClockReadings, type TtlStart } from "./clock_readings.ts";
import { ClockWatch } from "./clock_watch.ts";
import type { EffectQueue } from "./effect_queue.ts";

/** A replica that has received no clock reading from a peer trusts its own clock after this much uptime. */
const CLOCK_SET_MS = 10 * 60_000;

/**
 * If the local wall clock jumps by at least this much, the replica sends heartbeats early to get new readings of the
 * peers' clocks, which may have jumped too.
 */
const JUMP_MS_MIN = 1000;

/** The other members, with their known epochs. */
type PeerEpochs = ReadonlyMap<ReplicaId, { readonly epochs: readonly string[] }>;

/** The wall clocks of the peers. `Peers` feeds it the times from heartbeats, and exposes it as `peers.clocks`. */
export class PeerClocks {
  readonly #queue: EffectQueue;
  readonly #config: ClusterConfig;
  readonly #peers: PeerEpochs;
  readonly #isAlive: (id: ReplicaId) => boolean;
  readonly #knowsAddedMembers: () => boolean;
  #leadMs: number | undefined;
  /** The wall clock at time 0 of the monotonic clock, according to the last tick. */
  #zeroMs: number | undefined;
  readonly #readings = new ClockReadings();
  readonly #clockWatch: ClockWatch;

  constructor(options: {
    readonly queue: EffectQueue;
    readonly config: ClusterConfig;
    readonly selfId: ReplicaId;
    /** The caller keeps this map up to date. */
    readonly peers: PeerEpochs;
    readonly isAlive: (id: ReplicaId) => boolean;
    /** Whether a peer of which no data directory is known can be taken for an added member that has not started yet. */
    readonly knowsAddedMembers: () => boolean;
    readonly warnings: Warnings;
  }) {
    this.#queue = options.queue;
    this.#config = options.config;
    this.#peers = options.peers;
    this.#isAlive = options.isAlive;
    this.#knowsAddedMembers = options.knowsAddedMembers;
    this.#clockWatch = new ClockWatch(options.selfId, options.warnings);
  }

  /** Records the time in a peer's heartbeat. */
  hear(id: ReplicaId, wallMs: number): void {
    this.#leadMs = undefined;
    this.#readings.hear(id, wallMs, this.#queue.now);
  }

  /** Forgets the clock of a former member. */
  forget(id: ReplicaId): void {
    this.#readings.forget(id);
  }

  /** Clears the cache of `leadMs`. */
  invalidateLead(): void {
    this.#leadMs = undefined;
  }

  /** Whether the local wall clock has jumped since the last call. Called at each tick. */
  detectJump(): boolean {
    const { wallMs, monotonicMs } = this.#queue.now;
    const zeroMs = wallMs - monotonicMs;
    const hasJumped = Math.abs(zeroMs - (this.#zeroMs ?? zeroMs)) >= JUMP_MS_MIN;
    this.#zeroMs = zeroMs;
    return hasJumped;
  }

  /** Warns of clocks that differ too much. Called at each tick. */
  warnOfSkew(): void {
    this.#clockWatch.tick(this.#queue.now.monotonicMs, () => this.#liveOffsets());
  }

  /**
   * The milliseconds by which the local clock is ahead of the median of the live peers' clocks; 0 while no
   * such clock is known. Cached until the next tick, heartbeat or link change, since every put needs the
   * value.
   */
  leadMs(): number {
    return this.#leadMs ??= this.computeLeadMs();
  }

  /**
   * The time that decides whether values have expired: the clocks of most members have passed it. It is 0
   * until most of them have been heard. An arrow function, because it is passed on as a callback.
   */
  readonly agreedWallMs = (): number => this.#readings.passedMs(this.#queue.now, this.#clockCount());

  /** The time from which a TTL is measured. */
  ttlStart(): TtlStart {
    const { now } = this.#queue;
    const start = this.#readings.ttlStart(now, this.#clockCount());
    // Never start the TTL before the local time, unless the live peers show that the local clock is too far ahead.
    // The clocks of dead peers are extrapolated with the monotonic clock, which stands still while this machine
    // sleeps. After a sleep those estimates are too early, and the value would expire too soon.
    const isAhead = this.leadMs() > this.#config.settings.clockSkewMaxMs;
    return isAhead ? start : { ...start, wallMs: Math.max(start.wallMs, now.wallMs) };
  }

  /** The wall clock of a member minus the local one; 0 if it is not known. */
  clockOffsetMs(id: ReplicaId): number {
    return this.#readings.offsetMs(id, this.#queue.now) ?? 0;
  }

  /** Like `clockOffsetMs`, but undefined if the offset is not known. */
  knownOffsetMs(id: ReplicaId): number | undefined {
    return this.#readings.offsetMs(id, this.#queue.now);
  }

  /** The peers whose clocks have not been heard since the start. */
  unheardClocks(): ReplicaId[] {
    return [...this.#peers.keys()].filter((id) => !this.#readings.has(id));
  }

  /**
   * The number of members whose clocks count. An added member counts once it has been heard, so that one
   * that never starts does not stop expiry (HAZARD H28).
   */
  #clockCount(): number {
    if (!this.#knowsAddedMembers()) return this.#peers.size + 1;
    let count = 1;
    for (const [id, { epochs }] of this.#peers) if (epochs.length > 0 || this.#readings.has(id)) count++;
    return count;
  }

  /**
   * Whether the local clock could be checked. A machine may boot with a wrong clock, so a peer must have
   * reported its time, or the process must have run long enough for the clock to be synchronized. A replica
   * without peers always trusts its clock.
   */
  get isTimeConfirmed(): boolean {
    return this.#readings.count > 1 || this.#peers.size === 0 || this.#queue.now.monotonicMs >= CLOCK_SET_MS;
  }

  /** Computes `leadMs` without touching its cache. `status` uses this, so that it cannot affect the next put. */
  computeLeadMs(): number {
    const offsets = [...this.#liveOffsets().values()];
    if (offsets.length === 0) return 0;
    offsets.sort((a, b) => a - b);
    return -offsets[Math.floor(offsets.length / 2)]!;
  }

  /** The clock offset of each live peer: its clock minus the local clock. */
  #liveOffsets(): Map<ReplicaId, number> {
    const offsets = new Map<ReplicaId, number>();
    for (const id of this.#peers.keys()) {
      const offsetMs = this.#readings.offsetMs(id, this.#queue.now);
      if (offsetMs !== undefined && this.#isAlive(id)) offsets.set(id, offsetMs);
    }
    return offsets;
  }
}
