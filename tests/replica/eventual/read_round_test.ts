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

function shown(round: ReadRound): string {
  const verdict = round.verdict();
  return verdict.kind === "answered" ? verdict.held.map(({ value }) => value).join() : verdict.kind;
}

Deno.test("H26: during a move a read and its repair need the level among the next replicas too", () => {
  const next = { replicas: ["r4"], required: 1 };
  for (const counts of [true, false]) {
    const round = begin({ next });
    assertEquals(shown(round), "waiting");
    round.onAnswer("r4", [NEW], { counts });
    assertEquals([shown(round), round.holders([NEW])], counts ? ["new", ["r4"]] : ["failed", []]);
  }
  assertEquals([["r1"], ["r4"], ["r1", "r4"]].map((ids) => begin({ next }).areEnough(new Set(ids))), [
    false,
    false,
    true,
  ]);
});

Deno.test("A read waits until it has both the recent write and the writes of its session", () => {
  const cases = [[false, NEW, [], "new"], [false, OLD, [], "waiting"], [true, NEW, [], "waiting"], [
    true,
    OLD,
    [0],
    "waiting",
  ], [true, NEW, [0], "new"]] as const;
  for (const [needsFresh, version, covered, expected] of cases) {
    const round = begin({ after: NEW, needsFresh, entryCount: 1 });
    round.onAnswer("r2", [version], { counts: true, covered });
    assertEquals(shown(round), expected);
    round.onFailure("r3");
    assertEquals(shown(round), version.value);
  }
});

Deno.test("H12: the answers of all replicas are fresh only if each counts and no former replica may have more", () => {
  for (
    const [counts, isHandedOver, isFresh] of [[true, false, true], [false, false, false], [
      true,
      true,
      false,
    ]] as const
  ) {
    const round = begin({ needsFresh: true, isHandedOver });
    for (const id of ["r2", "r3"]) round.onAnswer(id, [], { counts });
    assertEquals(round.isFresh(), isFresh);
  }
});

Deno.test("H12: a replica that lacks a session's sibling is asked again once, and the read is stale if it fails", () => {
  for (const isAnswering of [true, false]) {
    const round = begin({ needsFresh: true, resolution: { siblings: true } });
    for (const id of ["r2", "r3"]) round.onAnswer(id, [{ ...NEW, deps: { "r1.e1": 5 } }], COUNTS);
    assertEquals([round.askAgain(), round.waiting(), shown(round)], [["r1"], ["r1"], "waiting"]);
    if (isAnswering) round.onAnswer("r1", [OLD, { stamp: 5, origin: "r1.e1", value: "seen" }], COUNTS);
    else round.onFailure("r1");
    assertEquals([round.askAgain(), round.isFresh()], [[], isAnswering]);
    assertEquals(shown(round), isAnswering ? "new,old,seen" : "new,old");
  }
});

Deno.test("Copies differ if their stamps, values, expiry times or numbers of versions do", () => {
  assert(isSame([OLD], [{ ...OLD }]));
  for (const change of [{ stamp: 11 }, { value: "twin" }, { expires: 5 }]) {
    assert(!isSame([OLD], [{ ...OLD, ...change }]));
  }
  assert(!isSame([NEW], [NEW, OLD]));
});
