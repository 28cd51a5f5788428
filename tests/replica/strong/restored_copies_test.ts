/** The choice among restored copies of a strong keyspace. @module */
import { assert, assertEquals } from "@std/assert";
import { RaftLog } from "../../../src/consensus/raft_log.ts";
import { BEGIN } from "../../../src/replica/strong/options.ts";
import type { Command } from "../../../src/messages/command.ts";
import {
  addsNoWrite,
  exceedsBases,
  isOnlyLonger,
  RestoredCopies,
} from "../../../src/replica/strong/restored_copies.ts";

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
  const objection = restoring.objection(new RaftLog<Command>(BEGIN, copies[best]!.map((term) => ({ term }))));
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
    exceedsBases({ generation, term, index, stamp: 0, appliedStamp: 0 }, bases);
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
  { best, other, droppedCount, hasWriteIndex }: {
    best: readonly number[];
    other: readonly number[];
    droppedCount: number;
    hasWriteIndex: boolean;
  },
): boolean {
  const restoring = new RestoredCopies(() => ["r1", "r2"], 0);
  const group = { group: "g", generation: 0, term: 1 };
  const writeIndex = other.findLastIndex((stamp) => stamp > 0) + 1;
  restoring.onCopy("r1", { ...group, index: best.length, stamp: Math.max(...best) });
  restoring.onCopy("r2", {
    ...group,
    index: other.length,
    stamp: Math.max(...other),
    write_index: hasWriteIndex ? writeIndex : undefined,
  });
  return restoring.objection(logOf(best, droppedCount)) !== undefined;
}

Deno.test("H32: a restore never asks about an earlier copy of the same log, however that log is compacted", () => {
  const whole = [0, 10, 0, 0, 20, 30, 0, 40, 0];
  for (let length = 1; length <= whole.length; length++) {
    for (let otherLength = 1; otherLength <= length; otherLength++) {
      for (let droppedCount = 0; droppedCount <= length; droppedCount++) {
        for (const hasWriteIndex of [false, true]) {
          const best = whole.slice(0, length);
          const copies = { best, other: whole.slice(0, otherLength), droppedCount, hasWriteIndex };
          assert(!asks(copies), JSON.stringify(copies));
        }
      }
    }
  }
});

Deno.test("H32: a restore asks if a copy with the same terms ends with a write that the best copy lacks", () => {
  const cases = [
    { name: "another write at its index", best: [10, 30, 40], other: [10, 20], droppedCount: 1 },
    { name: "an election after that write", best: [10, 30, 0], other: [10, 20, 0], droppedCount: 0 },
    { name: "no write at its index", best: [10, 0, 30], other: [10, 20], droppedCount: 0 },
    { name: "no write left in the log", best: [10, 0, 0], other: [10, 20], droppedCount: 1 },
    { name: "a log that begins at its index", best: [10, 30, 0], other: [10, 20], droppedCount: 2 },
    { name: "compacted, and later than all writes", best: [10, 20, 30], other: [10, 40], droppedCount: 3 },
    {
      name: "compacted, and later than a kept write",
      best: [10, 20, 0, 30, 50],
      other: [10, 40],
      droppedCount: 3,
    },
  ];
  for (const { name, ...copies } of cases) assert(asks({ ...copies, hasWriteIndex: false }), name);
  const onlyLaterWrites = { best: [10, 0, 0, 30], other: [10, 0, 20], droppedCount: 1 };
  assert(asks({ ...onlyLaterWrites, hasWriteIndex: true }), "only the index of the write tells");
  const noOwnWrite = { best: [10, 20, 30], other: [10, 0], droppedCount: 0, hasWriteIndex: true };
  assert(!asks(noOwnWrite), "the logs differ, but no write is lost");
});

Deno.test("H32: a late copy that is not longer than the base is kept if its stamps show another write", () => {
  const base = { generation: 0, term: 2, index: 5 };
  const cases = [
    { name: "the same log", term: 2, index: 5, stamp: 50, appliedStamp: 50, isKept: false },
    { name: "an earlier copy", term: 2, index: 4, stamp: 40, appliedStamp: 40, isKept: false },
    { name: "a deposed leader", term: 1, index: 5, stamp: 60, appliedStamp: 40, isKept: false },
    { name: "another write at the end", term: 2, index: 5, stamp: 45, appliedStamp: 40, isKept: true },
    { name: "a later write in the same term", term: 2, index: 4, stamp: 60, appliedStamp: 40, isKept: true },
    { name: "a later write that is committed", term: 1, index: 4, stamp: 60, appliedStamp: 60, isKept: true },
  ];
  for (const { name, isKept, ...end } of cases) {
    const copy = { generation: 0, ...end };
    assertEquals(exceedsBases(copy, [{ ...base, stamp: 50 }]), isKept, name);
    assert(!exceedsBases(copy, [base]), `${name}, beside a base of 0.13.0, which has no stamp`);
  }
});

Deno.test("H32: a late copy with another write before the base counts neither as redundant nor as only longer", () => {
  const base = { generation: 0, term: 1, index: 2 };
  const addsNone = (stamp: number | undefined): boolean =>
    addsNoWrite(logOf([10, 20, 0]), { generation: 0, stamp: 20 }, [{ ...base, stamp }]);
  assert(addsNone(20), "the same write");
  assert(addsNone(undefined), "a base of 0.13.0");
  assert(!addsNone(30), "another write");
  const copy = { generation: 0, term: 1, index: 3, stamp: 20, appliedStamp: 20, commit: 2 };
  assert(isOnlyLonger(copy, [{ ...base, term: 2, stamp: 20 }]));
  assert(!isOnlyLonger(copy, [{ ...base, term: 2, stamp: 10 }]));
});
