/** Tests of `src/consensus/raft_log.ts`. @module */
import { assertEquals, assertThrows } from "@std/assert";
import { Random } from "../../src/base/random.ts";
import type { LogEntry, Membership } from "../../src/consensus/messages.ts";
import { RaftLog } from "../../src/consensus/raft_log.ts";

const FIRST: Membership = { voters: ["r0"], learners: [] };

/** A log that starts after `beginIndex`, an entry of term 1, with entries of these terms. */
function logOf(beginIndex: number, ...terms: number[]): RaftLog<string> {
  return new RaftLog({ index: beginIndex, term: 1, membership: FIRST }, entriesOf(...terms));
}

function entriesOf(...terms: number[]): LogEntry<string>[] {
  return terms.map((term) => ({ term }));
}

function termsOf(log: RaftLog<string>): number[] {
  const count = log.lastIndex - log.begin.index;
  return Array.from({ length: count }, (_, at) => log.termAt(log.begin.index + 1 + at)!);
}

Deno.test("A log works like a list that drops its first entries, and knows the membership at each entry it keeps", () => {
  for (let seed = 0; seed < 200; seed++) {
    const random = Random.of(seed, "log");
    const log = logOf(0);
    /** The model: all entries ever appended, from index 1 on. */
    const all: LogEntry<string>[] = [];
    const membersAt = (index: number): Membership =>
      all.slice(0, index).findLast((entry) => entry.membership)?.membership ?? FIRST;
    let begin = 0;
    for (let step = 0; step < 40; step++) {
      if (random.chance(700)) {
        const term = (all.at(-1)?.term ?? 1) + random.below(2);
        const membership = { voters: [`r${step}`], learners: [] };
        const entry = random.chance(300) ? { term, membership } : { term, command: `${step}` };
        all.push(entry);
        assertEquals(log.append(entry), all.length);
      } else if (random.chance(500)) {
        const index = begin + 1 + random.below(all.length - begin + 2);
        all.length = Math.min(all.length, index - 1);
        log.truncate(index);
      } else {
        const index = random.below(all.length + 1);
        begin = Math.max(begin, index);
        log.compact(index);
      }
      const indexes = Array.from({ length: all.length - begin }, (_, at) => begin + 1 + at);
      const message = `seed ${seed}, step ${step}`;
      assertEquals(indexes.map((index) => log.entryAt(index)), all.slice(begin), message);
      assertEquals([log.begin.index, log.lastIndex], [begin, all.length], message);
      assertEquals(
        [log.termAt(begin), log.lastTerm],
        [all[begin - 1]?.term ?? 1, all.at(-1)?.term ?? 1],
        message,
      );
      assertEquals([log.termAt(begin - 1), log.termAt(all.length + 1)], [undefined, undefined], message);
      assertEquals(
        [begin, ...indexes].map((index) => log.membershipAt(index)),
        [begin, ...indexes].map(membersAt),
      );
      assertEquals(log.membership, membersAt(all.length), message);
      const changedAt = all.findLastIndex((entry) => entry.membership) + 1;
      assertEquals(log.membershipIndex, Math.max(begin, changedAt), message);
    }
  }
});

Deno.test("A conflict is the first entry whose term differs; compacted and missing entries do not conflict", () => {
  const log = logOf(3, 1, 2, 2);
  assertEquals(log.conflictWith(3, entriesOf(1, 2, 2, 2)), undefined, "the last one is new");
  assertEquals(log.conflictWith(3, entriesOf(1, 3, 3)), 5);
  assertEquals(log.conflictWith(1, entriesOf(9, 9, 1, 3)), 5, "entries 2 and 3 are forgotten");
  assertEquals(log.conflictWith(0, entriesOf(9, 9)), undefined, "all are forgotten");
  assertEquals(log.conflictWith(6, entriesOf(3)), undefined);
});

Deno.test("A late message removes nothing from the log, and an overlapping one adds only new entries", () => {
  const log = logOf(3, 1, 2, 2);
  log.extend(3, entriesOf(1));
  log.extend(0, entriesOf(1, 1));
  assertEquals(termsOf(log), [1, 2, 2]);
  log.extend(4, entriesOf(2, 2, 3, 4));
  assertEquals(termsOf(log), [1, 2, 2, 3, 4]);
});

Deno.test("A leader goes back to the first entry of a term, or to the first that is kept", () => {
  const log = logOf(3, 1, 1, 2, 2, 2, 3);
  assertEquals([9, 8, 6, 5].map((index) => log.firstOfTermAt(index)), [9, 6, 6, 4]);
});

Deno.test("A log is up to date if its last term is later, or the same with at least as many entries", () => {
  const log = logOf(0, 1, 2, 2);
  const isCoveredBy = (index: number, term: number): boolean =>
    log.isCoveredBy({ last_index: index, last_term: term });
  assertEquals([isCoveredBy(3, 2), isCoveredBy(4, 2), isCoveredBy(1, 3)], [true, true, true]);
  assertEquals([isCoveredBy(2, 2), isCoveredBy(9, 1)], [false, false]);
  assertEquals(
    logOf(3).end,
    { last_index: 3, last_term: 1 },
    "a log without entries ends where it begins",
  );
});

Deno.test("A log rejects a decreasing term, and an index that it does not have", () => {
  const log = logOf(3, 2);
  assertThrows(() => log.append({ term: 1 }), Error, "after one of term 2");
  assertThrows(() => log.compact(5), Error, "the log ends at 4");
  assertThrows(() => log.truncate(3), Error, "compacted up to 3");
});

Deno.test("A removed voter may stand until its removal is committed, and a learner never", () => {
  const log = logOf(3);
  log.append({ term: 1, membership: { voters: ["r1"], learners: ["r2"] } });
  const votersAt = (commit: number): string[] =>
    ["r0", "r1", "r2"].filter((name) => log.isVoter(name, commit));
  assertEquals([votersAt(3), votersAt(4)], [["r0", "r1"], ["r1"]]);
});

Deno.test("A log needs a snapshot only for an uncommitted entry that it lacks and cannot get from the leader's log", () => {
  const log = logOf(3, 1, 2, 2);
  const lacks = (index: number, term: number, keptFrom?: number): boolean =>
    log.lacks({ index, term }, 4, keptFrom);
  assertEquals([lacks(5, 3), lacks(7, 2), lacks(7, 2, 5)], [true, true, true]);
  assertEquals([lacks(2, 1), lacks(4, 2), lacks(5, 2), lacks(7, 2, 4)], [false, false, false, false]);
});

Deno.test("A snapshot leaves none of the entries and memberships of a log", () => {
  const log = logOf(3);
  log.append({ term: 1, membership: { voters: ["r0", "r1"], learners: [] } });
  log.restore({ index: 7, term: 2, membership: FIRST });
  assertEquals([log.end, log.membership], [{ last_index: 7, last_term: 2 }, FIRST]);
});
