/** Tests of `src/consensus/following.ts`. @module */
import { assertEquals } from "@std/assert";
import { Following } from "../../src/consensus/following.ts";

/** The index that a follower acknowledges; undefined if it sends nothing. */
function matchOf(following: Following, savedIndex: number): number | undefined {
  return following.answer(savedIndex)?.match;
}

Deno.test("A follower acknowledges only entries that match the leader's and are on disk", () => {
  const following = new Following(2);
  following.onAppend(5, 0, 3);
  assertEquals(matchOf(following, 4), 4);
  assertEquals(matchOf(following, 9), 5, "entries 6 to 9 are on disk, but may differ from the leader's");
  assertEquals(following.matched, 5);
});

Deno.test("A follower acknowledges entries once, and again when the leader asks", () => {
  const following = new Following(2);
  following.onAppend(5, 0, 3);
  assertEquals([matchOf(following, 5), matchOf(following, 5)], [5, undefined]);
  following.onAppend(0, 0, 5);
  assertEquals([matchOf(following, 5), matchOf(following, 5)], [5, undefined], "a heartbeat asks");
  following.onAppend(5, 0, 5);
  assertEquals(matchOf(following, 5), 5, "its acknowledgement was lost, and the entries came again");
  following.onAppend(7, 0, 5);
  assertEquals(
    [matchOf(following, 5), matchOf(following, 7)],
    [undefined, 7],
    "they must be on disk first",
  );
});

Deno.test("A late message takes back neither the match nor the latest round", () => {
  const following = new Following(2);
  following.onAppend(5, 3, 5);
  following.onAppend(4, 2, 5);
  assertEquals(following.answer(5), { kind: "appended", term: 2, match: 5, round: 3 });
});

Deno.test("A follower acknowledges a snapshot that replaced its log", () => {
  const following = new Following(2);
  following.onSnapshot(7);
  assertEquals([matchOf(following, 7), following.matched], [7, 7]);
});

Deno.test("A rejection answers no round, because the term may not be on disk yet", () => {
  const following = new Following(2);
  following.onAppend(0, 3, 0);
  assertEquals(following.reject(7, 4), {
    kind: "appended",
    term: 2,
    match: 0,
    round: 0,
    rejected: { index: 7, next: 4 },
  });
});

Deno.test("A follower with a slow disk answers repeated entries, so that it is not taken for dead", () => {
  const following = new Following(2);
  for (let i = 0; i < 2; i++) {
    following.onAppend(5, 0, 3);
    assertEquals(matchOf(following, 3), 3);
  }
});
