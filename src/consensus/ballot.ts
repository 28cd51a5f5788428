/** The votes in one election. @module */
import type { MemberName, Membership, VoteRequest } from "./messages.ts";
import { isMajority } from "./quorum.ts";

/** A candidate repeats an unanswered request after one fifth of the election timeout. */
const AGAIN_PARTS = 5;

/** A member's election state, as the pictures of a cluster show it. */
export interface ElectionView {
  /**
   * The time left on the election timer, as a fraction of the longest wait; undefined if the member cannot start an
   * election.
   */
  readonly timerPart: number | undefined;
  readonly vote: MemberName | undefined;
  /** During a campaign, whether each voter has granted its vote; undefined for a voter that has not answered. */
  readonly answers: readonly (boolean | undefined)[];
}

/** The votes for one candidate. */
export class VoteTally {
  readonly #candidate: MemberName;
  readonly #votes: Map<MemberName, boolean>;
  readonly request: VoteRequest;
  readonly #againMs: number;
  #askedMs = -Infinity;

  constructor(candidate: MemberName, request: Omit<VoteRequest, "kind">, electionTimeoutMs: number) {
    this.#candidate = candidate;
    this.#votes = new Map([[candidate, true]]);
    this.request = { kind: "request_vote", ...request };
    this.#againMs = electionTimeoutMs / AGAIN_PARTS;
  }

  /**
   * The voters to ask now: those that have not answered (Raft, 5.1). Empty if the last request was recent.
   */
  due({ voters }: Membership, nowMs: number): readonly MemberName[] {
    if (nowMs - this.#askedMs < this.#againMs) return [];
    this.#askedMs = nowMs;
    return voters.filter((voter) => !this.#votes.has(voter));
  }

  answersOf({ voters }: Membership): (boolean | undefined)[] {
    return voters.map((voter) => this.#votes.get(voter));
  }

  onVote(from: MemberName, granted: boolean): void {
    this.#votes.set(from, granted);
  }

  /** The result so far. The candidate's vote for itself counts only if `isOwnSaved` is true. */
  verdict(membership: Membership, { isOwnSaved }: { readonly isOwnSaved: boolean }): "won" | "lost" | "open" {
    const isFor = (voter: MemberName): boolean =>
      this.#votes.get(voter) === true && (isOwnSaved || voter !== this.#candidate);
    if (isMajority(membership, isFor)) return "won";
    return isMajority(membership, (voter) => this.#votes.get(voter) === false) ? "lost" : "open";
  }
}
