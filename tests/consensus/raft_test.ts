/** What one member does with late, false and borderline messages. @module */
import { assert, assertEquals } from "@std/assert";
import type { Vote, VoteRequest } from "../../src/consensus/messages.ts";
import { LoneMember, sentTo, TRIO } from "./lone_member.ts";

/** The answers of `member` to a candidate whose last entry is of term 1. */
function answersTo(
  member: LoneMember,
  from: string,
  request: Pick<VoteRequest, "term" | "last_index" | "pre">,
): string[] {
  const effects = member.receive(from, { kind: "request_vote", last_term: 1, ...request });
  return sentTo(from, effects).map((message) => {
    assert(message.kind === "vote");
    return message.granted ? "granted" : "refused";
  });
}

Deno.test("A pre-vote needs a later term and an up-to-date log, and changes neither the term nor the vote", () => {
  // The member is in term 2, and has two entries.
  const member = new LoneMember(1, 1);
  const cases = [
    // A pre-vote names the term that the candidate would begin, and term 2 has begun already.
    { name: "the present term", term: 2, last_index: 2, answer: "refused" },
    // The entry that the candidate lacks may be committed.
    { name: "a later term, but a shorter log", term: 3, last_index: 1, answer: "refused" },
    { name: "a later term and the same log", term: 3, last_index: 2, answer: "granted" },
  ];
  for (const { name, answer, ...request } of cases) {
    assertEquals(answersTo(member, "r2", { ...request, pre: true }), [answer], name);
    assertEquals(member.raft.state, { term: 2, vote: undefined }, name);
  }
  assertEquals(answersTo(member, "r3", { term: 2, last_index: 2 }), ["granted"], "its vote is still free");
});

Deno.test("A member votes for one candidate of a term, and for none of an earlier term or with a shorter log", () => {
  // The member is in term 2, and has two entries. It gets these requests one after another.
  const member = new LoneMember(1, 1);
  const steps = [
    { name: "an earlier term", from: "r2", term: 1, last_index: 2, answer: "refused" },
    // The entry that the candidate lacks may be committed.
    { name: "a shorter log", from: "r2", term: 2, last_index: 1, answer: "refused" },
    { name: "the first fit candidate", from: "r2", term: 2, last_index: 2, answer: "granted" },
    // With two votes from one member, a term could have two leaders.
    { name: "a second candidate of that term", from: "r3", term: 2, last_index: 2, answer: "refused" },
    // The first answer may have been lost.
    { name: "the first candidate again", from: "r2", term: 2, last_index: 2, answer: "granted" },
    // Each term has its own vote.
    { name: "the second candidate in the next term", from: "r3", term: 3, last_index: 2, answer: "granted" },
  ];
  for (const { name, from, answer, ...request } of steps) {
    assertEquals(answersTo(member, from, request), [answer], name);
  }
});

Deno.test("A vote counts only in the election for which it was given", () => {
  // The member is in term 2, so its next election is for term 3. One vote beside its own is a majority.
  const member = new LoneMember();
  const roleAfter = (vote: Pick<Vote, "term" | "pre">): string => {
    member.receive("r3", { kind: "vote", granted: true, ...vote });
    return member.raft.role;
  };
  const assertIgnoresOtherElections = (role: string): void => {
    const cases = [
      { name: "a vote of term 2", vote: { term: 2 } },
      { name: "a pre-vote for term 2", vote: { term: 2, pre: true } },
      { name: "a pre-vote for term 4", vote: { term: 4, pre: true } },
    ] as const;
    for (const { name, vote } of cases) assertEquals(roleAfter(vote), role, `a ${role} ignores ${name}`);
  };
  assertIgnoresOtherElections("follower");
  member.tick(600);
  assertIgnoresOtherElections("pre_candidate");
  assertEquals(roleAfter({ term: 3, pre: true }), "candidate", "a pre-vote for term 3 counts");
  assertEquals(roleAfter({ term: 3, pre: true }), "candidate", "the same pre-vote again is not a vote");
  assertIgnoresOtherElections("candidate");
  member.raft.stepDown();
  assertEquals(roleAfter({ term: 3 }), "follower", "the member has given up the election of term 3");
  member.stand();
  assertEquals(roleAfter({ term: 4 }), "leader", "a vote in its new election counts");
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
  const incomplete = new LoneMember();
  incomplete.raft.isComplete = false;
  incomplete.append("r2");
  const learner = new LoneMember();
  const membership = { voters: ["r2", "r3"], learners: ["r1"] };
  learner.append("r2", { entries: [{ term: 2, membership }], commit: 1 });
  for (const [name, member] of Object.entries({ incomplete, learner })) {
    assertEquals(member.receive("r2", { kind: "timeout_now", term: 2 }), [], `${name}: its leader asks`);
    assertEquals(member.tick(600), [], `${name}: the election timeout passes`);
    assertEquals(member.raft.election(member.nowMs).timerPart, undefined, `${name}: it shows no timer`);
  }
  assertEquals(incomplete.raft.leader, undefined, "it notices that nobody leads");
});

Deno.test("A candidate shows its timer and its votes, and a leader shows no election", () => {
  const member = new LoneMember().stand();
  member.receive("r3", { kind: "vote", term: 3, granted: false });
  const { timerPart, answers } = member.raft.election(member.nowMs);
  assert(timerPart! >= 0.5, "the timer has just started, with at least half of the longest wait");
  assertEquals(answers, [true, undefined, false], "r1 votes for itself, r2 is silent, and r3 refuses");
  assertEquals(member.elect().raft.election(member.nowMs), { timerPart: undefined, vote: "r1", answers: [] });
});

Deno.test("An acknowledgement commits nothing if it is from another term, a stranger, or beyond the log", () => {
  // The member leads term 3, and its log has one entry. One valid acknowledgement would commit it.
  const member = new LoneMember().elect();
  const { raft } = member;
  const steps = [
    // In term 2, entry 1 may have been another entry.
    { name: "an earlier term", from: "r2", fields: { term: 2, match: 1 }, effects: [] },
    { name: "a stranger", from: "r9", fields: { match: 1 }, effects: [] },
    // No correct follower has more entries of this term than its leader.
    { name: "beyond the log", from: "r2", fields: { match: 2 }, effects: ["contradicted"] },
    // This one ends the leadership.
    { name: "a later term", from: "r2", fields: { term: 4, match: 1 }, effects: [] },
    { name: "after the end of the leadership", from: "r2", fields: { match: 1 }, effects: [] },
  ];
  for (const { name, from, fields, effects } of steps) {
    assertEquals(member.appended(from, fields).map(({ kind }) => kind), effects, name);
    assertEquals(raft.commit, 0, name);
  }
  assertEquals(raft.role, "follower");
  assertEquals(raft.term, 4);
  assertEquals(raft.leader, undefined, "an acknowledgement does not say who leads term 4");
});

Deno.test("A leader that steps down fails its reads, takes no commands, and does not stand again at once", () => {
  const member = LoneMember.serving();
  const { raft } = member;
  raft.read(7);
  // No follower answers for two election timeouts.
  assertEquals(member.tick(600), [{ kind: "unreadable", tickets: [7] }]);
  assert(!raft.isServing);
  assertEquals(raft.propose("a"), undefined, "it takes no command");
  assert(!raft.transfer("r2"), "it has no leadership to transfer");
  assertEquals(member.tick(299), [], "it waits for a whole election timeout before it stands");
});

Deno.test("The members change one at a time, after the leader's first commit and outside a transfer", () => {
  const member = new LoneMember().elect();
  const { raft } = member;
  const adds = (...names: string[]): boolean =>
    raft.changeMembership({ voters: [...TRIO.voters, ...names], learners: [] });
  assert(!raft.isServing, "the leader has committed nothing yet");
  assert(!adds("r4"), "a change by an earlier leader may still be open");

  member.appended("r2", { match: 1 });
  assert(!adds("r4", "r5"), "with two new voters, an old and a new majority need not overlap");
  assert(adds("r4"), "one new voter is safe");
  assert(!adds("r4", "r5"), "r5 must wait until the addition of r4 is committed");

  for (const name of ["r2", "r4"]) member.appended(name, { match: 2 });
  assert(raft.transfer("r2"));
  assert(!raft.transfer("r3"), "one transfer at a time");
  assert(!raft.isServing, "a leader does not serve during a transfer");
  assertEquals(raft.propose("a"), undefined, "no command during a transfer");
  assert(!adds("r4", "r5"), "no change of members during a transfer");

  member.tick(300);
  assert(adds("r4", "r5"), "the transfer has timed out");
});

Deno.test("An append from an earlier term, or from a second leader of this term, changes nothing", () => {
  // The member follows r2 in term 2. Then r3 sends it one committed entry.
  const member = new LoneMember();
  const { raft } = member;
  const append = { entries: [{ term: 1 }], commit: 1, round: 5 };
  const state = (): object => ({ leader: raft.leader, lastIndex: raft.log.lastIndex, commit: raft.commit });
  member.append("r2");
  assertEquals(
    sentTo("r3", member.append("r3", { ...append, term: 1 })),
    [{ kind: "appended", term: 2, match: 0, round: 0 }],
    "a leader of term 1 learns of term 2, and gets neither its entry nor its round confirmed",
  );
  const effects = member.append("r3", { ...append, term: 2 });
  assertEquals(effects.map(({ kind }) => kind), ["contradicted"], "term 2 cannot have two leaders");
  assertEquals(state(), { leader: "r2", lastIndex: 0, commit: 0 }, "neither append has changed anything");
  member.append("r3", { ...append, term: 3 });
  assertEquals(state(), { leader: "r3", lastIndex: 1, commit: 1 }, "the same append counts in a later term");
});

Deno.test("A follower commits only entries that are known to match, and never takes a commit back", () => {
  // The follower has three entries of term 1. The leader's third entry is of term 2.
  const member = new LoneMember(1, 1, 1);
  const { raft } = member;
  const appends = [
    { name: "only entry 1 is known to match", fields: { previous_index: 1, previous_term: 1, commit: 3 } },
    { name: "entry 3 does not match", fields: { previous_index: 3, previous_term: 2, commit: 3 } },
    { name: "a late heartbeat has an older commit index", fields: { commit: 0 } },
  ];
  for (const { name, fields } of appends) {
    member.append("r2", fields);
    assertEquals(raft.commit, 1, name);
  }
  // Other members report entries as committed.
  const reports = [
    { name: "its own entry 3 is of another term", entry: { index: 3, term: 2 }, commit: 1 },
    { name: "it has no entry 4", entry: { index: 4, term: 2 }, commit: 1 },
    { name: "it has this very entry", entry: { index: 2, term: 1 }, commit: 2 },
    { name: "a late report names an earlier entry", entry: { index: 1, term: 1 }, commit: 2 },
  ];
  for (const { name, entry, commit } of reports) {
    raft.onCommitted(entry);
    assertEquals(raft.commit, commit, name);
  }
});

Deno.test("A follower answers a new leader when the term is on disk, and forgets what matched the old one", () => {
  const member = new LoneMember(1, 1);
  member.append("r2", { previous_index: 2, previous_term: 1, round: 9 });
  member.isDiskStalled = true;
  assertEquals(member.append("r3", { term: 3, commit: 2, round: 1 }), [], "term 3 is not on disk yet");
  assertEquals(member.raft.commit, 0, "the entries that matched the log of r2 need not match that of r3");
  member.isDiskStalled = false;
  assertEquals(
    sentTo("r3", member.flush()),
    [{ kind: "appended", term: 3, match: 0, round: 1 }],
    "the answer has neither the match nor the round of term 2",
  );
});

Deno.test("An entry that replaces another is neither acknowledged nor compacted until it is on disk", () => {
  const member = new LoneMember(1, 1, 1);
  member.isDiskStalled = true;
  // The leader has the same entry 1, but another entry 2.
  const effects = member.append("r2", { entries: [{ term: 1 }, { term: 2 }], commit: 2 });
  assertEquals(sentTo("r2", effects), [{ kind: "appended", term: 2, match: 1, round: 0 }]);
  member.raft.compact(2);
  assertEquals(member.raft.log.begin.index, 1, "only entry 1 is compacted");
  assertEquals(member.raft.log.end, { last_index: 2, last_term: 2 }, "the log ends with the new entry");
});

Deno.test("H29: a follower reports lost entries only if it has acknowledged them, and has not compacted them", () => {
  // The follower has two entries. With `known`, the leader says that it has acknowledged the previous entry.
  const member = new LoneMember(1, 1);
  const lossesAt = (previous_index: number, { known }: { known?: true } = {}): unknown[] =>
    member.append("r2", { previous_index, previous_term: 1, commit: 2, known })
      .filter(({ kind }) => kind !== "send");
  assertEquals(lossesAt(2, { known: true }), [], "it still has the entry that it acknowledged");
  assertEquals(lossesAt(3), [], "it lacks an entry that it never acknowledged");
  member.raft.compact(2);
  assertEquals(lossesAt(1, { known: true }), [], "it has compacted the entry that it acknowledged");
  assertEquals(
    lossesAt(3, { known: true }),
    [{ kind: "entries_lost", index: 3, last: 2 }],
    "it lacks an entry that it acknowledged",
  );
});

Deno.test("A snapshot counts as committed and saved, and is acknowledged", () => {
  const member = new LoneMember(1);
  const { raft } = member;
  member.append("r2");
  raft.restore({ index: 5, term: 2, membership: TRIO });
  assertEquals(raft.commit, 5, "the snapshot is committed");
  assertEquals(raft.savedIndex, 5, "the snapshot is saved");
  assertEquals(raft.log.lastIndex, 5, "the log ends with the snapshot");
  assertEquals(sentTo("r2", member.flush()), [{ kind: "appended", term: 2, match: 5, round: 0 }]);
});

Deno.test("A broken connection is the cause of an election only if it led to the leader, and until that is heard", () => {
  const member = new LoneMember();
  const { raft } = member;
  member.append("r2");
  raft.onUnreachable("r3");
  assertEquals(raft.cause, "silence", "r3 is only another follower");
  raft.onUnreachable("r2");
  assertEquals(raft.cause, "broken_connection", "r2 is the leader");
  raft.onLeaderHeard(0);
  assertEquals(raft.cause, "silence", "the leader was heard again");
  assertEquals(member.tick(299), [], "the member waits for a whole election timeout again");
});

Deno.test("A leader that has stepped down does not give its next election the cause of its last one", () => {
  const member = new LoneMember();
  member.raft.campaignSoon("founding");
  assertEquals(member.elect().raft.cause, "founding");
  for (let count = 0; count < 20 && member.raft.role === "leader"; count++) member.tick(300);
  assertEquals([member.raft.role, member.raft.cause], ["follower", "silence"]);
});
