/**
 * A leader lease lets the leader answer reads without a ReadIndex round (Raft thesis, 6.4.1; HAZARD H37).
 *
 * **Idea.** A follower promises that for a while it will neither stand for election nor vote. While a majority is
 * bound by such promises, no other leader can be elected, so the leader's state is the latest one.
 *
 * ```
 * leader    ──┬──────────────── lease ───────────────┬─margin─┬──▶
 *      append │ sent = t                ▲            t + 0.9 P
 *             ▼                         │ appended, promise = { sent: t, ms: P }
 * follower  ─────┬──────────────────────┴── promise ─────────────┬──▶
 *                arrival                                         arrival + P
 * ```
 *
 * Each side measures a duration on its own clock. The clocks need not agree, but must run at nearly the same rate.
 *
 * **Pitfalls.**
 * - The leader counts from the time at which it sent the request, because an answer may be arbitrarily late.
 * - A monotonic clock stops while its machine sleeps. That only prolongs a promise, but would also prolong a lease,
 *   so the leader asks its wall clock too.
 * - A restart forgets the promise. So a member stores that it makes promises before it makes the first one, and from
 *   then on waits out the longest promise after each start.
 * - Voters ignore their promises in a leadership transfer. `timeout_now` may arrive at any later time, so its sender
 *   has no lease for the rest of its term.
 * @module
 */
import { type LeasePromise, type LeaseRequest, PROMISE_MS_MAX } from "./messages.ts";

/** The part of a promise that the leader uses. The rest allows for clocks that run at different rates. */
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

/** For how much longer the leader may rely on a promise; not positive if it may not. */
export function leftMsOf(promise: LeasePromise | undefined, now: Now): number {
  if (promise === undefined) return 0;
  const monotonicMs = now.monotonicMs - promise.sent.monotonic_ms;
  const wallMs = now.wallMs - promise.sent.wall_ms;
  if (wallMs < monotonicMs - SET_BACK_MS) return 0;
  return LEASE_SHARE * promise.ms - Math.max(monotonicMs, wallMs);
}

/** The promises of one member, in any term. */
export class Promises {
  readonly #ms: number;
  readonly #startedMs: number;
  readonly #mayHavePromised: () => boolean;
  #untilMs = -Infinity;

  /** `mayHavePromised` is about the time before `startedMs`. */
  constructor({ electionTimeoutMs, startedMs, mayHavePromised }: {
    readonly electionTimeoutMs: number;
    readonly startedMs: number;
    readonly mayHavePromised: () => boolean;
  }) {
    this.#ms = Math.min(PROMISE_MS_MAX, electionTimeoutMs);
    this.#startedMs = startedMs;
    this.#mayHavePromised = mayHavePromised;
  }

  /** Until this time the member neither stands nor votes, except in a leadership transfer. */
  get untilMs(): number {
    return Math.max(this.#untilMs, this.#mayHavePromised() ? this.#startedMs + PROMISE_MS_MAX : -Infinity);
  }

  /** Binds this member from now on, and returns the promise for its answer. */
  make(sent: LeaseRequest, nowMs: number): LeasePromise {
    this.#untilMs = nowMs + this.#ms;
    return { sent, ms: this.#ms };
  }
}
