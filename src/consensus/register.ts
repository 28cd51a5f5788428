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
 * (`recoverVote`, HAZARD H17).
 * @module
 */

/** Orders proposals: the higher round wins, and the higher proposer id breaks a tie. */
export interface Ballot {
  readonly round: number;
  readonly by: string;
}

/** A chosen value. */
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
export type Question<Value> =
  | { readonly kind: "prepare"; readonly number: number; readonly ballot: Ballot }
  | ({ readonly kind: "accept"; readonly number: number } & Proposal<Value>)
  | { readonly kind: "learn"; readonly chosen: Chosen<Value> };

/** The answer of a voter. */
export interface Answer<Value> {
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
  question: Question<Value>,
): { readonly state: VoterState<Value>; readonly answer: Answer<Value> } {
  const { chosen, promised, accepted, abstains, abstainsLater } = state;
  if (question.kind === "learn") {
    const isNew = question.chosen.number > chosen.number;
    const willAbstain = abstains ?? abstainsLater;
    const next = isNew ? { chosen: question.chosen, ...(willAbstain && { abstains: willAbstain }) } : state;
    return { state: next, answer: { chosen: next.chosen, isGranted: isNew } };
  }
  const { number, ballot } = question;
  const isRefused = number !== chosen.number + 1 || abstains || promised && isBefore(ballot, promised);
  if (isRefused) {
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

/** The outcome of a proposal. */
export type Outcome<Value> =
  /** This newer value is chosen, possibly from another proposer. */
  | { readonly kind: "chosen"; readonly chosen: Chosen<Value> }
  /**
   * Another proposer has a greater ballot; try again with a greater round. `mayHappen`: some voters may have
   * accepted the value.
   */
  | { readonly kind: "outbid"; readonly round: number; readonly mayHappen: boolean }
  /** Too few voters granted their votes, or no voter confirmed knowing the chosen value. */
  | { readonly kind: "no majority"; readonly granted: readonly string[]; readonly mayHappen: boolean };

/** Options of a proposal. */
export interface ProposeOptions<Value> {
  /** The newest value that the proposer knows. The voters listed in this value choose the next value. */
  readonly chosen: Chosen<Value>;
  readonly value: Value;
  readonly ballot: Ballot;
  readonly voters: readonly string[];
  /**
   * Returns the members that remain after a value is chosen. These members are the first to learn the value.
   * Requires: the result is not empty.
   */
  readonly stayingIn: (value: Value) => readonly string[];
  /** Sends a question to one voter; undefined if the voter does not answer. */
  readonly ask: (voter: string, question: Question<Value>) => Promise<Answer<Value> | undefined>;
}

/** Proposes the value that follows `chosen`. */
export async function propose<Value>(options: ProposeOptions<Value>): Promise<Outcome<Value>> {
  const { chosen, ballot } = options;
  const number = chosen.number + 1;
  const prepared = await poll(options, { kind: "prepare", number, ballot });
  if (prepared.kind !== "granted") return prepared;
  const { value } = lastAccepted(prepared.answers) ?? options;
  const accepted = await poll(options, { kind: "accept", number, ballot, value });
  if (accepted.kind === "chosen") return accepted;
  if (accepted.kind !== "granted") return { ...accepted, mayHappen: true };
  const next = { number, value };
  // Wait until a remaining member knows the value. Why: removed members, possibly including the proposer, may
  // stop right after learning the value, without passing it on. The other members learn the value at their
  // next contact with a member that knows it.
  const learned = await poll({ ...options, voters: options.stayingIn(value) }, {
    kind: "learn",
    chosen: next,
  });
  return learned.kind === "chosen"
    ? { kind: "chosen", chosen: next }
    : { kind: "no majority", granted: [], mayHappen: true };
}

/**
 * The ballot that restores a vote is this many rounds above all known promises. Why: the voter may have
 * promised a greater ballot that the other voters do not know yet. If its forgotten promise still counted,
 * that ballot could win although another value is chosen.
 */
const RECOVERY_ROUNDS = 1000;

/**
 * Restores the vote of the voter `by`, which has lost its disk. Returns the voter's new state, or undefined
 * if the vote cannot be restored now.
 *
 * Requires: `others` lists all other voters. Each of these voters must first promise a ballot or abstain. A
 * forgotten vote can then no longer make a proposal win, unless one of the other voters has accepted that
 * proposal.
 */
export async function recoverVote<Value>(
  { chosen, by, others, ask }: Pick<ProposeOptions<Value>, "chosen" | "ask"> & {
    readonly by: string;
    readonly others: readonly string[];
  },
): Promise<VoterState<Value> | undefined> {
  const number = chosen.number + 1;
  const prepare = (ballot: Ballot) =>
    Promise.all(others.map((voter) => askCurrent(ask, voter, { kind: "prepare", number, ballot }, chosen)));
  // This ballot is the lowest, so a voter with any other promise refuses it and reports that promise.
  const asked = await prepare({ round: 0, by: "" });
  if (asked.includes(undefined)) return undefined;
  const promisedRounds = asked.map((answer) => answer?.promised?.round ?? 0);
  const ballot = { round: Math.max(0, ...promisedRounds) + RECOVERY_ROUNDS, by };
  const known = (await prepare(ballot)).flatMap((answer) =>
    answer?.chosen.number === chosen.number && (answer.isGranted || answer.abstains) ? [answer] : []
  );
  if (known.length < others.length) return undefined;
  const accepted = lastAccepted(known);
  // If another voter has accepted a value, the vote is restored only for the next change. Why: that value may
  // have been chosen. This voter may have learned the value, voted on later changes, and then forgotten those
  // votes. If no other voter has accepted a value, no such votes exist.
  return { chosen, promised: ballot, ...(accepted && { accepted, abstainsLater: true }) };
}

/** The accepted proposal with the greatest ballot. */
function lastAccepted<Value>(answers: readonly Answer<Value>[]): Proposal<Value> | undefined {
  return answers.flatMap(({ accepted }) => accepted ?? []).reduce<Proposal<Value> | undefined>(
    (last, each) => last === undefined || isBefore(last.ballot, each.ballot) ? each : last,
    undefined,
  );
}

type Polled<Value> =
  | { readonly kind: "granted"; readonly answers: readonly Answer<Value>[] }
  | Outcome<Value>;

/**
 * Asks all voters. Resolves when a majority has granted its votes, when an answer has a newer value, or when
 * all voters have answered or timed out.
 */
function poll<Value>(
  { voters, ask, chosen, ballot }: ProposeOptions<Value>,
  question: Question<Value>,
): Promise<Polled<Value>> {
  const { promise, resolve } = Promise.withResolvers<Polled<Value>>();
  const majority = Math.floor(voters.length / 2) + 1;
  const granted = new Map<string, Answer<Value>>();
  let openCount = voters.length;
  /** The highest round among the promised ballots that exceed the proposer's ballot. */
  let round: number | undefined;
  const onAnswer = (voter: string, answer: Answer<Value> | undefined): void => {
    openCount--;
    if (answer !== undefined) {
      const { promised } = answer;
      if (answer.chosen.number > chosen.number) resolve({ kind: "chosen", chosen: answer.chosen });
      if (answer.isGranted) granted.set(voter, answer);
      if (promised && isBefore(ballot, promised)) round = Math.max(round ?? 0, promised.round);
    }
    if (granted.size >= majority) resolve({ kind: "granted", answers: [...granted.values()] });
    if (openCount > 0) return;
    if (round !== undefined) resolve({ kind: "outbid", round, mayHappen: false });
    resolve({ kind: "no majority", granted: [...granted.keys()].sort(), mayHappen: false });
  };
  for (const voter of voters) {
    void askCurrent(ask, voter, question, chosen).then((answer) => onAnswer(voter, answer));
  }
  return promise;
}

/** Asks a voter. If the voter does not know `chosen` yet, sends `chosen` to the voter and asks again. */
async function askCurrent<Value>(
  ask: ProposeOptions<Value>["ask"],
  voter: string,
  question: Question<Value>,
  chosen: Chosen<Value>,
): Promise<Answer<Value> | undefined> {
  const answer = await ask(voter, question);
  if (answer === undefined || answer.chosen.number >= chosen.number) return answer;
  const told = await ask(voter, { kind: "learn", chosen });
  return told && await ask(voter, question);
}

function isBefore(one: Ballot, other: Ballot): boolean {
  return one.round !== other.round ? one.round < other.round : one.by < other.by;
}
