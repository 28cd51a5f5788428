/**
 * A replicated register for a value that changes rarely. Each change is one instance of single-decree Paxos
 * (Lamport 2001), so unlike a Raft group, the register needs no leader and no heartbeats.
 *
 * Changes are numbered. Value n determines the voters for change n + 1, so that the membership itself can
 * change. A voter accepts only proposals for the next change. Each answer contains the newest value that the
 * voter knows. A proposer that finds an accepted value must propose it again, because that value may have
 * been chosen.
 *
 * A voter with a new disk may have forgotten a vote, and so abstains until its vote is restored
 * (`proposer.ts`, HAZARD H17).
 * @module
 */

/** Orders proposals: the higher round wins, and the higher proposer id breaks a tie. */
export interface Ballot {
  readonly round: number;
  readonly by: string;
}

/** A value that a majority has accepted, with the sequence number of its change. */
export interface Chosen<Value> {
  readonly number: number;
  readonly value: Value;
}

/** The state of a voter, which must be on disk before an answer is sent. */
export interface VoterState<Value> {
  readonly chosen: Chosen<Value>;
  /** Proposals for the next change are accepted only with this ballot or a greater one. */
  readonly promised?: Ballot;
  /** The last accepted proposal for the next change. */
  readonly accepted?: Proposal<Value>;
  /** Set while a voter with a new disk is not allowed to vote. */
  readonly abstains?: true;
  /** Set if the vote is restored only for the next change. After that the voter abstains again. */
  readonly abstainsLater?: true;
}

/** A proposed value. */
export interface Proposal<Value> {
  readonly ballot: Ballot;
  readonly value: Value;
}

/** A request to a voter. `number` is the sequence number of the change. */
export type VoterQuestion<Value> =
  | { readonly kind: "prepare"; readonly number: number; readonly ballot: Ballot }
  | ({ readonly kind: "accept"; readonly number: number } & Proposal<Value>)
  | { readonly kind: "learn"; readonly chosen: Chosen<Value> };

/** The answer of a voter. */
export interface VoterAnswer<Value> {
  /** The newest value that the voter knows. */
  readonly chosen: Chosen<Value>;
  /** Whether the voter has voted as asked, or has learned a new value. */
  readonly isGranted: boolean;
  readonly abstains?: true;
  readonly promised?: Ballot;
  readonly accepted?: Proposal<Value>;
}

/** Answers a question. Requires: the caller stores the new state before sending the answer. */
export function answerTo<Value>(
  state: VoterState<Value>,
  question: VoterQuestion<Value>,
): { readonly state: VoterState<Value>; readonly answer: VoterAnswer<Value> } {
  const { chosen, promised, accepted, abstains, abstainsLater } = state;
  if (question.kind === "learn") {
    const isNew = question.chosen.number > chosen.number;
    const willAbstain = abstains ?? abstainsLater;
    const next = isNew ? { chosen: question.chosen, ...(willAbstain && { abstains: willAbstain }) } : state;
    return { state: next, answer: { chosen: next.chosen, isGranted: isNew } };
  }
  const { number, ballot } = question;
  const isNext = number === chosen.number + 1;
  const breaksPromise = promised && isBefore(ballot, promised);
  if (!isNext || abstains || breaksPromise) {
    const refusal = {
      chosen,
      isGranted: false,
      ...(abstains && { abstains }),
      ...(promised && { promised }),
    };
    return { state, answer: refusal };
  }
  const next = question.kind === "prepare"
    ? { ...state, promised: ballot }
    : { ...state, promised: ballot, accepted: { ballot, value: question.value } };
  const answer = { chosen, isGranted: true, promised: ballot, ...(accepted && { accepted }) };
  return { state: next, answer };
}

export function isBefore(one: Ballot, other: Ballot): boolean {
  return one.round !== other.round ? one.round < other.round : one.by < other.by;
}
