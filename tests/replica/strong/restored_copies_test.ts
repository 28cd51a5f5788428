/** The choice among restored copies of a strong keyspace. @module */
import { assert, assertEquals } from "@std/assert";
import { RaftLog } from "../../../src/consensus/raft_log.ts";
import { BEGIN } from "../../../src/replica/strong/options.ts";
import type { Command } from "../../../src/messages/command.ts";
import { isInBases, RestoredCopies, withBase } from "../../../src/replica/strong/restored_copies.ts";

/** Each copy is given as the terms of its entries, and is damaged if its id is in `damaged`. */
function choose(
  copies: Readonly<Record<string, readonly number[]>>,
  damaged: readonly string[] = [],
): string {
  const restoring = new RestoredCopies(() => Object.keys(copies), 0);
  const stampsOf = (terms: readonly number[]): number[] => terms.map((term, at) => 100 * term + at);
  for (const [id, terms] of Object.entries(copies)) {
    const stamp = stampsOf(terms).at(-1) ?? 0;
    const end = { group: "g", generation: 0, term: terms.at(-1) ?? 0, index: terms.length, stamp };
    restoring.onCopy(id, damaged.includes(id) ? { ...end, damaged: true } : end);
  }
  const best = restoring.best!;
  const objection = restoring.objection(logOf(stampsOf(copies[best]!)));
  return `${best} ${objection ?? "continues"}`;
}

Deno.test("H32: the most recent of staggered copies continues", () => {
  assertEquals(choose({ r1: [1], r2: [1, 1, 2], r3: [1, 1], r4: [] }), "r2 continues");
});

Deno.test("H32: old copies that held elections do not replace a copy with other entries", () => {
  assertEquals(choose({ r1: [1, 2, 3], r2: [1, 2, 3], r3: [1, 1] }), "r1 may lack writes of r3");
});

Deno.test("H32: a damaged copy never continues by itself", () => {
  assertEquals(choose({ r1: [1, 1], r2: [1, 1], r3: [1] }, ["r1"]), "r2 continues");
  assertEquals(choose({ r1: [1, 1], r2: [1], r3: [1] }, ["r1"]), "r2 may lack writes of r1");
  assertEquals(choose({ r1: [1, 1], r2: [] }, ["r1"]), "r1 is damaged");
});

Deno.test("H32: the bases vouch only for the last writes of the copies that a restore has compared", () => {
  const copy = { generation: 0, term: 2, index: 5 };
  const first = withBase({ ...copy, stamp: 50 }, [50, 30, 30, 0]);
  assertEquals(first, [{ ...copy, stamp: 50, earlier: [30] }]);
  const bases = withBase({ ...copy, generation: 7, stamp: 90 }, [90], first);
  assertEquals([0, 20, 30, 40, 50, 60, 90, 99].filter((stamp) => isInBases(stamp, bases)), [0, 30, 50, 90]);
  assert(!isInBases(50, [copy]), "a base of 0.13.0 has no stamp");
});

Deno.test("restoring: of two groups, the one that was written last is offered, even if it is damaged", () => {
  const restoring = new RestoredCopies(() => ["r1", "r2"], 0);
  restoring.onCopy("r1", { group: "old", generation: 0, term: 9, index: 90, stamp: 100 });
  restoring.onCopy("r2", { group: "new", generation: 0, term: 1, index: 2, stamp: 200, damaged: true });
  assertEquals(restoring.best, "r2");
});

/** A log of term 1 whose first `droppedCount` entries are compacted. Each entry is a write with its stamp, or 0 for no write. */
function logOf(stamps: readonly number[], droppedCount = 0): RaftLog<Command> {
  const entries = stamps.map((stamp) =>
    stamp === 0 ? { term: 1 } : { term: 1, command: { op: "write", key: "a", stamp } as const }
  );
  const log = new RaftLog<Command>(BEGIN, entries);
  log.compact(droppedCount);
  return log;
}

/** Whether a restore asks before it continues from the log `best`. Both logs are given as for `logOf`. */
function asks(
  { best, other, droppedCount = 0, writeTerm }: {
    best: readonly number[];
    other: readonly number[];
    droppedCount?: number;
    writeTerm?: number;
  },
): boolean {
  const restoring = new RestoredCopies(() => ["r1", "r2"], 0);
  const group = { group: "g", generation: 0, term: 1 };
  restoring.onCopy("r1", { ...group, index: best.length, stamp: Math.max(...best) });
  restoring.onCopy("r2", { ...group, index: other.length, stamp: Math.max(...other), write_term: writeTerm });
  return restoring.objection(logOf(best, droppedCount)) !== undefined;
}

Deno.test("H32: a restore asks about an earlier copy of the same log only if its last write was compacted", () => {
  const best = [0, 10, 0, 20, 30, 0];
  const askedLengths = (droppedCount: number): number[] =>
    [1, 2, 3, 4, 5, 6].filter((length) => asks({ best, other: best.slice(0, length), droppedCount }));
  assertEquals([0, 1, 2, 3, 4, 6].map(askedLengths), [[], [], [2, 3], [2, 3], [2, 3, 4], [2, 3, 4]]);
});

Deno.test("H32: a restore asks if a copy with the same terms ends with a write that the best copy lacks", () => {
  for (const best of [[10, 30, 40], [10, 30, 0], [10, 0, 30], [10, 0, 0], [10, 15, 0, 30]]) {
    for (let droppedCount = 0; droppedCount <= best.length; droppedCount++) {
      assert(asks({ best, other: [10, 20], droppedCount }), JSON.stringify({ best, droppedCount }));
    }
  }
  assert(!asks({ best: [10, 20, 30], other: [10, 0] }), "the logs differ, but no write is lost");
});

Deno.test("H32: a write with the same stamp in another term is another write", () => {
  assertEquals([1, 2].map((writeTerm) => asks({ best: [10, 11, 12], other: [10, 11], writeTerm })), [
    false,
    true,
  ]);
});
