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

/** The part of a grant that the leader uses. The rest allows for clocks that run at different rates. */
export const LEASE_SHARE = 0.9;

/** A wall clock that has lost more than this time was set back, and may hide a sleep. */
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
  /** The time of the present event. `monotonicMs` is the clock that `Raft` gets too. */
  now(): Now;
}

export function leaseRequestAt({ monotonicMs, wallMs }: Now): LeaseRequest {
  return { monotonic_ms: Math.floor(monotonicMs), wall_ms: Math.floor(wallMs) };
}

/** For how much longer the leader may rely on a grant; not positive if it may not. */
export function leftMsOf(grant: LeaseGrant | undefined, now: Now): number {
  if (grant === undefined) return 0;
  const monotonicMs = now.monotonicMs - grant.sent.monotonic_ms;
  const wallMs = now.wallMs - grant.sent.wall_ms;
  if (wallMs < monotonicMs - SET_BACK_MS) return 0;
  return LEASE_SHARE * grant.ms - Math.max(monotonicMs, wallMs);
}

/** The grants of one member, in any term. */
export class LeaseGrants {
  readonly #ms: number;
  readonly #startedMs: number;
  readonly #mayHaveGranted: () => boolean;
  #untilMs = -Infinity;

  /** `mayHaveGranted` is about the time before `startedMs`. */
  constructor({ electionTimeoutMs, startedMs, mayHaveGranted }: {
    readonly electionTimeoutMs: number;
    readonly startedMs: number;
    readonly mayHaveGranted: () => boolean;
  }) {
    this.#ms = Math.min(GRANT_MS_MAX, electionTimeoutMs);
    this.#startedMs = startedMs;
    this.#mayHaveGranted = mayHaveGranted;
  }

  /** Until this time the member neither stands nor votes, except in a leadership transfer. */
  get untilMs(): number {
    return Math.max(this.#untilMs, this.#mayHaveGranted() ? this.#startedMs + GRANT_MS_MAX : -Infinity);
  }

  /** Binds this member from now on, and returns the grant for its answer. */
  make(sent: LeaseRequest, nowMs: number): LeaseGrant {
    this.#untilMs = nowMs + this.#ms;
    return { sent, ms: this.#ms };
  }
}
