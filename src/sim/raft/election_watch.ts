/** Checks the terms, votes, campaigns and lease grants of one member against its messages and its disk. @module */
import type { MemberName, Vote, VoteRequest } from "../../consensus/messages.ts";
import type { Role } from "../../consensus/raft_options.ts";
import type { HardState } from "../../consensus/saves.ts";
import type { GroupBody } from "../../messages/group.ts";
import { goesBack, isSameMember } from "./stored_group.ts";
import { holdsForMost, type Received, type Watched } from "./watched.ts";

export class ElectionWatch {
  readonly #watched: Watched;
  #state: HardState;
  #role: Role = "follower";
  /** The votes and pre-votes that this member has been granted, as `ballotName` names them. */
  readonly #granted = new Set<string>();
  /** When each request for a lease first arrived in this term, by the leader's time of sending. */
  readonly #leaseArrivalsMs = new Map<number, number>();
  /** The last request for a vote or pre-vote. */
  #request: VoteRequest | undefined;
  /** The term in which this member stands because its leader has told it to. */
  #transferTerm: number | undefined;

  constructor(watched: Watched) {
    const { raft, member: { identity }, disk: { member: stored }, report } = watched;
    this.#watched = watched;
    this.#state = raft.state;
    if (stored === undefined || identity.isExcluded) return;
    if (isSameMember(stored, identity.record(raft.state)) && goesBack(stored, raft.state)) {
      report("a member starts without its stored term and vote", `term ${stored.term}`);
    }
  }

  onHandled(received: Received | undefined): void {
    const { raft, report, now } = this.#watched;
    const { state, role } = raft;
    const before = this.#state;
    const isNewTerm = state.term !== before.term;
    if (goesBack(before, state)) {
      report("a term or vote has gone back", `term ${before.term}, then term ${state.term}`);
    }
    if (isNewTerm) this.#leaseArrivalsMs.clear();
    const body = received?.body;
    if (body?.kind === "vote") this.#onVote(received!.from, body);
    if (body?.kind === "request_vote") this.#request = body;
    const isAnswer = body?.kind === "appended" || (body?.kind === "vote" && !body.granted);
    if (isAnswer && body.term > state.term) report("a member ignores a later term", `term ${body.term}`);
    if (body?.kind === "append" && body.term === state.term && body.lease !== undefined) {
      const sentMs = body.lease.monotonic_ms;
      if (!this.#leaseArrivalsMs.has(sentMs)) this.#leaseArrivalsMs.set(sentMs, now().monotonicMs);
    }
    if (state.vote !== undefined && (isNewTerm || before.vote === undefined)) {
      if (state.vote === this.#watched.self) this.#checkCampaign(body, before.term);
      else this.#checkVote(state.vote, received);
    }
    if (role === "pre_candidate" && this.#role === "follower") this.#checkMayStand();
    if (role === "leader" && this.#role !== "leader") this.#checkVictory();
    this.#state = state;
    this.#role = role;
  }

  onSend(to: readonly MemberName[], body: GroupBody): void {
    const { self, disk, group, report } = this.#watched;
    if (body.kind === "request_vote") this.#checkRequest(body);
    if (body.kind === "vote" && body.granted && !body.pre && !this.#isStored(body.term, to[0]!)) {
      report("a vote is sent before it is on disk", `for ${to[0]} in term ${body.term}`);
    }
    if (body.kind === "vote" && body.granted && body.pre) this.#checkLogOf(to[0]!, this.#request!);
    if (body.kind !== "appended" || body.promise === undefined) return;
    const detail = `term ${body.term}`;
    if (!disk.member?.grantsLeases) report("a lease is granted before the disk says so", detail);
    const arrivalMs = this.#leaseArrivalsMs.get(body.promise.sent.monotonic_ms);
    if (arrivalMs === undefined) {
      return report("a lease is granted that the leader has not asked for", detail);
    }
    group.boundUntilMs.set(self, Math.max(arrivalMs + body.promise.ms, group.boundUntilMs.get(self) ?? 0));
  }

  #onVote(from: MemberName, vote: Vote): void {
    const { raft, now, report } = this.#watched;
    if (vote.granted) this.#granted.add(ballotName(from, vote));
    if (raft.role !== "candidate") return;
    const isCounted = raft.election(now().monotonicMs).answers[raft.log.membership.voters.indexOf(from)];
    if (isCounted && !this.#granted.has(ballotName(from, { term: raft.term }))) {
      report("a candidate counts a vote of another election", `from ${from} in term ${raft.term}`);
    }
  }

  #checkLogOf(
    candidate: MemberName,
    { term, last_term: lastTerm, last_index: lastIndex }: VoteRequest,
  ): void {
    const { raft: { log }, report } = this.#watched;
    const ownTerm = log.termAt(log.lastIndex)!;
    if (lastTerm < ownTerm || (lastTerm === ownTerm && lastIndex < log.lastIndex)) {
      report("a member votes for a log that is behind its own", `for ${candidate} in term ${term}`);
    }
  }

  #isStored(term: number, vote: MemberName): boolean {
    const { member } = this.#watched.disk;
    return member?.term === term && member.vote === vote;
  }

  get #isBound(): boolean {
    const { self, group, now } = this.#watched;
    return now().monotonicMs < (group.boundUntilMs.get(self) ?? 0);
  }

  #checkVote(candidate: MemberName, received: Received | undefined): void {
    const { raft: { term }, member, report } = this.#watched;
    const detail = `for ${candidate} in term ${term}`;
    const request = received?.from === candidate ? received.body : undefined;
    if (request?.kind !== "request_vote" || request.pre || request.term !== term) {
      return report("a member votes without a request of its term", detail);
    }
    this.#checkLogOf(candidate, request);
    if (member.identity.isExcluded) report("an excluded member votes", detail);
    if (this.#isBound && !request.transfer) report("a member votes during its lease grant", detail);
  }

  #checkCampaign(cause: GroupBody | undefined, termBefore: number): void {
    const { raft: { term }, report } = this.#watched;
    const detail = `term ${term}`;
    if (cause?.kind === "timeout_now") {
      if (cause.term !== termBefore) report("a member takes over from the leader of another term", detail);
      this.#transferTerm = term;
      return this.#checkMayStand();
    }
    if (this.#isBound) report("a member stands for election during its lease grant", detail);
    if (!this.#hasMajority({ term, pre: true })) report("a member stands without enough pre-votes", detail);
  }

  #checkMayStand(): void {
    const { self, raft: { term, log, commit }, member, report } = this.#watched;
    if (member.identity.isExcluded || member.applied.isIncomplete) {
      report("a member stands for election without a sound and complete copy", `term ${term}`);
    }
    const isVoter = [log.membership, log.membershipAt(commit)].some(({ voters }) => voters.includes(self));
    // A member that has just restarted may not know that the change before the last one is committed.
    if (!isVoter && !log.membershipAt(log.membershipIndex - 1).voters.includes(self)) {
      report("a member that is no voter stands for election", `term ${term}`);
    }
  }

  #checkRequest({ term, last_index: index, last_term: lastTerm, transfer }: VoteRequest): void {
    const { raft: { log }, report } = this.#watched;
    if (index > log.lastIndex || (log.termAt(index) ?? lastTerm) !== lastTerm) {
      report("a candidate claims an entry that it lacks", `entry ${index} of term ${lastTerm}`);
    }
    if (transfer && term !== this.#transferTerm) {
      report("a candidate claims a transfer that no leader has begun", `term ${term}`);
    }
  }

  #checkVictory(): void {
    const { raft: { term }, report } = this.#watched;
    if (!this.#hasMajority({ term })) {
      report("a member leads without the votes of a majority", `term ${term}`);
    }
  }

  /** The member's own vote counts only if it is on disk. */
  #hasMajority(ballot: Pick<Vote, "term" | "pre">): boolean {
    const { self, raft } = this.#watched;
    const hasOwn = ballot.pre === true || this.#isStored(ballot.term, self);
    return holdsForMost(
      raft.log.membership,
      (voter) => voter === self ? hasOwn : this.#granted.has(ballotName(voter, ballot)),
    );
  }
}

function ballotName(voter: MemberName, { term, pre }: Pick<Vote, "term" | "pre">): string {
  return `${voter} ${term} ${pre ?? false}`;
}
