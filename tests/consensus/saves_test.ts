/** Tests of `src/consensus/saves.ts`. @module */
import { assertEquals } from "@std/assert";
import { type HardState, Saves } from "../../src/consensus/saves.ts";

const OLD: HardState = { term: 1, vote: undefined };
const NEW: HardState = { term: 2, vote: "r1" };
const STORED = { isStored: true };
const REFUSED = { isStored: false };

/** The last entry on disk, and the first that has to be written. */
function indexesOf(saves: Saves): [number, number] {
  return [saves.index, saves.firstUnsaved];
}

Deno.test("Entries count when they are on disk, and are written once", () => {
  const saves = new Saves(OLD, 3);
  assertEquals(indexesOf(saves), [3, 4]);
  const first = saves.begin(undefined, 5);
  const second = saves.begin(undefined, 6);
  assertEquals(indexesOf(saves), [3, 7]);
  saves.end(first, STORED);
  assertEquals(indexesOf(saves), [5, 7]);
  saves.end(first, REFUSED);
  saves.end(second, STORED);
  assertEquals(indexesOf(saves), [6, 7], "a save ends once");
});

Deno.test("Entries that a full disk refused are written again, with those after them", () => {
  const saves = new Saves(OLD, 3);
  const refused = saves.begin(undefined, 5);
  const behind = saves.begin(undefined, 6);
  saves.end(refused, REFUSED);
  saves.end(behind, STORED);
  assertEquals(indexesOf(saves), [3, 4], "entry 6 comes after a gap");
  saves.end(saves.begin(undefined, 6), STORED);
  saves.end(saves.begin(undefined, 7), REFUSED);
  assertEquals(indexesOf(saves), [6, 7]);
});

Deno.test("An entry that was replaced while it was being written does not count as saved", () => {
  const saves = new Saves(OLD, 3);
  const old = saves.begin(undefined, 7);
  saves.truncate(6);
  assertEquals(indexesOf(saves), [3, 6]);
  const other = saves.begin(undefined, 7);
  saves.end(old, STORED);
  assertEquals(indexesOf(saves), [5, 8], "entries 6 and 7 were replaced");
  saves.end(other, STORED);
  assertEquals(indexesOf(saves), [7, 8]);
  saves.truncate(5);
  assertEquals(indexesOf(saves), [4, 5]);
});

Deno.test("A save whose entries were all replaced changes nothing when it ends", () => {
  const saves = new Saves(OLD, 3);
  const first = saves.begin(undefined, 4);
  const second = saves.begin(undefined, 6);
  saves.truncate(4);
  saves.end(first, STORED);
  saves.end(second, REFUSED);
  assertEquals(indexesOf(saves), [3, 4]);
});

Deno.test("A vote counts when it is on disk, and is written again if the disk refused it", () => {
  const saves = new Saves(OLD, 0);
  assertEquals([saves.holds(OLD), saves.isSubmitted(OLD), saves.isSubmitted(NEW)], [true, true, false]);
  const refused = saves.begin(NEW, 0);
  assertEquals([saves.holds(NEW), saves.isSubmitted(NEW)], [false, true]);
  saves.end(refused, REFUSED);
  assertEquals([saves.holds(NEW), saves.isSubmitted(NEW)], [false, false]);
  saves.end(saves.begin(NEW, 0), STORED);
  assertEquals([saves.holds(NEW), saves.isSubmitted(NEW), saves.holds(OLD)], [true, true, false]);
  const other = { ...NEW, vote: "r2" };
  assertEquals(
    [saves.holds(other), saves.isSubmitted(other)],
    [false, false],
    "another vote in the same term",
  );
});

Deno.test("A snapshot replaces all entries, also those that are being written", () => {
  const saves = new Saves(OLD, 3);
  const below = saves.begin(undefined, 5);
  const across = saves.begin(undefined, 9);
  saves.restore(7);
  assertEquals(indexesOf(saves), [7, 8]);
  saves.end(below, REFUSED);
  saves.end(across, STORED);
  assertEquals(indexesOf(saves), [7, 8], "the entries after 7 are gone");
  saves.restore(12);
  assertEquals(indexesOf(saves), [12, 13]);
});

Deno.test("A refused save begins again after `retry`, with the state although only its entries are new", () => {
  const saves = new Saves(OLD, 3);
  assertEquals(saves.next(OLD, 3), undefined);
  const refused = saves.next(NEW, 3)!;
  assertEquals([refused.first, refused.state], [4, NEW]);
  assertEquals(saves.next(NEW, 3), undefined, "it is being written");
  // The disk may refuse the first write and accept the second.
  const { first, state } = saves.next(NEW, 5)!;
  assertEquals([first, state], [4, NEW]);
  saves.end(refused.ticket, REFUSED);
  assertEquals([saves.isDiskFull, saves.next(NEW, 6)], [true, undefined]);
  saves.retry();
  assertEquals([saves.isDiskFull, saves.next(NEW, 6)?.first], [false, 6]);
});

Deno.test("Even a single entry is written with its term, until that term is on disk", () => {
  const saves = new Saves(OLD, 3);
  const { ticket } = saves.next(NEW, 3)!;
  assertEquals(saves.next(NEW, 4)!.state, NEW);
  saves.end(ticket, STORED);
  assertEquals(saves.next(NEW, 5)!.state, undefined);
});
