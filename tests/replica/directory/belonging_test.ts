/** Tests of `src/replica/directory/belonging.ts`. @module */
import { assertEquals } from "@std/assert";
import { type Belonging, belongingOf, type Meeting } from "../../../src/replica/directory/belonging.ts";

const content = (ids: string) => ({ replica: ids.split(" ").map((id) => ({ id })) });
const FIRST = { content: content("r1 r2") };
const OURS = { ...FIRST, identity: "ours", founders: ["r1", "r2"] };
const OTHER = { content: content("r1 r2 r3"), identity: "other", founders: ["r3"] };
const WITHOUT = { ...OTHER, content: content("r2 r3") };
const ADDING = { ...OTHER, former: WITHOUT.content, step: "copy" } as const;
const USUAL: Meeting = {
  selfId: "r1",
  from: "r2",
  own: FIRST,
  theirs: OTHER,
  isUnjoined: false,
  knowsFounders: true,
  hasPredecessor: false,
  knew: "none",
};

const CASES: [string, Belonging, Partial<Meeting>][] = [
  ["has the same identity", "own", { own: OURS, theirs: OURS }],
  ["has another identity", "rival", { own: OURS, knew: "this directory" }],
  ["has the same founders", "own", { theirs: OURS }],
  ["has other founders", "unrelated", {}],
  ["only a stranger speaks for", "unrelated", { theirs: OURS, from: "r9" }],
  ["meets a new directory", "own", { isUnjoined: true }],
  ["meets a directory that has lost its configuration", "own", { knowsFounders: false }],
  ["knows this directory", "own", { knew: "this directory" }],
  ["knows this directory but does not list it", "unrelated", {
    knew: "this directory",
    from: "r3",
    knowsFounders: false,
    theirs: WITHOUT,
  }],
  ["knows this directory only as a newcomer", "inviting", { knew: "this directory", theirs: ADDING }],
  ["has never changed", "unrelated", { theirs: FIRST, from: "r9", knew: "another directory" }],
  ["alone knew an earlier directory", "earlier", { knew: "another directory" }],
  ["also knew an earlier directory", "rival", { knew: "another directory", hasPredecessor: true }],
  ["knew another directory only through a newcomer", "rival", { knew: "another directory", from: "r9" }],
  ["adds a member of an unchanged cluster", "inviting", { theirs: ADDING }],
  ["adds a member of a changed cluster", "rival", { own: OURS, theirs: ADDING }],
  ["does not list a lone replica", "unrelated", { own: { content: content("r1") }, theirs: WITHOUT }],
  ["lists a lone replica", "inviting", { own: { ...OURS, content: content("r1") } }],
];

for (const [name, belonging, meeting] of CASES) {
  Deno.test(`A cluster that ${name} is taken as "${belonging}"`, () => {
    assertEquals(belongingOf({ ...USUAL, ...meeting }), belonging);
  });
}
