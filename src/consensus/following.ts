/**
 * The state of this member as a follower: how far its log matches the leader's log, and which entries it has
 * acknowledged. `progress.ts` is the leader's view.
 * @module
 */
import type { Appended, LeaseGrant, MemberName } from "./messages.ts";

/** The state of a follower during one term. */
export class Following {
  /** The latest lease grant to the leader of this term. */
  grant: LeaseGrant | undefined;
  readonly #term: number;
  #matched = 0;
  /** The latest ReadIndex round that the leader has sent. */
  #round = 0;
  #ackedMatch = -1;
  #isAnswerDue = false;
  #rival: MemberName | undefined;

  constructor(term: number) {
    this.#term = term;
  }

  /**
   * Whether this member should delay its own election in favour of `rival`. True at most once per rival and
   * term, because the rival may be unable to win.
   */
  givesWayTo(rival: MemberName): boolean {
    if (this.#rival !== undefined && rival >= this.#rival) return false;
    this.#rival = rival;
    return true;
  }

  /** The log matches the leader's log up to this index. */
  get matched(): number {
    return this.#matched;
  }

  /** Records that the log matches the leader's up to `end`. All entries up to `savedIndex` are on disk. */
  onAppend(end: number, round: number, savedIndex: number): void {
    const isRepeated = end <= this.#matched;
    this.#matched = Math.max(this.#matched, end);
    this.#round = Math.max(this.#round, round);
    // Answer duplicate entries too, even if they are not on disk yet. The first acknowledgement may have been lost. Or
    // the disk is slow, and without any answer the leader would take this member for dead.
    if (end <= savedIndex || isRepeated) this.#isAnswerDue = true;
  }

  /** Records that the log was replaced by a snapshot from the leader that ends at `index`. */
  onSnapshot(index: number): void {
    this.#matched = Math.max(this.#matched, index);
    this.#isAnswerDue = true;
  }

  /** Makes the next call of `answer` return an acknowledgement, even if there is nothing new to acknowledge. */
  hurryAnswer(): void {
    this.#isAnswerDue = true;
  }

  /** The next acknowledgement, if due; otherwise undefined. Requires: the term is on disk. */
  answer(savedIndex: number): Appended | undefined {
    const match = Math.min(this.#matched, savedIndex);
    if (!this.#isAnswerDue && match <= this.#ackedMatch) return undefined;
    this.#isAnswerDue = false;
    this.#ackedMatch = match;
    return { kind: "appended", term: this.#term, match, round: this.#round };
  }

  /** Rejects entries whose previous entry, at `index`, does not match. The leader continues from `next`. */
  reject(index: number, next: number): Appended {
    // A rejection carries round 0. Why: the term may not be on disk yet, and a member may confirm a ReadIndex
    // round only after persisting its term.
    return { kind: "appended", term: this.#term, match: 0, round: 0, rejected: { index, next } };
  }
}
