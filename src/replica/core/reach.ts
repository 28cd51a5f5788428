/**
 * Collects, for `status`, reports on whether live peers can reach the peers that this replica cannot. A peer
 * that other replicas can reach is probably not down.
 * @module
 */
import type { ReplicaId } from "../../membership/replica_id.ts";

/** How long a `status` request waits for the answers. The wait ends at the first tick after this time. */
const WAIT_MS = 100;

/** Collects the answers of the live peers about the peers that this replica cannot reach. */
export class Reach {
  /**
   * For each peer that has answered: the members that the peer can reach but this replica cannot. Cleared
   * after the waiting requests are answered.
   */
  readonly #reached = new Map<ReplicaId, readonly ReplicaId[]>();
  /** The peers that have not answered yet. */
  #awaited: Set<ReplicaId> = new Set();
  #deadlineMs = 0;
  /** The requests that wait for the answers. */
  #waiting: (() => void)[] = [];

  /**
   * Calls `then` when the peers have answered, at the latest at the first tick after `WAIT_MS`. Returns
   * whether the peers must be asked: false if an earlier request already waits for their answers.
   */
  wait(peers: readonly ReplicaId[], nowMs: number, then: () => void): boolean {
    this.#waiting.push(then);
    if (this.#waiting.length > 1) return false;
    this.#awaited = new Set(peers);
    this.#deadlineMs = nowMs + WAIT_MS;
    return true;
  }

  /** Records the answer of a peer. */
  onAnswer(from: ReplicaId, reached: readonly ReplicaId[]): void {
    if (!this.#awaited.delete(from)) return;
    this.#reached.set(from, reached);
    if (this.#awaited.size === 0) this.#end();
  }

  /** Ends the wait at its deadline. */
  tick(nowMs: number): void {
    if (this.#waiting.length > 0 && nowMs >= this.#deadlineMs) this.#end();
  }

  /** The peers that can reach `id` although this replica cannot, in id order. */
  reachedBy(id: ReplicaId): ReplicaId[] {
    return [...this.#reached].flatMap(([peer, reached]) => reached.includes(id) ? [peer] : []).sort();
  }

  #end(): void {
    this.#awaited.clear();
    for (const then of this.#waiting.splice(0)) then();
    this.#reached.clear();
  }
}
