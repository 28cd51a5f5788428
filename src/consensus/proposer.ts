/**
 * The proposer of the register (`register.ts`), and the recovery of a lost vote. Both are generators that yield one
 * poll after the other. The caller sends the poll's question to the voters, and repeats it as needed. When `isDecided`
 * holds, or when the caller's timeout ends, the caller resumes the generator with the answers so far.
 * @module
 */
import {
  type Ballot,
  isBefore,
  type Proposal,
  type VoterAnswer,
  type VoterQuestion,
  type VoterState,
} from "./register.ts";

/** A question to some voters, of which `needed` must agree. */
export interface Poll<Value> {
  readonly voters: readonly string[];
  readonly question: Exclude<VoterQuestion<Value>, { readonly kind: "learn" }>;
  readonly needed: number;
}

/** The answers to a poll, by voter. Requires: all these voters know the same chosen value as the proposer. */
export type VoterAnswers<Value> = ReadonlyMap<string, VoterAnswer<Value>>;

/** A sequence of polls with a result. */
export type Polls<Value, Result> = Generator<Poll<Value>, Result, VoterAnswers<Value>>;

/** The outcome of one ballot. */
export type BallotOutcome<Value> =
  /** A majority has accepted this value, which may be that of another proposer. */
  | { readonly kind: "chosen"; readonly value: Value }
  /**
   * The ballot has failed. `round` is the greatest round that a voter has promised. If `mayHappen` is true, some voters
   * may have accepted the value, so a later ballot may still choose it.
   */
  | {
    readonly kind: "failed";
    readonly granted: readonly string[];
    readonly round: number;
    readonly mayHappen: boolean;
  };

/**
 * The ballot that restores a vote is this many rounds above all known promises. Before losing its disk, the voter may
 * have promised a ballot B that the other voters have not seen yet. The restoring ballot must be greater than B.
 * Otherwise B could still win with the forgotten promise, although another value is chosen.
 */
const RECOVERY_ROUNDS = 1000;

/** Whether further answers to a poll are not worth waiting for. */
export function isDecided<Value>(
  { voters, question, needed }: Poll<Value>,
  answers: VoterAnswers<Value>,
): boolean {
  const isOutbid = needed < voters.length &&
    [...answers.values()].some(({ promised }) => promised && isBefore(question.ballot, promised));
  return grantedIn(answers).length >= needed || answers.size === voters.length || isOutbid;
}

/** Proposes `value` as change `number`. */
export function* propose<Value>(
  { number, ballot, voters, value }: Proposal<Value> & {
    readonly number: number;
    readonly voters: readonly string[];
  },
): Polls<Value, BallotOutcome<Value>> {
  const needed = Math.floor(voters.length / 2) + 1;
  const failed = (
    answers: VoterAnswers<Value>,
    { mayHappen }: { readonly mayHappen: boolean },
  ): BallotOutcome<Value> => ({
    kind: "failed",
    granted: grantedIn(answers),
    round: Math.max(ballot.round, roundIn(answers)),
    mayHappen,
  });
  const promises = yield { voters, needed, question: { kind: "prepare", number, ballot } };
  if (grantedIn(promises).length < needed) return failed(promises, { mayHappen: false });
  const proposed = lastAccepted(promises)?.value ?? value;
  const votes = yield { voters, needed, question: { kind: "accept", number, ballot, value: proposed } };
  return grantedIn(votes).length < needed
    ? failed(votes, { mayHappen: true })
    : { kind: "chosen", value: proposed };
}

/**
 * Lets a voter that has lost its disk, and with it its earlier votes, vote again. Returns its new state, or undefined
 * if the vote cannot be restored now.
 *
 * Every other voter must first promise a new, higher ballot, or be abstaining itself. The others then accept no earlier
 * proposal any more. So a forgotten vote cannot make a proposal win, unless one of the others has already accepted that
 * proposal. In that case this voter adopts the accepted proposal with the greatest ballot.
 */
export function* recoverVote<Value>(
  { chosen }: VoterState<Value>,
  { by, others }: { readonly by: string; readonly others: readonly string[] },
): Polls<Value, VoterState<Value> | undefined> {
  const prepare = (ballot: Ballot): Poll<Value> => ({
    voters: others,
    needed: others.length,
    question: { kind: "prepare", number: chosen.number + 1, ballot },
  });
  // First find out what the other voters have promised. This ballot is the lowest possible, so a voter with any other
  // promise refuses it and reports that promise.
  const known = yield prepare({ round: 0, by: "" });
  if (known.size < others.length) return undefined;
  const ballot = { round: roundIn(known) + RECOVERY_ROUNDS, by };
  const promises = yield prepare(ballot);
  const isSafe = (id: string): boolean => promises.get(id)?.isGranted || promises.get(id)?.abstains === true;
  if (!others.every(isSafe)) return undefined;
  const accepted = lastAccepted(promises);
  // If another voter has accepted a value, restore the vote only for the next change. That value may have been chosen,
  // and this voter may then have learned it, voted on later changes, and forgotten those votes too.
  return { chosen, promised: ballot, ...(accepted && { accepted, abstainsLater: true }) };
}

function grantedIn<Value>(answers: VoterAnswers<Value>): string[] {
  return [...answers].filter(([, { isGranted }]) => isGranted).map(([id]) => id).sort();
}

function roundIn<Value>(answers: VoterAnswers<Value>): number {
  return Math.max(0, ...Array.from(answers.values(), ({ promised }) => promised?.round ?? 0));
}

/** The accepted proposal with the greatest ballot. */
function lastAccepted<Value>(answers: VoterAnswers<Value>): Proposal<Value> | undefined {
  return [...answers.values()].flatMap(({ accepted }) => accepted ?? []).reduce<Proposal<Value> | undefined>(
    (last, each) => last === undefined || isBefore(last.ballot, each.ballot) ? each : last,
    undefined,
  );
}
