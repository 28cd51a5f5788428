/** A leader's view of one member: how much of the log it has, and which entries are in flight. @module */
import type { LeaseGrant } from "./messages.ts";

/** The maximum number of appends with entries in flight to one member. Further entries wait. */
const WINDOW = 4;

/** The progress of one member. */
export class Progress {
  /** The member has the leader's log up to this index on disk. */
  match = 0;
  /** The next entry to send. Invariant: greater than `match`. */
  next: number;
  /** The latest ReadIndex round that the member has confirmed (HAZARD H18). */
  round = 0;
  /** The latest round that was sent to the member. */
  sentRound = 0;
  /** The member's latest lease grant in this term (HAZARD H37). */
  grant: LeaseGrant | undefined;
  /** The time of the member's last answer; before the first answer, the time when this object was created. */
  heardMs: number;
  /** The time of the last append to the member, or of the last heartbeat that was skipped (see `isQuiet`). */
  sentMs = -Infinity;
  /** The time of the last append with entries. */
  entriesMs = -Infinity;
  /**
   * Whether the last heartbeat to the member was replaced by a beat: one message for all idle Raft groups that two
   * replicas share. See `Leadership.skipHeartbeat`.
   */
  isQuiet = false;
  /** Whether the member needs entries that the leader's log has dropped, and so gets a snapshot. */
  needsSnapshot = false;
  /**
   * Whether the member gets only heartbeats, and no entries. The code that drives `Raft` sets this field while the
   * member lacks disk space or memory.
   */
  isPaused = false;
  /** How often entries were sent again since the member last acknowledged a new one. */
  resendCount = 0;
  /** Whether the member serves watches, according to `watched` in its last acknowledgement. */
  isWatched = false;
  /** The commit index that the member reaches with the appends that were sent to it. */
  sentCommit = 0;
  /** Appends with entries in flight. Invariant: in ascending order. */
  #inFlight: { readonly first: number; readonly last: number; readonly sentMs: number }[] = [];
  #roundTripMs = 0;
  /** When `match` last grew. */
  #matchedMs = -Infinity;
  /** Whether only one append at a time is sent, until the member acknowledges further entries. */
  #isProbing = false;
  /** The unconfirmed ReadIndex round whose duration is being measured. `#confirmsMs` has the last two results. */
  #timed: { readonly round: number; readonly sentMs: number } | undefined;
  readonly #confirmsMs = [0, 0];

  constructor(next: number, nowMs: number) {
    this.next = next;
    this.heardMs = nowMs;
  }

  /** Whether entries may be sent to the member now. */
  get isReady(): boolean {
    if (this.needsSnapshot || this.isPaused) return false;
    return this.#inFlight.length < (this.#isProbing ? 1 : WINDOW);
  }

  /** The round-trip time of appends with entries, smoothed. */
  get roundTripMs(): number {
    return this.#roundTripMs;
  }

  /**
   * The index up to which the member probably has the log. That is `match` while entries are in flight or a snapshot is
   * needed. Otherwise it is the entry before `next`, even if the member has not acknowledged that entry.
   */
  get presumedMatch(): number {
    return this.needsSnapshot || this.#inFlight.length > 0 ? this.match : this.next - 1;
  }

  /** The first entry that was sent and is not acknowledged. */
  get oldestInFlight(): number | undefined {
    return this.#inFlight[0]?.first;
  }

  /**
   * The time since which the oldest append in flight has been first in line: the time when it was sent, or when the
   * member last acknowledged new entries, whichever is later.
   */
  get waitingSinceMs(): number {
    return Math.max(this.#matchedMs, this.#inFlight[0]?.sentMs ?? -Infinity);
  }

  /** Whether the oldest append in flight should have been answered by now. */
  isOverdue(nowMs: number, timeoutMs: number): boolean {
    const first = this.#inFlight[0];
    return first !== undefined && nowMs - first.sentMs >= Math.max(timeoutMs, 2 * this.#roundTripMs);
  }

  /**
   * Whether commits should not depend on this member at present, because it is catching up, is paused, or has an
   * overdue append.
   */
  isLate(nowMs: number, timeoutMs: number): boolean {
    return this.needsSnapshot || this.isPaused || this.#isProbing || this.isOverdue(nowMs, timeoutMs);
  }

  /**
   * How long the member takes to confirm a ReadIndex round. This is the shorter of the last two measurements, so that a
   * single late answer has no effect.
   */
  get confirmMs(): number {
    return Math.min(...this.#confirmsMs);
  }

  /** Whether a round has been unconfirmed for at least `timeoutMs`, and for at least twice the member's usual time. */
  isRoundOverdue(nowMs: number, timeoutMs: number): boolean {
    const usualMs = Math.max(...this.#confirmsMs, this.#roundTripMs);
    return this.#timed !== undefined && nowMs - this.#timed.sentMs >= Math.max(timeoutMs, 2 * usualMs);
  }

  onRoundSent(round: number, nowMs: number): void {
    this.sentRound = round;
    if (round > this.round) this.#timed ??= { round, sentMs: nowMs };
  }

  onRoundConfirmed(round: number, nowMs: number): void {
    this.round = Math.max(this.round, round);
    if (this.#timed === undefined || round < this.#timed.round) return;
    // Record the time only if the answer is for the measured round. An answer to a later round means that a message was
    // lost, which says nothing about the member's speed.
    if (round === this.#timed.round) {
      this.#confirmsMs.shift();
      this.#confirmsMs.push(nowMs - this.#timed.sentMs);
    }
    this.#timed = undefined;
  }

  /**
   * Records that an append that ends at index `last` has carried the commit index `commit`. `sentCommit` may stay below
   * `commit`, because the member commits only entries that it has.
   */
  onCommitSent(commit: number, last: number): void {
    this.sentCommit = Math.max(this.sentCommit, Math.min(commit, Math.max(last, this.match)));
  }

  onGrant(grant: LeaseGrant | undefined): void {
    if (grant === undefined) return;
    if (grant.sent.monotonic_ms >= (this.grant?.sent.monotonic_ms ?? 0)) this.grant = grant;
  }

  /** Entries up to `last` were sent. */
  onSent(last: number, nowMs: number): void {
    this.sentMs = nowMs;
    if (last < this.next) return;
    this.entriesMs = nowMs;
    this.#inFlight.push({ first: this.next, last, sentMs: nowMs });
    this.next = last + 1;
  }

  /** The member has all entries up to `match`. */
  onMatch(match: number, nowMs: number): void {
    if (match <= this.match) return;
    this.#isProbing = false;
    this.resendCount = 0;
    this.match = match;
    this.#matchedMs = nowMs;
    this.next = Math.max(this.next, match + 1);
    while (this.#inFlight.length > 0 && this.#inFlight[0]!.last <= match) {
      const { sentMs } = this.#inFlight.shift()!;
      this.#roundTripMs += (nowMs - sentMs - this.#roundTripMs) / 8;
    }
  }

  /** The member's log does not match at `index`. Moves `next` back, but never to `match` or below. */
  onRejected({ index, next }: { readonly index: number; readonly next: number }): void {
    // Ignore a stale rejection: `next` has already moved back, or the entry has since been acknowledged.
    if (index >= this.next || index <= this.match) return;
    this.next = Math.max(this.match + 1, Math.min(next, index));
    this.#inFlight = [];
    this.#isProbing = true;
  }

  /** Moves `next` back, so that entries whose acknowledgement is overdue are sent again. */
  resend(): void {
    // Resending starts at the oldest append in flight, not at `match`. Why: `match` is 0 until the member has
    // answered once, and the leader's log may not go back that far.
    this.next = Math.max(this.match + 1, this.#inFlight[0]?.first ?? 0);
    this.resendCount++;
    this.#inFlight = [];
    this.#isProbing = true;
  }

  /** Records that the member has stored a snapshot up to `index`, or does not need the snapshot. */
  onSnapshot(index: number, nowMs: number, { isStored }: { readonly isStored: boolean }): void {
    this.needsSnapshot = false;
    this.resendCount = 0;
    this.#inFlight = [];
    if (isStored) this.onMatch(index, nowMs);
    // Continue after the snapshot even if the member did not need it. Such a member reports its last matching entry
    // when the next entries arrive.
    this.next = Math.max(this.match, index) + 1;
    this.#isProbing = true;
  }
}
