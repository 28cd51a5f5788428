/** The choice among restored copies of a strong keyspace. @module */
import { assert, assertEquals } from "@std/assert";
import { RaftLog } from "../../../src/consensus/raft_log.ts";
import { BEGIN } from "../../../src/replica/strong/options.ts";
import { exceedsBases, RestoredCopies } from "../../../src/replica/strong/restored_copies.ts";

/** Each copy is given as the terms of its entries, and is damaged if its id is in `damaged`. */
function choose(
  copies: Readonly<Record<string, readonly number[]>>,
  damaged: readonly string[] = [],
): string {
  const restoring = new RestoredCopies(() => Object.keys(copies), 0);
  for (const [id, terms] of Object.entries(copies)) {
    const end = { group: "g", generation: 0, term: terms.at(-1) ?? 0, index: terms.length, stamp: 0 };
    restoring.onCopy(id, damaged.includes(id) ? { ...end, damaged: true } : end);
  }
  const best = restoring.best!;
  const objection = restoring.objection(new RaftLog(BEGIN, copies[best]!.map((term) => ({ term }))));
  return `${best} ${objection ?? "continues"}`;
}

Deno.test("H32: the most recent of staggered copies continues", () => {
  assertEquals(choose({ r1: [1], r2: [1, 1, 2], r3: [1, 1], r4: [] }), "r2 continues");
});

Deno.test("H32: old copies that held elections do not replace a copy with other entries", () => {
  assertEquals(choose({ r1: [1, 2, 3], r2: [1, 2, 3], r3: [1, 1] }), "r1 lacks entries of r3");
});

Deno.test("H32: a damaged copy never continues by itself", () => {
  assertEquals(choose({ r1: [1, 1], r2: [1, 1], r3: [1] }, ["r1"]), "r2 continues");
  assertEquals(choose({ r1: [1, 1], r2: [1], r3: [1] }, ["r1"]), "r2 lacks entries of r1");
  assertEquals(choose({ r1: [1, 1], r2: [] }, ["r1"]), "r1 is damaged");
});

Deno.test("restoring: a late copy is compared with the base of its own generation", () => {
  const bases = [{ generation: 10, term: 2, index: 5 }, { generation: 20, term: 3, index: 9 }];
  const exceeds = (generation: number, term: number, index: number): boolean =>
    exceedsBases({ generation, term, index, stamp: 0 }, bases);
  assertEquals([exceeds(10, 2, 5), exceeds(10, 2, 6), exceeds(10, 3, 4)], [false, true, true]);
  assertEquals([exceeds(20, 3, 9), exceeds(20, 3, 10)], [false, true]);
  assert(!exceeds(0, 9, 99), "a person has accepted its loss");
  assertEquals([exceeds(15, 1, 1), exceeds(15, 0, 0)], [true, false], "a separate recovery");
});

Deno.test("restoring: of two groups, the one that was written last is offered, even if it is damaged", () => {
  const restoring = new RestoredCopies(() => ["r1", "r2"], 0);
  restoring.onCopy("r1", { group: "old", generation: 0, term: 9, index: 90, stamp: 100 });
  restoring.onCopy("r2", { group: "new", generation: 0, term: 1, index: 2, stamp: 200, damaged: true });
  assertEquals(restoring.best, "r2");
});
