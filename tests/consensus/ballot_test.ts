/** Tests of `src/consensus/ballot.ts`. @module */
import { assertEquals } from "@std/assert";
import { VoteTally } from "../../src/consensus/ballot.ts";

const REQUEST = { term: 1, last_index: 0, last_term: 0 };

/** The verdict for r1 after these answers: `r2` grants its vote, `-r2` refuses. */
function verdictAfter(answers: readonly string[], { voterCount = 3, isOwnSaved = true } = {}): string {
  const voters = Array.from({ length: voterCount }, (_, index) => `r${index + 1}`);
  const ballot = new VoteTally("r1", REQUEST, 500);
  for (const answer of answers) ballot.onVote(answer.replace("-", ""), !answer.startsWith("-"));
  return ballot.verdict({ voters, learners: ["r9"] }, { isOwnSaved });
}

Deno.test("A candidate wins with a majority of votes, and loses when a majority refuses", () => {
  assertEquals(
    [verdictAfter([]), verdictAfter(["-r2"]), verdictAfter(["-r2", "r3"])],
    ["open", "open", "won"],
  );
  assertEquals(verdictAfter(["-r2", "-r3"]), "lost");
  assertEquals(verdictAfter(["r2", "-r3", "-r4"], { voterCount: 4 }), "open", "two of four decide nothing");
  assertEquals(verdictAfter([], { voterCount: 1 }), "won");
});

Deno.test("Each voter counts once, and other members do not count", () => {
  assertEquals(verdictAfter(["r2", "r2"], { voterCount: 5 }), "open");
  assertEquals(verdictAfter(["r9", "r8", "r3.b"]), "open");
});

Deno.test("A candidate's vote for itself counts once it is on disk", () => {
  assertEquals(verdictAfter(["r2"], { isOwnSaved: false }), "open");
  assertEquals(verdictAfter(["r2", "r3"], { isOwnSaved: false }), "won");
});

Deno.test("A vote request is repeated to the voters that have not answered", () => {
  const ballot = new VoteTally("r1", REQUEST, 500);
  const membership = { voters: ["r1", "r2", "r3", "r4"], learners: ["r9"] };
  assertEquals(ballot.due(membership, 1000), ["r2", "r3", "r4"]);
  for (const voter of ["r2", "r3"]) ballot.onVote(voter, voter === "r2");
  assertEquals([1099, 1100, 1101].map((ms) => ballot.due(membership, ms)), [[], ["r4"], []]);
});
