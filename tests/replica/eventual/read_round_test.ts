/** Read rounds with sessions, recent writes and moves. The transcript of `rounds_test.ts` has the plain ones. @module */
import { assert, assertEquals } from "@std/assert";
import { isSame, ReadRound, type ReadRoundOptions } from "../../../src/replica/eventual/read_round.ts";

const OLD = { stamp: 10, origin: "r2.e2", value: "old" };
const NEW = { stamp: 20, origin: "r3.e3", value: "new" };
const COUNTS = { counts: true };

/** A read at ONE in which r1 has answered with its old copy. */
function begin(options: Partial<ReadRoundOptions> = {}): ReadRound {
  const round = new ReadRound({ asked: ["r1", "r2", "r3"], required: 1, self: "r1", ...options });
  round.onAnswer("r1", [OLD], COUNTS);
  return round;
}

/** The values that the read returns, or else "waiting" or "failed". */
function shown(round: ReadRound): string {
  const verdict = round.verdict();
  return verdict.kind === "answered" ? verdict.versions.map(({ value }) => value).join() : verdict.kind;
}

Deno.test("H26: during a move a read and its repair need the level among the next replicas too", () => {
  // The key moves to r4.
  const next = { replicas: ["r4"], required: 1 };
  const answers = [
    { name: "the answer of r4 counts", counts: true, verdict: "new", holders: ["r4"] },
    // A recovering replica may have lost writes, and no other next replica can stand in for it.
    { name: "r4 is recovering", counts: false, verdict: "failed", holders: [] },
  ];
  for (const { name, counts, verdict, holders } of answers) {
    const round = begin({ next });
    assertEquals(shown(round), "waiting", "the answer of r1 alone is not enough");
    round.onAnswer("r4", [NEW], { counts });
    assertEquals(shown(round), verdict, name);
    assertEquals(round.holders([NEW]), holders, name);
  }
  const repairs = [
    // A read after the move would miss the value.
    { name: "only a present replica is repaired", ids: ["r1"], isEnough: false },
    // A read that asks only the present replicas would miss it.
    { name: "only a next replica is repaired", ids: ["r4"], isEnough: false },
    { name: "one of each is repaired", ids: ["r1", "r4"], isEnough: true },
  ];
  for (const { name, ids, isEnough } of repairs) {
    assertEquals(begin({ next }).areEnough(new Set(ids)), isEnough, name);
  }
});

Deno.test("A read waits until it has both the recent write and the writes of its session", () => {
  // NEW is the recent write. The vector of the session has one entry, and r2 covers it if it has those writes.
  const cases = [
    { name: "no session, and r2 has the recent write", needsFresh: false, copy: NEW, verdict: "new" },
    // In each case that waits, r3 may still have what is missing.
    { name: "no session, and r2 lacks the recent write", needsFresh: false, copy: OLD, verdict: "waiting" },
    { name: "r2 has only the recent write", needsFresh: true, copy: NEW, verdict: "waiting" },
    {
      name: "r2 has only the session's writes",
      needsFresh: true,
      copy: OLD,
      covered: [0],
      verdict: "waiting",
    },
    { name: "r2 has both", needsFresh: true, copy: NEW, covered: [0], verdict: "new" },
  ];
  for (const { name, needsFresh, copy, covered = [], verdict } of cases) {
    const round = begin({ after: NEW, needsFresh, entryCount: 1 });
    round.onAnswer("r2", [copy], { counts: true, covered });
    assertEquals(shown(round), verdict, name);
    // With nobody left to wait for, the read returns the newest copy that it has.
    round.onFailure("r3");
    assertEquals(shown(round), copy.value, `${name}, and r3 fails`);
  }
});

Deno.test("H12: the answers of all replicas are fresh only if each counts and no former replica may have more", () => {
  const cases = [
    // Whatever the session has seen is on one of these replicas.
    { name: "all answers count", counts: true, isHandedOver: false, isFresh: true },
    // They may have lost a write that the session has seen.
    { name: "r2 and r3 are recovering", counts: false, isHandedOver: false, isFresh: false },
    // The session may have seen a write that only a former replica has.
    { name: "the key had other replicas before", counts: true, isHandedOver: true, isFresh: false },
  ];
  for (const { name, counts, isHandedOver, isFresh } of cases) {
    const round = begin({ needsFresh: true, isHandedOver });
    for (const id of ["r2", "r3"]) round.onAnswer(id, [], { counts });
    assertEquals(round.isFresh(), isFresh, name);
  }
});

Deno.test("H12: a replica that lacks a session's sibling is asked again once, and the read is stale if it fails", () => {
  // The writer of NEW had seen this sibling, which reached r1 only after its first answer.
  const seen = { stamp: 5, origin: "r1.e1", value: "seen" };
  const cases = [
    { name: "r1 answers again", secondAnswer: [OLD, seen], values: "new,old,seen", isFresh: true },
    { name: "r1 fails", secondAnswer: undefined, values: "new,old", isFresh: false },
  ];
  for (const { name, secondAnswer, values, isFresh } of cases) {
    const round = begin({ needsFresh: true, resolution: { siblings: true } });
    for (const id of ["r2", "r3"]) round.onAnswer(id, [{ ...NEW, deps: { "r1.e1": 5 } }], COUNTS);
    assertEquals(round.askAgain(), ["r1"], "only the answer of r1 lacks NEW");
    assertEquals(round.waiting(), ["r1"], "its second answer is awaited");
    assertEquals(shown(round), "waiting");
    if (secondAnswer === undefined) round.onFailure("r1");
    else round.onAnswer("r1", secondAnswer, COUNTS);
    assertEquals(round.askAgain(), [], `${name}, and is not asked a third time`);
    assertEquals(round.isFresh(), isFresh, name);
    assertEquals(shown(round), values, name);
  }
});

Deno.test("Copies differ if their stamps, values, expiry times or numbers of versions do", () => {
  assert(isSame([OLD], [{ ...OLD }]), "an equal version");
  const cases = [
    { name: "another stamp", change: { stamp: 11 } },
    { name: "another value under the same stamp", change: { value: "twin" } },
    { name: "an expiry time", change: { expires: 5 } },
  ];
  for (const { name, change } of cases) assert(!isSame([OLD], [{ ...OLD, ...change }]), name);
  assert(!isSame([NEW], [NEW, OLD]), "a further sibling");
});
