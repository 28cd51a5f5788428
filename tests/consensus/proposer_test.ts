/** Single polls of `src/consensus/proposer.ts`. `register_test.ts` has the races between proposers. @module */
import { assertEquals } from "@std/assert";
import {
  isDecided,
  type Polls,
  propose,
  recoverVote,
  type VoterAnswers,
} from "../../src/consensus/proposer.ts";
import type { VoterAnswer } from "../../src/consensus/register.ts";

const CHOSEN = { number: 0, value: "old" };
const BALLOT = { round: 5, by: "a" };
const VOTERS = ["a", "b", "c"];
const YES: VoterAnswer<string> = { chosen: CHOSEN, isGranted: true, promised: BALLOT };
const OUTBID: VoterAnswer<string> = { chosen: CHOSEN, isGranted: false, promised: { round: 7, by: "c" } };
const ABSTAINS: VoterAnswer<string> = { chosen: CHOSEN, isGranted: false, abstains: true };

function byVoter(answers: readonly VoterAnswer<string>[]): VoterAnswers<string> {
  return new Map(answers.map((answer, at) => [VOTERS[at]!, answer]));
}

/** The result after these answers to one poll after the other, or else the next poll. */
function after(polls: Polls<string, unknown>, answers: readonly VoterAnswer<string>[][]): unknown {
  return [[], ...answers].map((each) => polls.next(byVoter(each)).value).at(-1);
}

Deno.test("A poll ends with enough votes or all answers; a greater ballot ends it unless it needs every voter", () => {
  const ends = (needed: number, ...answers: VoterAnswer<string>[]): boolean =>
    isDecided(
      { voters: VOTERS, needed, question: { kind: "prepare", number: 1, ballot: BALLOT } },
      byVoter(answers),
    );
  assertEquals([ends(2, YES), ends(2, YES, ABSTAINS), ends(3, OUTBID, OUTBID)], [false, false, false]);
  assertEquals([ends(2, YES, YES), ends(2, OUTBID), ends(3, YES, YES, ABSTAINS)], [true, true, true]);
});

Deno.test("A proposal needs two majorities, may happen after the first, and yields to the last accepted value", () => {
  const outcome = (...answers: VoterAnswer<string>[][]): unknown =>
    after(propose({ number: 1, ballot: BALLOT, voters: VOTERS, value: "new" }), answers);
  const failed = { kind: "failed", granted: ["a"], round: 7 };
  assertEquals(outcome([YES, OUTBID]), { ...failed, mayHappen: false });
  assertEquals(outcome([YES, YES], [YES, OUTBID]), { ...failed, mayHappen: true });
  assertEquals(outcome([YES, YES], [YES, YES]), { kind: "chosen", value: "new" });
  const promises = [1, 3, 2].map((round) => ({
    ...YES,
    accepted: { ballot: { round, by: "b" }, value: `v${round}` },
  }));
  assertEquals(outcome(promises, [YES, YES]), { kind: "chosen", value: "v3" });
});

Deno.test("H17: a vote is restored only if all others report their promises, and then promise or abstain", () => {
  const state = (...answers: VoterAnswer<string>[][]): unknown =>
    after(recoverVote({ chosen: CHOSEN }, { by: "c", others: ["a", "b"] }), answers);
  const known = [OUTBID, ABSTAINS];
  assertEquals(
    [state([OUTBID]), state(known, [YES]), state(known, [YES, OUTBID])],
    [undefined, undefined, undefined],
  );
  assertEquals(state(known, [YES, ABSTAINS]), { chosen: CHOSEN, promised: { round: 1007, by: "c" } });
});
