/** Tests of `src/consensus/saves.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { type HardState, Saves } from "../../src/consensus/saves.ts";

const OLD: HardState = { term: 1, vote: undefined };
const NEW: HardState = { term: 2, vote: "r1" };
const STORED = { isStored: true };
const REFUSED = { isStored: false };

/** The last entry on disk, and the first that has to be written. The entries between them are being written. */
function indexesOf(saves: Saves): { lastSaved: number; firstUnsaved: number } {
  return { lastSaved: saves.index, firstUnsaved: saves.firstUnsaved };
}

/** What `saves` knows of this term and vote. A state that is on disk also counts as submitted. */
function standingOf(saves: Saves, state: HardState): { isOnDisk: boolean; isSubmitted: boolean } {
  return { isOnDisk: saves.holds(state), isSubmitted: saves.isSubmitted(state) };
}

const UNWRITTEN = { isOnDisk: false, isSubmitted: false };
const BEING_WRITTEN = { isOnDisk: false, isSubmitted: true };
const ON_DISK = { isOnDisk: true, isSubmitted: true };

Deno.test("Entries count when they are on disk, and are written once", () => {
  const saves = new Saves(OLD, 3);
  assertEquals(
    indexesOf(saves),
    { lastSaved: 3, firstUnsaved: 4 },
    "the disk has three entries at the start",
  );
  const first = saves.begin(undefined, 5);
  const second = saves.begin(undefined, 6);
  assertEquals(indexesOf(saves), { lastSaved: 3, firstUnsaved: 7 }, "entries 4 to 6 are being written");
  saves.end(first, STORED);
  assertEquals(indexesOf(saves), { lastSaved: 5, firstUnsaved: 7 }, "the first save has ended");
  saves.end(first, REFUSED);
  saves.end(second, STORED);
  assertEquals(
    indexesOf(saves),
    { lastSaved: 6, firstUnsaved: 7 },
    "a save ends once, so the late refusal is ignored",
  );
});

Deno.test("Entries that a full disk refused are written again, with those after them", () => {
  const saves = new Saves(OLD, 3);
  const refused = saves.begin(undefined, 5);
  const behind = saves.begin(undefined, 6);
  saves.end(refused, REFUSED);
  saves.end(behind, STORED);
  assertEquals(
    indexesOf(saves),
    { lastSaved: 3, firstUnsaved: 4 },
    "entry 6 is stored, but comes after a gap",
  );
  saves.end(saves.begin(undefined, 6), STORED);
  saves.end(saves.begin(undefined, 7), REFUSED);
  assertEquals(
    indexesOf(saves),
    { lastSaved: 6, firstUnsaved: 7 },
    "the second try is stored, and only entry 7 is refused",
  );
});

Deno.test("An entry that was replaced while it was being written does not count as saved", () => {
  const saves = new Saves(OLD, 3);
  const old = saves.begin(undefined, 7);
  saves.truncate(6);
  assertEquals(indexesOf(saves), { lastSaved: 3, firstUnsaved: 6 }, "entries 6 and 7 must be written anew");
  const other = saves.begin(undefined, 7);
  saves.end(old, STORED);
  assertEquals(
    indexesOf(saves),
    { lastSaved: 5, firstUnsaved: 8 },
    "of the old save, only entries 4 and 5 count",
  );
  saves.end(other, STORED);
  assertEquals(indexesOf(saves), { lastSaved: 7, firstUnsaved: 8 }, "the new entries 6 and 7 are stored");
  saves.truncate(5);
  assertEquals(
    indexesOf(saves),
    { lastSaved: 4, firstUnsaved: 5 },
    "entries that are on disk can be replaced too",
  );
});

Deno.test("A save whose entries were all replaced changes nothing when it ends", () => {
  const saves = new Saves(OLD, 3);
  const first = saves.begin(undefined, 4);
  const second = saves.begin(undefined, 6);
  saves.truncate(4);
  saves.end(first, STORED);
  saves.end(second, REFUSED);
  assertEquals(
    indexesOf(saves),
    { lastSaved: 3, firstUnsaved: 4 },
    "neither the stored nor the refused save counts",
  );
});

Deno.test("A vote counts when it is on disk, and is written again if the disk refused it", () => {
  const saves = new Saves(OLD, 0);
  assertEquals(standingOf(saves, OLD), ON_DISK, "the state at the start");
  assertEquals(standingOf(saves, NEW), UNWRITTEN, "before the save");
  const refused = saves.begin(NEW, 0);
  assertEquals(standingOf(saves, NEW), BEING_WRITTEN, "during the save");
  saves.end(refused, REFUSED);
  assertEquals(standingOf(saves, NEW), UNWRITTEN, "after the refusal");
  saves.end(saves.begin(NEW, 0), STORED);
  assertEquals(standingOf(saves, NEW), ON_DISK, "after the second try");
  assertEquals(standingOf(saves, OLD), UNWRITTEN, "the state that was replaced");
  assertEquals(standingOf(saves, { ...NEW, vote: "r2" }), UNWRITTEN, "another vote in the same term");
});

Deno.test("A snapshot replaces all entries, also those that are being written", () => {
  const saves = new Saves(OLD, 3);
  const below = saves.begin(undefined, 5);
  const across = saves.begin(undefined, 9);
  saves.restore(7);
  assertEquals(indexesOf(saves), { lastSaved: 7, firstUnsaved: 8 }, "the snapshot ends with entry 7");
  saves.end(below, REFUSED);
  saves.end(across, STORED);
  assertEquals(
    indexesOf(saves),
    { lastSaved: 7, firstUnsaved: 8 },
    "neither the refused save nor entries 8 and 9 count",
  );
  saves.restore(12);
  assertEquals(indexesOf(saves), { lastSaved: 12, firstUnsaved: 13 }, "a snapshot may end beyond the log");
});

Deno.test("A refused save begins again after `retry`, with the state although only its entries are new", () => {
  const saves = new Saves(OLD, 3);
  assertEquals(saves.next(OLD, 3), undefined, "nothing is new");
  const refused = saves.next(NEW, 3)!;
  assertEquals(refused.state, NEW, "the new state is written");
  assertEquals(refused.first, 4, "no entry is written again");
  assertEquals(saves.next(NEW, 3), undefined, "the state is being written");

  const behind = saves.next(NEW, 5)!;
  assertEquals(behind.first, 4, "entries 4 and 5 are new");
  assertEquals(behind.state, NEW, "the disk may refuse the first save and accept this one");

  saves.end(refused.ticket, REFUSED);
  assert(saves.isDiskFull);
  assertEquals(saves.next(NEW, 6), undefined, "no save begins on a full disk");
  saves.retry();
  assert(!saves.isDiskFull);
  assertEquals(saves.next(NEW, 6)?.first, 6, "entries 4 and 5 are still being written");
});

Deno.test("Even a single entry is written with its term, until that term is on disk", () => {
  const saves = new Saves(OLD, 3);
  const { ticket } = saves.next(NEW, 3)!;
  assertEquals(saves.next(NEW, 4)!.state, NEW, "the term is still being written");
  saves.end(ticket, STORED);
  assertEquals(saves.next(NEW, 5)!.state, undefined, "the term is on disk");
});
