/**
 * Gossip tells members which other members are alive.
 *
 * Each member increments its own heartbeat count. A heartbeat carries the newest counts that its sender
 * knows, each with its age. A member thus learns within a few heartbeats that another member is alive,
 * without a direct message. The usual heartbeat rate of a member does not depend on the cluster size.
 *
 * Ages and counts are both needed. Why: without ages, a count that passed through many members would look
 * new, and a dead member would be detected late. Ages do not include the transit time of messages, so without
 * counts two members could confirm each other's old reports forever.
 * @module
 */
import type { ReplicaId } from "./replica_id.ts";

/**
 * The newest heartbeat count of each member in `ids`, and its age in milliseconds.
 * Invariant: all three lists have the same length.
 */
export interface HeartbeatCounts {
  readonly ids: readonly string[];
  readonly counts: readonly number[];
  readonly ages: readonly number[];
}

/**
 * The number of peers that a member sends heartbeats to in each interval. On average a member receives as
 * many heartbeats, and answers them. With the default interval an idle member sends up to 16 messages per second.
 */
const PARTNERS = 2;

/** The time in which a member sends one heartbeat to each of its peers. */
export function roundMs(peerCount: number, intervalMs: number): number {
  return Math.ceil(peerCount / PARTNERS) * intervalMs;
}

/** One member's knowledge about the others. Times are monotonic milliseconds. */
export class Gossip {
  /** All members, including the local member. */
  readonly #ids: readonly ReplicaId[];
  readonly #indexes: ReadonlyMap<ReplicaId, number>;
  readonly #self: number;
  /** By index: the newest known count of each member; 0 if no count is known. */
  readonly #counts: number[];
  /**
   * By index: the approximate local time at which each member produced its newest known count; `-Infinity` if
   * no count is known.
   */
  readonly #lastHeartbeatMs: number[];
  #intervalMs: number;
  readonly #draw: () => number;
  /** The peers that have not been selected yet in the current gossip round. */
  #round: ReplicaId[] = [];
  #turnMs = -Infinity;

  /**
   * `draw` returns a random integer from 0 to 2^32 − 1. `before` is the instance from before a change of the
   * members, whose counts are kept.
   */
  constructor(
    options: {
      readonly selfId: ReplicaId;
      readonly peerIds: readonly ReplicaId[];
      readonly intervalMs: number;
      readonly draw: () => number;
    },
    before?: Gossip,
  ) {
    this.#ids = [options.selfId, ...options.peerIds].sort();
    this.#indexes = new Map(this.#ids.map((id, index) => [id, index]));
    this.#self = this.#indexes.get(options.selfId)!;
    this.#counts = this.#ids.map((id) => (before && before.#counts[before.#indexes.get(id) ?? -1]) ?? 0);
    this.#lastHeartbeatMs = this.#ids.map((id) => before?.lastHeartbeatMs(id) ?? -Infinity);
    this.#intervalMs = options.intervalMs;
    this.#draw = options.draw;
  }

  /** Changes the heartbeat interval, also for the pause that is in progress. */
  changeInterval(intervalMs: number): void {
    this.#intervalMs = intervalMs;
  }

  /**
   * Increments the local count, and returns the gossip for a heartbeat. The local count is at least `wallMs`,
   * rounded down, because it must be greater after a restart than before. With `isBrief`, the gossip has only the
   * local member's count.
   */
  tell(nowMs: number, wallMs: number, { isBrief = false } = {}): HeartbeatCounts {
    this.#counts[this.#self] = Math.max(this.#counts[this.#self]! + 1, Math.floor(wallMs));
    this.#lastHeartbeatMs[this.#self] = nowMs;
    if (isBrief) return { ids: [this.#ids[this.#self]!], counts: [this.#counts[this.#self]!], ages: [0] };
    // A member whose count is unknown has the count 0, which receivers ignore.
    const ages = this.#lastHeartbeatMs.map((lastHeartbeatMs) =>
      lastHeartbeatMs === -Infinity ? 0 : Math.round(nowMs - lastHeartbeatMs)
    );
    return { ids: this.#ids, counts: [...this.#counts], ages };
  }

  /** Merges the gossip in a heartbeat. */
  hear({ ids, counts, ages }: HeartbeatCounts, nowMs: number): void {
    for (let i = 0; i < ids.length; i++) {
      // Tries the same index first. Why: the sender nearly always has the same members, in the same order.
      const index = ids[i] === this.#ids[i] ? i : this.#indexes.get(ids[i]!);
      // Adopt any greater count, even for the local member. A greater count for the local member is from before its
      // restart, and its next count must be higher still.
      if (index === undefined || counts[i]! <= this.#counts[index]!) continue;
      this.#counts[index] = counts[i]!;
      this.#lastHeartbeatMs[index] = nowMs - ages[i]!;
    }
  }

  /** The age of a member's newest known count, in milliseconds; `Infinity` if no count is known. */
  ageMs(id: ReplicaId, nowMs: number): number {
    return nowMs - this.lastHeartbeatMs(id);
  }

  /** A member's newest known count; 0 if none is known. */
  countOf(id: ReplicaId): number {
    return this.#counts[this.#indexes.get(id) ?? -1] ?? 0;
  }

  /** When a member made its newest known count; `-Infinity` if no count is known. */
  lastHeartbeatMs(id: ReplicaId): number {
    return this.#lastHeartbeatMs[this.#indexes.get(id) ?? -1] ?? -Infinity;
  }

  /**
   * The peers to gossip with now. Every peer is selected once before any peer is selected again (SWIM,
   * section 4.3).
   */
  partners(nowMs: number, mayTalk: (id: ReplicaId) => boolean): ReplicaId[] {
    const partners: ReplicaId[] = [];
    const pauseMs = this.#intervalMs / PARTNERS;
    // Catch up on at most one interval. Why: after a process pause, sending all missed heartbeats would cause
    // a burst.
    this.#turnMs = Math.max(this.#turnMs, nowMs - PARTNERS * pauseMs);
    while (this.#turnMs + pauseMs <= nowMs) {
      this.#turnMs += pauseMs;
      const partner = this.#next(mayTalk);
      if (partner === undefined) break;
      if (!partners.includes(partner)) partners.push(partner);
    }
    return partners;
  }

  /** The time at which `partners` selects the next peer. */
  get turnMs(): number {
    return this.#turnMs + this.#intervalMs / PARTNERS;
  }

  /**
   * Called while gossip pauses. Drops the heartbeats that have become due in the meantime, except one, so that
   * `partners` does not return a burst of peers when gossip resumes.
   */
  skip(nowMs: number): void {
    this.#turnMs = Math.max(this.#turnMs, nowMs - this.#intervalMs / PARTNERS);
  }

  #next(mayTalk: (id: ReplicaId) => boolean): ReplicaId | undefined {
    for (let tries = 0; tries < 2 * this.#ids.length; tries++) {
      if (this.#round.length === 0) this.#round = this.#ids.filter((_, index) => index !== this.#self);
      const index = Math.floor(this.#draw() / 0x1_0000_0000 * this.#round.length);
      const [partner] = this.#round.splice(index, 1);
      if (mayTalk(partner!)) return partner;
    }
    return undefined;
  }
}
