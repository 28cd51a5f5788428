/**
 * The proposer of Paxos for the configuration. It runs this replica's proposals one at a time. A *poll* is one round of
 * questions to the voters, and their answers.
 *
 * A replica that may have forgotten its votes *abstains*. This module also *recovers* the vote of such a replica: it
 * asks all other voters what they have promised and accepted, after which the replica may vote again.
 * @module
 */
import { mark } from "../../base/mark.ts";
import { isSameContent, votersOf } from "../../config/agreed.ts";
import { isDecided, type Poll, type Polls, propose, recoverVote } from "../../consensus/proposer.ts";
import type { Proposal, VoterAnswer } from "../../consensus/register.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Entropy } from "../../ports.ts";
import type { Agreed } from "../../protocol/agreed.ts";
import type { Failure } from "../../protocol/failure.ts";
import { FORCE } from "../../protocol/remedy.ts";
import type { Core } from "../core/core.ts";
import type { Known, VotedMessage } from "../../messages/configuration.ts";
import type { Voter } from "./voter.ts";

/** A proposal that gets no majority is retried for about this long, which is less than the clients' default timeout. */
const PROPOSE_MS = 1500;
const REPEAT_MS = 200;
const POLL_MS = 1000;

/**
 * A round of questions to the voters (a poll) is extended by up to this time while a live voter has not answered,
 * because that voter's disk may be slow.
 */
const SLOW_VOTE_MS = 4000;
const PAUSE_MS_MAX = 100;

/**
 * A replica that may have forgotten its votes must query the other voters before it votes again. It waits this long
 * before it retries, if a voter has answered with a newer configuration that this replica does not adopt.
 */
const OUTDATED_MS = 10_000;

interface Proposed {
  readonly base: Known;
  readonly value: Agreed;
  readonly endMs: number;
  readonly then: (failure: Failure | undefined) => void;
  mayHappen: boolean;
}

interface OpenPoll {
  readonly base: Known;
  readonly poll: Poll<Agreed>;
  readonly round: number;
  readonly answers: Map<ReplicaId, VoterAnswer<Agreed>>;
  readonly endMs: number;
  readonly resume: () => void;
  sentMs: number;
}

export class Proposals {
  readonly #core: Pick<Core, "selfId" | "queue" | "peers" | "nextRequestNumber">;
  readonly #voter: Voter;
  readonly #entropy: Entropy;
  readonly #proposed: Proposed[] = [];
  #open: OpenPoll | undefined;
  /** The greatest round of a ballot for the next change that this replica has heard of. */
  #round = 0;
  #pauseUntilMs = 0;
  /**
   * Set when a voter has answered with a newer configuration than `base`. While this replica still has `base`, it does
   * not try to regain its right to vote (`#recover`) before `untilMs`.
   */
  #outdated: { readonly base: Known; readonly untilMs: number } | undefined;
  /** The proposal that this replica has accepted for the next change, and the time since which it has been waiting. */
  #accepted: { readonly proposal?: Proposal<Agreed> | undefined; sinceMs: number } = { sinceMs: 0 };

  constructor(
    core: Pick<Core, "selfId" | "queue" | "peers" | "nextRequestNumber">,
    voter: Voter,
    entropy: Entropy,
  ) {
    this.#core = core;
    this.#voter = voter;
    this.#entropy = entropy;
  }

  /** The number of proposals without an outcome. */
  get count(): number {
    return this.#proposed.length;
  }

  /** Proposes the successor of the newest configuration. `then` gets no failure if the value was chosen. */
  add(value: Agreed, then: Proposed["then"]): void {
    const endMs = this.#nowMs + PROPOSE_MS;
    this.#proposed.push({ base: this.#voter.chosen, value, endMs, then, mayHappen: false });
    this.tick();
  }

  /**
   * Discards the current round of questions to the voters, so that it starts again. Called when it turns out that the
   * data directory may have forgotten votes, which makes this replica's own answer in that round invalid.
   */
  pollAgain(): void {
    this.#open = undefined;
  }

  onVoted(from: ReplicaId, { round, answer }: VotedMessage): void {
    const open = this.#open;
    if (open?.round !== round) return;
    if (answer.chosen.number > open.base.number && this.#proposed.length === 0) {
      // The voter has a newer configuration, and answers no questions about an outdated one. So pause the attempts to
      // regain this replica's vote. A new replica gets such answers until it is added, since it keeps the configuration
      // from its own file until then.
      this.#outdated = { base: open.base, untilMs: this.#nowMs + OUTDATED_MS };
      this.#open = undefined;
    }
    if (answer.chosen.number !== open.base.number) return;
    if (!open.poll.voters.includes(from) || open.answers.get(from)?.isGranted) return;
    open.answers.set(from, answer);
    if (isDecided(open.poll, open.answers)) open.resume();
  }

  tick(): void {
    const { chosen, latest: { vote } } = this.#voter;
    if (this.#open?.base !== chosen) this.#open = undefined;
    while (this.#proposed.length > 0 && this.#proposed[0]!.base !== chosen) {
      this.#onOvertaken(this.#proposed.shift()!);
    }
    const open = this.#open;
    if (open !== undefined) {
      if (this.#nowMs >= open.endMs + (this.#awaitsLiveVoter(open) ? SLOW_VOTE_MS : 0)) open.resume();
      else if (this.#nowMs - open.sentMs >= REPEAT_MS) this.#ask(open);
    } else if (this.#nowMs >= this.#pauseUntilMs) {
      const isRecovering = vote.abstains && this.#recover();
      if (isRecovering) return;
      if (this.#proposed.length > 0) this.#propose(this.#proposed[0]!);
      else this.#completeAccepted(vote.accepted);
    }
  }

  #awaitsLiveVoter({ poll, answers }: OpenPoll): boolean {
    const { selfId, peers } = this.#core;
    const isLivePeer = (id: ReplicaId): boolean => peers.has(id) && peers.isAlive(id);
    return poll.voters.some((id) => !answers.has(id) && (id === selfId || isLivePeer(id)));
  }

  /**
   * Proposes again a value that this replica has accepted, if no outcome has been learned for `PROPOSE_MS`. The value
   * may have been chosen, and its proposer may have died before telling anyone.
   *
   * A proposal without a format is not completed: it is from version 0.1.0, and may begin a move that this release
   * cannot carry out.
   */
  #completeAccepted(accepted: Proposal<Agreed> | undefined): void {
    if (accepted !== this.#accepted.proposal) this.#accepted = { proposal: accepted, sinceMs: this.#nowMs };
    if (accepted?.value.format === undefined || this.#nowMs - this.#accepted.sinceMs < PROPOSE_MS) return;
    mark("configuration: an accepted change completed");
    this.#accepted.sinceMs = this.#nowMs + PROPOSE_MS;
    this.add(accepted.value, () => {});
  }

  #onOvertaken({ base, value, then, mayHappen }: Proposed): void {
    const { number, value: newest } = this.#voter.chosen;
    // Report success if the newest configuration contains the proposed change. Another proposer may have completed
    // the change, and later steps of its move may have been chosen since.
    if (
      number === base.number + 1 ? isSameContent(newest, value) : mayHappen && isSameTarget(newest, value)
    ) {
      return then(undefined);
    }
    const failure = changedMeanwhile(number);
    then(mayHappen && number > base.number + 1 ? undecided(failure.message) : failure);
  }

  #propose(proposed: Proposed): void {
    const { base, value } = proposed;
    const voters = votersOf(base.value);
    const round = Math.max(this.#round, this.#voter.latest.vote.promised?.round ?? 0) + 1;
    this.#round = round;
    const ballot = { round, by: this.#newName() };
    this.#run(propose({ number: base.number + 1, ballot, voters, value }), (outcome) => {
      if (outcome.kind === "chosen") {
        this.#voter.learn({ number: base.number + 1, value: outcome.value });
        return this.tick();
      }
      mark("configuration: a ballot failed");
      this.#round = outcome.round;
      this.#pause();
      if (this.#nowMs < proposed.endMs) return;
      const isOutbid = outcome.round > round;
      const whoVoted = outcome.granted.length === 0
        ? "none voted"
        : `only ${outcome.granted.join(" ")} voted`;
      const message = isOutbid
        ? "other changes are under way; try again"
        : `a change needs the votes of more than half of ${voters.join(" ")}; ${whoVoted}`;
      this.#proposed.shift();
      const remedy = isOutbid ? undefined : FORCE;
      proposed.then(
        proposed.mayHappen ? undecided(message) : { code: "unavailable", message, ...(remedy && { remedy }) },
      );
    });
  }

  /**
   * Starts to ask the other voters what they have promised and accepted, so that this abstaining replica can vote
   * again. Returns false if that is not possible now, for example because this replica is no voter, or another voter is
   * down.
   */
  #recover(): boolean {
    const { selfId, peers } = this.#core;
    const { vote } = this.#voter.latest;
    if (this.#outdated?.base === this.#voter.chosen && this.#nowMs < this.#outdated.untilMs) return false;
    const voters = votersOf(vote.chosen.value);
    const others = voters.filter((id) => id !== selfId);
    const mayTry = this.#proposed.length === 0 || this.#nowMs < this.#proposed[0]!.endMs - POLL_MS;
    if (!mayTry || others.length === voters.length || !others.every((id) => peers.isAlive(id))) return false;
    this.#run(recoverVote(vote, { by: this.#newName(), others }), (restored) => {
      if (restored === undefined) return this.#pause();
      mark("configuration: a vote restored");
      if (this.#voter.latest.vote === vote) this.#voter.change({ vote: restored });
    });
    return true;
  }

  #run<Result>(polls: Polls<Agreed, Result>, then: (result: Result) => void, answers = new Map()): void {
    const next = polls.next(answers);
    this.#open = undefined;
    if (next.done) return then(next.value);
    const poll = next.value;
    if (poll.question.kind === "accept") this.#proposed[0]!.mayHappen = true;
    const open: OpenPoll = {
      base: this.#voter.chosen,
      poll,
      round: this.#core.nextRequestNumber(),
      answers: new Map(),
      endMs: this.#nowMs + POLL_MS,
      resume: () => open.base === this.#voter.chosen && this.#run(polls, then, open.answers),
      sentMs: 0,
    };
    this.#open = open;
    if (poll.voters.length === 0) open.resume();
    else this.#ask(open);
  }

  #ask(open: OpenPoll): void {
    const { selfId, queue } = this.#core;
    const { base: chosen, round, poll: { voters, question } } = open;
    const silent = voters.filter((id) => !open.answers.has(id));
    open.sentMs = this.#nowMs;
    queue.send(silent.filter((id) => id !== selfId), { type: "vote", round, chosen, question });
    if (!silent.includes(selfId)) return;
    this.#voter.answer(question, (answer) => this.onVoted(selfId, { type: "voted", round, answer }));
  }

  /** Returns a proposer name for a ballot. It has a random part, so that ballots differ even across restarts. */
  #newName(): string {
    return `${this.#core.selfId}.${this.#entropy.uint32()}`;
  }

  /** Delays the next ballot by a random time, so that two proposers do not outbid each other forever. */
  #pause(): void {
    this.#pauseUntilMs = this.#nowMs + this.#entropy.uint32() % PAUSE_MS_MAX;
  }

  get #nowMs(): number {
    return this.#core.queue.now.monotonicMs;
  }
}

function isSameTarget(one: Agreed, other: Agreed): boolean {
  return isSameContent(one.content, other.content) && (one.format ?? 0) >= (other.format ?? 0);
}

function undecided(message: string): Failure {
  return { code: "timeout", message: `${message}; the change may still happen` };
}

/** The failure of a change that is not based on the newest configuration. */
export function changedMeanwhile(number: number): Failure {
  return {
    code: "conflict",
    message:
      `the replica's newest configuration is number ${number}, and the change is based on another one; ` +
      "check it with quartet client config, and try again",
  };
}
