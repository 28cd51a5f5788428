/** The election timer of one member. @module */
import type { Random } from "../base/random.ts";

/** A shortened wait ends within one fifth of the election timeout. */
const SHORTENED_BY = 5;

/**
 * The cause of an election. `founding`: the group has just been created. `accepted_loss`: an operator has forced the
 * group to continue from this member's copy, and accepted that writes may be lost.
 */
export type ElectionCause = "silence" | "broken_connection" | "handover" | "founding" | "accepted_loss";

/** Decides when a member without a leader starts an election. */
export class ElectionTimer {
  /** The cause of the next election. On a leader, the cause of the election that the leader won. */
  cause: ElectionCause = "silence";
  readonly #timeoutMs: number;
  readonly #random: Random;
  #heardMs = -Infinity;
  #expiresMs = Infinity;

  /**
   * The timer usually runs for one to two timeouts, chosen at random, so that two members seldom start an
   * election at the same time (Raft, 5.2).
   */
  constructor(timeoutMs: number, random: Random) {
    this.#timeoutMs = timeoutMs;
    this.#random = random;
  }

  /** Records a message from the leader, and restarts the timer. */
  onLeaderHeard(nowMs: number): void {
    this.cause = "silence";
    this.#heardMs = nowMs;
    this.restart(nowMs);
  }

  /**
   * Whether the last message from the leader arrived less than one timeout ago, and `shorten` was not called
   * since. If so, this member refuses candidates of later terms, unless the leader requested the election
   * (thesis, 4.2.3).
   */
  hasLeader(nowMs: number): boolean {
    return nowMs - this.#heardMs < this.#timeoutMs;
  }

  /** When the timer expires; 0 if it is not running yet. */
  get expiresMs(): number {
    return this.#expiresMs === Infinity ? 0 : this.#expiresMs;
  }

  /** The time until the timer expires, as a fraction of the longest wait, which is two timeouts. */
  partLeft(nowMs: number): number {
    return Math.max(0, this.expiresMs - nowMs) / (2 * this.#timeoutMs);
  }

  /** Whether to start an election now. Starts the timer if not already running. */
  isExpired(nowMs: number): boolean {
    if (this.#expiresMs === Infinity) this.restart(nowMs);
    return nowMs >= this.#expiresMs;
  }

  restart(nowMs: number): void {
    this.#expiresMs = nowMs + this.#timeoutMs + this.#random.below(this.#timeoutMs);
  }

  /**
   * Delays the timer by at least the usual duration of an election, because another member has started one.
   */
  postpone(nowMs: number): void {
    const partMs = Math.floor(this.#timeoutMs / SHORTENED_BY);
    this.#expiresMs = Math.max(this.#expiresMs, nowMs + partMs + this.#random.below(partMs + 1));
  }

  /** Makes the timer expire at a random time shortly after `untilMs`. */
  waitUntil(untilMs: number): void {
    this.#expiresMs = untilMs + this.#random.below(Math.floor(this.#timeoutMs / SHORTENED_BY / 2) + 1);
  }

  /** Shortens the wait, because there is probably no leader. */
  shorten(nowMs: number, cause: ElectionCause): void {
    this.cause = cause;
    this.#heardMs = -Infinity;
    this.#expiresMs = Math.min(
      this.#expiresMs,
      nowMs + this.#random.below(Math.floor(this.#timeoutMs / SHORTENED_BY) + 1),
    );
  }
}
