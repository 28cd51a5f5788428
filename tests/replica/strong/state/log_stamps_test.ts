/** Tests of `src/replica/strong/state/log_stamps.ts`. @module */
import { assertEquals } from "@std/assert";
import { RaftLog } from "../../../../src/consensus/raft_log.ts";
import type { Command } from "../../../../src/messages/command.ts";
import { NOTHING_APPLIED } from "../../../../src/messages/group.ts";
import { LogStamps } from "../../../../src/replica/strong/state/log_stamps.ts";
import { stampOf } from "../../../../src/versions/stamp.ts";

const BEGIN = { index: 4, term: 1, membership: { voters: [], learners: [] } };

function write(stamp: number): Command {
  return { op: "write", key: "k", value: "x", stamp };
}

Deno.test("The first stamp of a leader is greater than all in its log, including applied entries", () => {
  const log = new RaftLog<Command>(BEGIN, [{ term: 1, command: write(9000) }, { term: 2, leader: "r1.a" }]);
  const applied = { ...NOTHING_APPLIED, index: 4, stamp: 5000 };
  const asked = { term: 2, applied, after: 0, wallMs: 1 };
  assertEquals(new LogStamps().next(log, asked), 9001);
  assertEquals(new LogStamps().next(new RaftLog<Command>(BEGIN), asked), 5001);
});

Deno.test("Stamps follow a trusted clock, and always grow", () => {
  const log = new RaftLog<Command>(BEGIN);
  const applied = { ...NOTHING_APPLIED, index: BEGIN.index };
  const stamps = new LogStamps();
  const next = (wallMs: number | undefined, after = 0, term = 2): number =>
    stamps.next(log, { term, applied, after, wallMs });
  assertEquals(next(10), stampOf(10));
  assertEquals(next(5), stampOf(10) + 1);
  assertEquals(next(undefined), stampOf(10) + 2);
  assertEquals(next(11, stampOf(20)), stampOf(20) + 1);
  // Other leaders may have added entries in between: the log decides.
  log.append({ term: 3, command: write(stampOf(30)) });
  assertEquals(next(12, 0, 4), stampOf(30) + 1);
});
