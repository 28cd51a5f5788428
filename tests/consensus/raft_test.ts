/** What one member does with late, false and borderline messages. @module */
import { assert, assertEquals } from "@std/assert";
import type { Vote } from "../../src/consensus/messages.ts";
import { LoneMember, sentTo, TRIO } from "./lone_member.ts";

Deno.test("A member votes for one candidate of a term, and for none of an earlier term or with a shorter log", () => {
  const member = new LoneMember(1, 1);
  const answers = (from: string, term: number, last_index: number, { pre }: { pre?: true } = {}): boolean[] =>
    sentTo(from, member.receive(from, { kind: "request_vote", term, last_index, last_term: 1, pre }))
      .map((message) => message.kind === "vote" && message.granted);
  assertEquals([answers("r2", 2, 2, { pre: true }), answers("r2", 3, 1, { pre: true })], [[false], [false]]);
  assertEquals([answers("r2", 3, 2, { pre: true }), member.raft.state], [[true], {
    term: 2,
    vote: undefined,
  }]);
  assertEquals([answers("r2", 1, 2), answers("r2", 2, 1)], [[false], [false]]);
  assertEquals([answers("r2", 2, 2), answers("r3", 2, 2), answers("r2", 2, 2)], [[true], [false], [true]]);
  assertEquals(answers("r3", 3, 2), [true]);
});

Deno.test("A vote counts only in the election for which it was given", () => {
  const roleAfter = (member: LoneMember, vote: Pick<Vote, "term" | "pre">): string => {
    member.receive("r3", { kind: "vote", granted: true, ...vote });
    return member.raft.role;
  };
  const member = new LoneMember();
  const foreign = [{ term: 2 }, { term: 2, pre: true }, { term: 4, pre: true }] as const;
  for (const vote of foreign) assertEquals(roleAfter(member, vote), "follower");
  member.tick(600);
  for (const vote of foreign) assertEquals(roleAfter(member, vote), "pre_candidate");
  const preVote = { term: 3, pre: true } as const;
  for (const vote of [preVote, preVote, ...foreign]) assertEquals(roleAfter(member, vote), "candidate");
  member.raft.stepDown();
  assertEquals(roleAfter(member, { term: 3 }), "follower");
  assertEquals(roleAfter(member.stand(), { term: 4 }), "leader");
});

Deno.test("A candidate that needs its own vote leads only when that vote is on disk", () => {
  const member = new LoneMember();
  member.isDiskStalled = true;
  assertEquals(member.elect().raft.role, "candidate");
  member.isDiskStalled = false;
  member.flush();
  assertEquals(member.raft.role, "leader");
});

Deno.test("Neither an incomplete member nor a learner stands, even if its leader asks", () => {
  const [incomplete, learner] = [new LoneMember(), new LoneMember()];
  incomplete.raft.isComplete = false;
  incomplete.append("r2");
  const membership = { voters: ["r2", "r3"], learners: ["r1"] };
  learner.append("r2", { entries: [{ term: 2, membership }], commit: 1 });
  for (const member of [incomplete, learner]) {
    assertEquals([member.receive("r2", { kind: "timeout_now", term: 2 }), member.tick(600)], [[], []]);
    assertEquals(member.raft.election(member.nowMs).timerPart, undefined);
  }
  assertEquals(incomplete.raft.leader, undefined, "it notices that nobody leads");
});

Deno.test("A candidate shows its timer and its votes, and a leader shows no election", () => {
  const member = new LoneMember().stand();
  member.receive("r3", { kind: "vote", term: 3, granted: false });
  const { timerPart, answers } = member.raft.election(member.nowMs);
  assertEquals([timerPart! >= 0.5, answers], [true, [true, undefined, false]]);
  assertEquals(member.elect().raft.election(member.nowMs), { timerPart: undefined, vote: "r1", answers: [] });
});

Deno.test("An acknowledgement commits nothing if it is from another term, a stranger, or beyond the log", () => {
  const member = new LoneMember().elect();
  const { raft } = member;
  assertEquals([member.appended("r2", { term: 2, match: 1 }), member.appended("r9", { match: 1 })], [[], []]);
  assertEquals(member.appended("r2", { match: 2 }).map(({ kind }) => kind), ["contradicted"]);
  member.appended("r2", { term: 4, match: 1 });
  member.appended("r2", { match: 1 });
  assertEquals([raft.commit, raft.role, raft.term, raft.leader], [0, "follower", 4, undefined]);
});

Deno.test("A leader that steps down fails its reads, takes no commands, and does not stand again at once", () => {
  const member = LoneMember.serving();
  const { raft } = member;
  raft.read(7);
  assertEquals(member.tick(600), [{ kind: "unreadable", tickets: [7] }]);
  assertEquals([raft.isServing, raft.propose("a"), raft.transfer("r2")], [false, undefined, false]);
  assertEquals(member.tick(299), []);
});

Deno.test("The members change one at a time, after the leader's first commit and outside a transfer", () => {
  const member = new LoneMember().elect();
  const { raft } = member;
  const adds = (...names: string[]): boolean =>
    raft.changeMembership({ voters: [...TRIO.voters, ...names], learners: [] });
  assertEquals([raft.isServing, adds("r4")], [false, false]);
  member.appended("r2", { match: 1 });
  assertEquals([adds("r4", "r5"), adds("r4"), adds("r4", "r5")], [false, true, false]);
  for (const name of ["r2", "r4"]) member.appended(name, { match: 2 });
  assertEquals([raft.transfer("r2"), raft.transfer("r3")], [true, false]);
  assertEquals([raft.isServing, raft.propose("a"), adds("r4", "r5")], [false, undefined, false]);
  member.tick(300);
  assert(adds("r4", "r5"), "the transfer has timed out");
});

Deno.test("An append from an earlier term, or from a second leader of this term, changes nothing", () => {
  const member = new LoneMember();
  const { raft } = member;
  const append = { entries: [{ term: 1 }], commit: 1, round: 5 };
  member.append("r2");
  assertEquals(sentTo("r3", member.append("r3", { ...append, term: 1 })), [
    { kind: "appended", term: 2, match: 0, round: 0 },
  ]);
  assertEquals(member.append("r3", append).map(({ kind }) => kind), ["contradicted"]);
  assertEquals([raft.leader, raft.log.lastIndex, raft.commit], ["r2", 0, 0]);
  member.append("r3", { ...append, term: 3 });
  assertEquals([raft.leader, raft.log.lastIndex, raft.commit], ["r3", 1, 1]);
});

Deno.test("A follower commits only entries that are known to match, and never takes a commit back", () => {
  const member = new LoneMember(1, 1, 1);
  const { raft } = member;
  member.append("r2", { previous_index: 1, previous_term: 1, commit: 3 });
  member.append("r2", { previous_index: 3, previous_term: 2, commit: 3 });
  member.append("r2", { commit: 0 });
  for (const index of [3, 4]) raft.onCommitted({ index, term: 2 });
  assertEquals(raft.commit, 1);
  for (const index of [2, 1]) raft.onCommitted({ index, term: 1 });
  assertEquals(raft.commit, 2);
});

Deno.test("A follower answers a new leader when the term is on disk, and forgets what matched the old one", () => {
  const member = new LoneMember(1, 1);
  member.append("r2", { previous_index: 2, previous_term: 1, round: 9 });
  member.isDiskStalled = true;
  assertEquals([member.append("r3", { term: 3, commit: 2, round: 1 }), member.raft.commit], [[], 0]);
  member.isDiskStalled = false;
  assertEquals(sentTo("r3", member.flush()), [{ kind: "appended", term: 3, match: 0, round: 1 }]);
});

Deno.test("An entry that replaces another is neither acknowledged nor compacted until it is on disk", () => {
  const member = new LoneMember(1, 1, 1);
  member.isDiskStalled = true;
  const effects = member.append("r2", { entries: [{ term: 1 }, { term: 2 }], commit: 2 });
  assertEquals(sentTo("r2", effects), [{ kind: "appended", term: 2, match: 1, round: 0 }]);
  member.raft.compact(2);
  assertEquals([member.raft.log.begin.index, member.raft.log.end], [1, { last_index: 2, last_term: 2 }]);
});

Deno.test("H29: a follower reports lost entries only if it has acknowledged them, and has not compacted them", () => {
  const member = new LoneMember(1, 1);
  const lossesAt = (previous_index: number, { known }: { known?: true } = {}): unknown[] =>
    member.append("r2", { previous_index, previous_term: 1, commit: 2, known }).filter(({ kind }) =>
      kind !== "send"
    );
  assertEquals([lossesAt(2, { known: true }), lossesAt(3)], [[], []]);
  member.raft.compact(2);
  assertEquals([lossesAt(1, { known: true }), lossesAt(3, { known: true })], [[], [{
    kind: "entries_lost",
    index: 3,
    last: 2,
  }]]);
});

Deno.test("A snapshot counts as committed and saved, and is acknowledged", () => {
  const member = new LoneMember(1);
  const { raft } = member;
  member.append("r2");
  raft.restore({ index: 5, term: 2, membership: TRIO });
  assertEquals([raft.commit, raft.savedIndex, raft.log.lastIndex], [5, 5, 5]);
  assertEquals(sentTo("r2", member.flush()), [{ kind: "appended", term: 2, match: 5, round: 0 }]);
});

Deno.test("A broken connection is the cause of an election only if it led to the leader, and until that is heard", () => {
  const member = new LoneMember();
  const { raft } = member;
  member.append("r2");
  raft.onUnreachable("r3");
  assertEquals(raft.cause, "silence");
  raft.onUnreachable("r2");
  assertEquals(raft.cause, "broken_connection");
  raft.onLeaderHeard(0);
  assertEquals([raft.cause, member.tick(299)], ["silence", []]);
});
