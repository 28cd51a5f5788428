/**
 * Finds the leader of a strong keyspace when Raft does not name one: on a replica without a copy, during an
 * election, or in a partition.
 *
 * Requests wait in a queue, and only the first one is sent to other replicas, to search on behalf of all. A
 * replica without a copy sends all its requests, unless it has seen a recent sign of an election. A large
 * request never does the search, because its repetitions would delay the votes on a slow link. A small read,
 * the *scout*, searches in its place.
 * @module
 */
import type { ReplicaId } from "../../../membership/replica_id.ts";
import { LARGE_CHARS, type Pending } from "./pending.ts";

/** What one replica has learned about one keyspace's leader from the requests that it forwarded. */
export class LeaderSearch {
  /** The requests that wait for a leader, including the one that asks. */
  readonly waiting = new Set<Pending>();
  /** Whether a scout is pending: a small read that searches for the leader in place of large requests. */
  hasScout = false;
  readonly #isAlive: (id: ReplicaId) => boolean;
  #leader: ReplicaId | undefined;
  #foundMs = -Infinity;
  #guess: ReplicaId | undefined;
  #turn = 0;
  /** When a leader was last found, or a forwarded request last failed. */
  #newsMs = -Infinity;
  #lastAnswered: ReplicaId | undefined;

  constructor(isAlive: (id: ReplicaId) => boolean) {
    this.#isAlive = isAlive;
  }

  /**
   * Returns the replica that answered as the leader or was named as such, and has not failed since. If that replica is
   * no longer alive, forgets it, so that it is not taken for the leader when it returns.
   */
  checkLeader(): ReplicaId | undefined {
    if (this.#leader !== undefined && !this.#isAlive(this.#leader)) this.forget();
    return this.#leader;
  }

  /** Whether no leader was found and no forwarded request has failed since this time. */
  isQuietSince(ms: number): boolean {
    return this.#newsMs < ms;
  }

  /** Whether this is the first small request in the queue, which searches for the leader on behalf of all. */
  isFirst(pending: Pending): boolean {
    for (const each of this.waiting) if (each.chars < LARGE_CHARS) return each === pending;
    return false;
  }

  /**
   * Picks the replica to ask for the leader. The pick stays the same until it fails, so that requests keep
   * their order.
   */
  guess(candidates: readonly ReplicaId[]): ReplicaId | undefined {
    if (this.#guess === undefined || !candidates.includes(this.#guess)) {
      this.#guess = candidates[this.#turn++ % Math.max(1, candidates.length)];
    }
    return this.#guess;
  }

  /**
   * Returns the replica that answered last, if it is alive, and forgets it until the next answer. This sends
   * the next page of a scan to the replica that has the scan's snapshot.
   */
  takeLastAnswered(): ReplicaId | undefined {
    const id = this.#lastAnswered;
    this.#lastAnswered = undefined;
    return id !== undefined && this.#isAlive(id) ? id : undefined;
  }

  onAnswered(id: ReplicaId): void {
    this.#lastAnswered = id;
  }

  onFound(leader: ReplicaId, nowMs: number): void {
    this.#leader = leader;
    this.#newsMs = this.#foundMs = nowMs;
  }

  /** Stops asking a replica that has refused a request or died. */
  onFailed(id: ReplicaId, nowMs: number): void {
    this.#newsMs = nowMs;
    this.#avoid(id);
  }

  #avoid(id: ReplicaId): void {
    if (id === this.#leader) this.forget();
    if (id === this.#guess) this.#guess = undefined;
  }

  /**
   * Handles a refusal that does not say who leads, as from a replica that is starting, overloaded or full. Stops asking
   * that replica, because another one may serve.
   *
   * Also clears `#newsMs`. While that time is recent, `Targets.pick` suspects an election, and lets one request search
   * for the leader while the others wait. If no replica can serve, they would wait only to be refused one by one. With
   * the time cleared, a replica that has no copy of the keyspace sends all its requests at once.
   */
  onUnable(id: ReplicaId): void {
    this.#newsMs = -Infinity;
    this.#avoid(id);
  }

  /**
   * Stops asking a replica that has not answered an attempt sent at `sentMs`. A leader that was confirmed
   * after that time is kept, because only a message was lost.
   */
  onTimeout(id: ReplicaId, sentMs: number, nowMs: number): void {
    if (id !== this.#leader || this.#foundMs <= sentMs) this.onFailed(id, nowMs);
  }

  forget(): void {
    this.#leader = undefined;
  }
}
