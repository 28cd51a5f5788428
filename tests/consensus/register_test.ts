/** Tests of `src/consensus/register.ts` and `proposer.ts` with random proposers, lost messages and wiped voters. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import {
  type BallotOutcome,
  isDecided,
  type Polls,
  propose,
  recoverVote,
} from "../../src/consensus/proposer.ts";
import {
  answerTo,
  type Ballot,
  type Chosen,
  type VoterAnswer,
  type VoterQuestion,
  type VoterState,
} from "../../src/consensus/register.ts";

/** A value names its voters, as a configuration does. */
interface Value {
  readonly text: string;
  readonly voters: readonly string[];
}

/** Resolves to undefined if the question or the answer is lost. */
type Ask = (voter: string, question: VoterQuestion<Value>) => Promise<VoterAnswer<Value> | undefined>;

/** Runs polls as a replica does: each question comes with the proposer's value, and late answers are ignored. */
async function run<Result>(polls: Polls<Value, Result>, chosen: Chosen<Value>, ask: Ask): Promise<Result> {
  let next = polls.next(new Map());
  while (!next.done) {
    const poll = next.value;
    const answers = new Map<string, VoterAnswer<Value>>();
    const decided = Promise.withResolvers<void>();
    const asked = poll.voters.map(async (voter) => {
      const answer = await ask(voter, { kind: "learn", chosen }) && await ask(voter, poll.question);
      if (answer?.chosen.number === chosen.number) answers.set(voter, answer);
      if (isDecided(poll, answers)) decided.resolve();
    });
    await Promise.race([decided.promise, Promise.all(asked)]);
    next = polls.next(new Map(answers));
  }
  return next.value;
}

function proposed(ask: Ask, value: Value, ballot: Ballot, chosen = FIRST): Promise<BallotOutcome<Value>> {
  return run(propose({ number: chosen.number + 1, voters: chosen.value.voters, ballot, value }), chosen, ask);
}

function recovered(ask: Ask, by: string, chosen = FIRST): Promise<VoterState<Value> | undefined> {
  const others = chosen.value.voters.filter((voter) => voter !== by);
  return run(recoverVote({ chosen }, { by, others }), chosen, ask);
}

const FIRST: Chosen<Value> = { number: 0, value: { text: "", voters: ["a", "b", "c"] } };

/** Voters whose messages are lost or delayed at random. */
class Play {
  readonly random: Random;
  readonly states = new Map<string, VoterState<Value>>();
  /** The chosen values, by number. */
  readonly chosen = new Map<number, string>();
  recoveredCount = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(seed: number) {
    this.random = new Random(seed);
    for (const id of "abcde") this.states.set(id, { chosen: FIRST });
  }

  /** A voter loses its disk, learns any value that another one knows, and gets its vote back. */
  async wipe(id: string): Promise<void> {
    for (let turns = this.random.below(30); turns > 0; turns--) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    const known = [...this.states.values()].map(({ chosen }) => chosen);
    this.states.set(id, { chosen: known[this.random.below(known.length)]!, abstains: true });
    for (let attempt = 0; attempt < 40; attempt++) {
      const { chosen } = this.states.get(id)!;
      const state = await recovered(this.ask, id, chosen);
      if (state !== undefined && this.states.get(id)!.chosen === chosen) {
        this.states.set(id, state);
        this.recoveredCount++;
        return;
      }
      const other = [...this.states.values()][this.random.below(5)]!.chosen;
      if (other.number > chosen.number) this.states.set(id, { chosen: other, abstains: true });
    }
  }

  ask = (voter: string, question: VoterQuestion<Value>): Promise<VoterAnswer<Value> | undefined> => {
    const { promise, resolve } = Promise.withResolvers<VoterAnswer<Value> | undefined>();
    this.#waiting.push(() => {
      if (this.random.chance(50)) return resolve(undefined);
      const { state, answer } = answerTo(this.states.get(voter)!, question);
      this.states.set(voter, state);
      this.#waiting.push(() => resolve(this.random.chance(50) ? undefined : answer));
    });
    return promise;
  };

  /** Delivers the waiting messages in random order. */
  async run(until: Promise<unknown>): Promise<void> {
    let isOver = false;
    void until.catch(() => {}).then(() => isOver = true);
    while (!isOver || this.#waiting.length > 0) {
      const [next] = this.#waiting.splice(this.random.below(this.#waiting.length || 1), 1);
      next?.();
      for (let turn = 0; turn < 8; turn++) await Promise.resolve();
    }
    await until;
  }

  /** Proposes values until one of this proposer is chosen, or it gives up. */
  async change(by: string): Promise<void> {
    let { chosen } = this.states.get(by)!;
    let round = 1;
    for (let attempt = 0; attempt < 12; attempt++) {
      const voters = this.random.chance(300) ? ["a", "b", "c", "d", "e"] : ["a", "b", "c"];
      const value = { text: `${by}${attempt}`, voters };
      const outcome = await proposed(this.ask, value, { round, by }, chosen);
      if (outcome.kind === "chosen") {
        chosen = { number: chosen.number + 1, value: outcome.value };
        const { number, value: { text } } = chosen;
        assertEquals(this.chosen.get(number) ?? text, text, `two values for change ${number}`);
        this.chosen.set(number, text);
        await this.ask(by, { kind: "learn", chosen });
        if (text === value.text) return;
      }
      round = (outcome.kind === "failed" ? outcome.round : round) + 1;
      const other = [...this.states.values()][this.random.below(5)]!.chosen;
      if (other.number > chosen.number) chosen = other;
    }
  }
}

Deno.test("H17: two proposers never get different values for one change, whatever is lost", async () => {
  let chosenCount = 0;
  let recoveredCount = 0;
  for (let seed = 0; seed < 400; seed++) {
    const play = new Play(seed);
    const changes = Promise.all([play.change("a"), play.change("b"), play.change("d"), play.wipe("c")]);
    await play.run(changes);
    chosenCount += play.chosen.size;
    recoveredCount += play.recoveredCount;
    for (const { chosen: { number, value } } of play.states.values()) {
      if (number > 0) assertEquals(value.text, play.chosen.get(number) ?? value.text);
    }
  }
  assert(chosenCount > 800, `${chosenCount} changes`);
  assert(recoveredCount > 200, `${recoveredCount} recovered votes`);
});

/** Three voters; only those in `reached` answer. */
function trio(): {
  readonly states: Map<string, VoterState<Value>>;
  readonly reached: Set<string>;
  readonly ask: Ask;
} {
  const states = new Map(["a", "b", "c"].map((id) => [id, { chosen: FIRST } as VoterState<Value>]));
  const reached = new Set(states.keys());
  const ask: Ask = (voter, question) => {
    if (!reached.has(voter)) return Promise.resolve(undefined);
    const { state, answer } = answerTo(states.get(voter)!, question);
    states.set(voter, state);
    return Promise.resolve(answer);
  };
  return { states, reached, ask };
}

const value = (text: string): Value => ({ text, voters: FIRST.value.voters });

Deno.test("H17: a voter that lost its disk abstains until all others have promised", async () => {
  const { states, reached, ask } = trio();
  reached.delete("c");
  const first = await proposed(ask, value("x"), { round: 1, by: "a" });
  assertEquals(first.kind, "chosen");
  // b loses its disk, and only a knows the chosen value.
  states.set("a", { chosen: FIRST, accepted: { ballot: { round: 1, by: "a" }, value: value("x") } });
  states.set("b", { chosen: FIRST, abstains: true });
  reached.delete("a");
  reached.add("c");
  const second = await proposed(ask, value("y"), { round: 2, by: "c" });
  assertEquals(second, { kind: "failed", granted: ["c"], round: 2, mayHappen: false });
  const recover = () => recovered(ask, "b");
  assertEquals(await recover(), undefined);
  reached.add("a");
  states.set("b", (await recover())!);
  reached.delete("a");
  const third = await proposed(ask, value("y"), { round: 2000, by: "c" });
  assertEquals(third, { kind: "chosen", value: value("x") });
});

Deno.test("H17: a promise that a voter has forgotten cannot count, even if it loses its disk a second time", async () => {
  const { states, ask } = trio();
  const recover = () => recovered(ask, "c");
  const wiped = { chosen: FIRST, abstains: true } as const;
  states.set("c", wiped);
  const { promised } = (await recover())!;
  // c alone promises this ballot before it loses its disk again. The question reaches a and b late.
  const ballot = { round: promised!.round + 1, by: "d" };
  states.set("c", wiped);
  assert(await recover());
  for (const id of ["a", "b"]) {
    const late = await ask(id, { kind: "prepare", number: 1, ballot });
    assert(!late!.isGranted, id);
  }
});

Deno.test("H17: a voter cannot vote twice on a later change that it has forgotten with its disk", async () => {
  const states = new Map([..."abcde"].map((id) => [id, { chosen: FIRST } as VoterState<Value>]));
  let reached = "abcde";
  const ask: Ask = (voter, question) => {
    if (!reached.includes(voter)) return Promise.resolve(undefined);
    const { state, answer } = answerTo(states.get(voter)!, question);
    states.set(voter, state);
    return Promise.resolve(answer);
  };
  const voters = ["c", "d", "e"];
  const ballot = { round: 1, by: "c" };
  const first = await proposed(ask, { text: "first", voters }, ballot);
  assert(first.kind === "chosen");
  // a and b, which the first change removes, do not learn it.
  const next = { number: 1, value: first.value };
  reached = "cd";
  const second = await proposed(ask, { text: "x", voters }, { round: 1, by: "d" }, next);
  assertEquals(second.kind, "chosen");
  reached = "abc";
  states.set("c", { chosen: FIRST, abstains: true });
  states.set("c", (await recovered(ask, "c"))!);
  reached = "ce";
  const other = await proposed(ask, { text: "y", voters }, { round: 1, by: "e" }, next);
  assertEquals(other, { kind: "failed", granted: ["e"], round: 1, mayHappen: false });
  reached = "cde";
  assertEquals(await recovered(ask, "c", next).then((state) => state?.accepted?.value.text), "x");
});

Deno.test("H17: a proposer that loses against a ballot of the same round is outbid", async () => {
  const { states, ask } = trio();
  for (const id of "abc") states.set(id, { chosen: FIRST, promised: { round: 1, by: "b" } });
  const outcome = await proposed(ask, value("x"), { round: 1, by: "a" });
  assertEquals(outcome, { kind: "failed", granted: [], round: 1, mayHappen: false });
});
