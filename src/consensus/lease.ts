/**
 * A leader lease lets the leader answer reads without a ReadIndex round (Raft thesis, 6.4.1; HAZARD H37).
 *
 * **Idea.** A follower *grants* the lease: for a while it will neither stand for election nor vote. While a majority is
 * bound by such grants, no other leader can be elected, so the leader's state is the latest one.
 *
 * ```
 * leader    ──┬──────────────── lease ───────────────┬─margin─┬──▶
 *      append │ sent = t                ▲            t + 0.9 P
 *             ▼                         │ appended, grant = { sent: t, ms: P }
 * follower  ─────┬──────────────────────┴─── grant ──────────────┬──▶
 *                arrival                                         arrival + P
 * ```
 *
 * Each side measures a duration on its own clock. The clocks need not agree, but must run at nearly the same rate.
 *
 * **Pitfalls.**
 * - The leader counts from the time at which it sent the request, because an answer may be arbitrarily late.
 * - A monotonic clock stops while its machine sleeps. That only prolongs a grant, but would also prolong a lease,
 *   so the leader asks its wall clock too.
 * - A restart forgets the grant. So a member stores that it grants leases before it first does so, and from
 *   then on waits out the longest grant after each start.
 * - Voters ignore their grants in a leadership transfer. `timeout_now` may arrive at any later time, so its sender
 *   has no lease for the rest of its term.
 * @module
 */
import { GRANT_MS_MAX, type LeaseGrant, type LeaseRequest } from "./messages.ts";

/**
 * The fraction of a grant's duration that the leader relies on. The rest allows for clocks that run at different rates.
 */
export const LEASE_SHARE = 0.9;

/**
 * If the wall clock has advanced less than the monotonic clock by more than this time, it was set back. The leader then
 * does not rely on the grant, because the wall clock could no longer reveal that the machine has slept.
 */
const SET_BACK_MS = 20;

/** The readings of a machine's two clocks. */
interface Now {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** What a group needs for leases. */
export interface LeaseOptions {
  /** Whether leaders use a lease. May change at any time. */
  isOn(): boolean;
  /** The time of the present event. `monotonicMs` comes from the same clock as the `nowMs` that `Raft` gets. */
  now(): Now;
}

export function leaseRequestAt({ monotonicMs, wallMs }: Now): LeaseRequest {
  return { monotonic_ms: Math.floor(monotonicMs), wall_ms: Math.floor(wallMs) };
}

/** For how much longer the leader may rely on a grant; zero or negative if the leader may not rely on it. */
export function leftMsOf(grant: LeaseGrant | undefined, now: Now): number {
  if (grant === undefined) return 0;
  const monotonicMs = now.monotonicMs - grant.sent.monotonic_ms;
  const wallMs = now.wallMs - grant.sent.wall_ms;
  if (wallMs < monotonicMs - SET_BACK_MS) return 0;
  return LEASE_SHARE * grant.ms - Math.max(monotonicMs, wallMs);
}

/** Tracks until when a member is bound by the leases that it has granted, in any term. */
export class LeaseGrants {
  readonly #ms: number;
  readonly #startedMs: number;
  readonly #mayHaveGranted: () => boolean;
  #untilMs = -Infinity;

  /**
   * `mayHaveGranted` tells whether the member may have granted a lease before it started at `startedMs`. If so, the
   * member stays bound for `GRANT_MS_MAX` after the start.
   */
  constructor({ electionTimeoutMs, startedMs, mayHaveGranted }: {
    readonly electionTimeoutMs: number;
    readonly startedMs: number;
    readonly mayHaveGranted: () => boolean;
  }) {
    this.#ms = Math.min(GRANT_MS_MAX, electionTimeoutMs);
    this.#startedMs = startedMs;
    this.#mayHaveGranted = mayHaveGranted;
  }

  /** Until this time the member neither starts an election nor votes, except in a leadership transfer. */
  get untilMs(): number {
    return Math.max(this.#untilMs, this.#mayHaveGranted() ? this.#startedMs + GRANT_MS_MAX : -Infinity);
  }

  /**
   * Grants a lease that binds this member from `nowMs` on. Returns the grant, which goes into the answer to the leader.
   */
  make(sent: LeaseRequest, nowMs: number): LeaseGrant {
    this.#untilMs = nowMs + this.#ms;
    return { sent, ms: this.#ms };
  }
}
