/** Tests of `src/consensus/read_rounds.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { ReadRounds } from "../../src/consensus/read_rounds.ts";

// The tickets of six reads. They differ from the numbers of rounds, which count from 1.
const A = 101;
const B = 102;
const C = 103;
const D = 104;
const E = 105;
const F = 106;

/** These reads arrive one by one, and each tries to begin a round of its own. */
function roundsOf(...tickets: number[]): ReadRounds {
  const rounds = new ReadRounds();
  for (const ticket of tickets) {
    rounds.add(ticket);
    rounds.begin();
  }
  return rounds;
}

Deno.test("Reads that arrive together share a round, and a later one waits for the next", () => {
  const rounds = new ReadRounds();
  assert(!rounds.begin(), "no round begins without reads");
  assert(!rounds.isWaiting, "no round is in flight yet");

  rounds.add(A);
  rounds.add(B);
  assert(rounds.begin(), "a round begins for A and B");
  assertEquals(rounds.latest, 1);
  rounds.add(C);
  assertEquals(rounds.onAnswered(1), [A, B], "round 1 confirms the reads that arrived before it began");
  assert(!rounds.isWaiting, "C has no round yet");

  assert(rounds.begin(), "a round begins for C");
  assertEquals(rounds.latest, 2);
  // Another leader may have committed entries between round 1 and the arrival of C (H18).
  assertEquals(rounds.onAnswered(1), [], "another answer to round 1 does not confirm C");
  assertEquals(rounds.onAnswered(2), [C], "round 2 confirms C");
});

Deno.test("An answer to a round also answers the rounds before it, but none after it", () => {
  const rounds = roundsOf(A, B, C);
  const steps = [
    // Round 2 began after A had arrived, so it confirms A too. C arrived later.
    { name: "round 2, before round 1", round: 2, confirmed: [A, B] },
    // A read is served once.
    { name: "round 2 again", round: 2, confirmed: [] },
    { name: "round 3", round: 3, confirmed: [C] },
  ];
  for (const { name, round, confirmed } of steps) assertEquals(rounds.onAnswered(round), confirmed, name);
});

Deno.test("At most four rounds are in flight, and all reads that arrive meanwhile share the fifth", () => {
  const rounds = roundsOf(A, B, C, D, E, F);
  assertEquals(rounds.latest, 4, "E and F got no round");
  assertEquals(rounds.onAnswered(1), [A]);
  assert(rounds.begin(), "the answer has made room for a fifth round");
  assertEquals(rounds.onAnswered(5), [B, C, D, E, F], "round 5 confirms both E and F");
});

Deno.test("When a term ends all its reads fail, and round numbers never repeat", () => {
  const rounds = roundsOf(A, B);
  rounds.add(C);
  assertEquals(rounds.abandon(), [A, B, C], "C fails too, although it had no round yet");
  assertEquals(rounds.abandon(), [], "a read fails once");
  assert(!rounds.isWaiting, "no round stays in flight");

  rounds.add(D);
  assert(rounds.begin(), "a round begins in the next term");
  assertEquals(rounds.latest, 3, "a late answer to round 1 or 2 must not confirm D");
});
