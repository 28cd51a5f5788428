/** What a leader sends to which follower, and what it counts. A heartbeat is due after 100 ms. @module */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { GroupByHand } from "./group_by_hand.ts";
import { LoneMember, sentTo, TRIO } from "./lone_member.ts";

/** A settled group that r1 leads. The function runs commands, and returns the output of the last one. */
function led(voters: string): (commands: string) => string {
  const group = new GroupByHand();
  const run = (commands: string): string =>
    commands.split("; ").map((line) => {
      const [name, ...words] = line.split(" ");
      return group.run({ name: name!, words, fields: {} });
    }).at(-1)!;
  run(`group ${voters}; elect ${voters}; settle`);
  return run;
}

Deno.test("Rounds of reads take turns among the followers, which then need no heartbeats", () => {
  const run = led("r1 r2 r3 r4 r5");
  for (let i = 0; i < 20; i++) {
    assertEquals(run("tick r1 30; deliver"), "");
    assertMatch(run("read r1 x; deliver"), /^r1>r\d,r\d heartbeat/);
    assertStringIncludes(run("deliver"), "r1 answers read x");
  }
});

Deno.test("One other follower is asked in place of one that is late with a round", () => {
  const run = led("r1 r2 r3 r4 r5");
  assertEquals(run("cut r2; read r1 x; settle; tick r1 5; deliver"), "");
  assertEquals(run("tick r1 5; tick r1 1; deliver").match(/^r1>\S+/gm), ["r1>r4"]);
  assertStringIncludes(run("deliver"), "r1 answers read x");
});

Deno.test("A silent follower gets no further turn", () => {
  const run = led("r1 r2 r3");
  run("cut r3; lead r1 100");
  for (let i = 0; i < 10; i++) {
    assertStringIncludes(run("tick r1 30; settle; read r1 x; settle"), "r1 answers read x");
  }
});

Deno.test("A distant follower gets no turn", () => {
  const run = led("r1 r2 r3");
  // Only r3 takes 30 ms to confirm a round.
  for (let i = 0; i < 3; i++) run("tick r1 140; read r1 x; propose r1 a; settle r1 r2; wait 30; settle");
  run("tick r1 140; settle r1 r3; wait 1; settle; tick r1 20; read r1 x; settle");
  assertMatch(run("tick r1 40; read r1 x; deliver"), /^r1>r2 heartbeat/);
});

Deno.test("The holders of an entry are the voters that have it on disk, and a commit needs a majority of them", () => {
  const member = LoneMember.serving();
  const { raft } = member;
  member.isDiskStalled = true;
  member.propose("a");
  member.appended("r3", { match: 2 });
  assertEquals(raft.leading!.holders(1), TRIO.voters);
  assertEquals(raft.leading!.holders(2), ["r3"], "the leader's own copy is not on disk yet");
  assertEquals(raft.commit, 1, "one holder does not commit entry 2");
  member.isDiskStalled = false;
  member.flush();
  assertEquals(raft.leading!.holders(2), ["r1", "r3"]);
  assertEquals(raft.commit, 2, "two holders of three commit it");
});

Deno.test("H29: a new learner gets nothing until its entry is committed, and a removed one gets nothing more", () => {
  const member = LoneMember.serving();
  member.raft.changeMembership({ ...TRIO, learners: ["r4"] });
  assertEquals(sentTo("r4", member.tick(100)), [], "the entry that adds r4 is not committed");
  assertEquals(sentTo("r4", member.appended("r2", { match: 2 })).length, 1, "r2 has committed it");
  member.raft.changeMembership(TRIO);
  // Late news of r4 must not bring it back.
  member.raft.leading!.onSnapshot("r4", 2, { isStored: true });
  member.raft.leading!.onHeard("r4", member.nowMs);
  member.raft.leading!.hurryHeartbeat("r4");
  assertEquals(sentTo("r4", member.tick(100)), [], "r4 is removed");
  assertEquals(member.raft.leading!.holders(2), ["r1", "r2"], "the others keep their progress");
});

Deno.test("H29: an append calls its previous entry known only if every receiver has acknowledged it", () => {
  // The leader sends entry 2 to r2 and r3 in one message. Its previous entry is entry 1.
  const cases = [
    // r3 may never have got entry 1, and must not take that for a loss.
    { name: "only r2 has acknowledged entry 1", holders: ["r2"], known: undefined },
    { name: "both have acknowledged entry 1", holders: ["r2", "r3"], known: true },
  ];
  for (const { name, holders, known } of cases) {
    const member = new LoneMember().elect();
    for (const holder of holders) member.appended(holder, { match: 1 });
    const sent = sentTo("r3", member.propose("a"));
    assertEquals(sent.map((message) => message.kind === "append" && message.known), [known], name);
  }
});

Deno.test("A message is filled up to its limits, and an entry beyond them travels alone", () => {
  const cases = [
    { name: "three entries fill a message", messages: [["a", "b", "c"], ["d"]] },
    { name: "ten bytes fill a message", messages: [["12345", "67890"], ["a"]] },
    // If the limit held for this entry too, it could never be sent.
    { name: "an entry of eleven bytes", messages: [["12345678901"], ["a"]] },
  ];
  for (const { name, messages } of cases) {
    const sent = sentTo("r2", LoneMember.serving().propose(...messages.flat()))
      .map((message) => message.kind === "append" && message.entries.map(({ command }) => command));
    assertEquals(sent, messages, name);
  }
});

Deno.test("A follower whose overdue entry was compacted gets one snapshot, and another if that one fails", () => {
  const member = new LoneMember().elect();
  const snapshots = (): unknown[] => member.tick(100).filter(({ kind }) => kind === "send_snapshot");
  const one = [{ kind: "send_snapshot", to: "r3" }];
  member.appended("r2", { match: 1 });
  member.raft.compact(1);
  assertEquals(snapshots(), one, "r3 has not acknowledged entry 1, which the log has dropped");
  assertEquals(snapshots(), [], "the snapshot is under way");
  member.raft.leading!.onSnapshot("r3", undefined, { isStored: false });
  assertEquals(snapshots(), one, "r3 did not answer the first snapshot");
  member.raft.leading!.onSnapshot("r3", 1, { isStored: true });
  assertEquals(member.raft.leading!.holders(1), TRIO.voters, "a stored snapshot makes r3 a holder");
});

Deno.test("A spare follower whose next entry was compacted gets a snapshot", () => {
  const member = LoneMember.serving();
  member.tick(1);
  assertEquals(sentTo("r3", member.propose("a")), []);
  member.appended("r2", { match: 2 });
  member.raft.compact(2);
  assertEquals(member.flush(), [{ kind: "send_snapshot", to: "r3" }]);
});

Deno.test("A leader hands over only to another voter, and asks it once, when it has the whole log", () => {
  const member = new LoneMember().elect();
  assert(!member.raft.transfer("r1"), "r1 is the leader itself");
  assert(!member.raft.transfer("r9"), "r9 is not a member");
  assert(member.raft.transfer("r3"), "r3 is another voter");
  const steps = [
    // With a shorter log, r3 could lose the election.
    { name: "r3 lacks the leader's entry", match: 0, sent: [] },
    { name: "r3 has the whole log", match: 1, sent: [{ kind: "timeout_now", term: 3 }] },
    { name: "r3 repeats its acknowledgement", match: 1, sent: [] },
  ];
  for (const { name, match, sent } of steps) {
    assertEquals<unknown>(sentTo("r3", member.appended("r3", { match })), sent, name);
  }
});

Deno.test("A heartbeat is skipped only in an idle group, for a member that has confirmed the latest round", () => {
  const member = LoneMember.serving();
  const leading = member.raft.leading!;
  const skipped = (): string[] =>
    ["r2", "r3", "r9"].filter((name) => leading.skipHeartbeat(name, member.nowMs));
  member.tick(300);
  assertEquals(skipped(), [], "they have not answered");
  for (const name of ["r2", "r3"]) leading.onHeard(name, member.nowMs);
  assertEquals(skipped(), ["r2", "r3"], "both have answered, and r9 is not a member");
  member.raft.read(1);
  member.flush();
  assert(!leading.isIdle, "a read waits for its round");
  assertEquals(member.raft.deadlineMs, 0, "the leader needs every tick while a read waits");
  member.appended("r2", { match: 1, round: 1 });
  assertEquals(skipped(), ["r2"], "r3 has not confirmed the round");
  member.raft.propose("a");
  assertEquals(skipped(), [], "both lack the new entry");
  assertEquals(member.raft.deadlineMs, 0, "the leader needs every tick while a member lacks an entry");
});

Deno.test("A silent follower gets entries again as soon as it no longer counts as down", () => {
  const member = LoneMember.serving();
  member.down.add("r3");
  for (let i = 0; i < 10; i++) {
    member.tick(300);
    member.appended("r2", { match: 1 });
  }
  assertEquals(sentTo("r3", member.propose("a")), [], "r3 is down, and silent for ten election timeouts");
  member.down.clear();
  assertEquals(sentTo("r3", member.flush()).length, 1, "r3 gets the entry although it is still silent");
});

Deno.test("After a failed transfer a leader serves for a while before it may try again", () => {
  const member = LoneMember.serving();
  const leading = member.raft.leading!;
  member.raft.transfer("r3");
  for (let i = 0; i < 5; i++) {
    assert(!leading.mayHandOver, `${i} election timeouts after the transfer began`);
    member.tick(300);
    member.appended("r2", { match: 1 });
  }
  assert(leading.mayHandOver, "five election timeouts after the transfer began");
  assertEquals(leading.lastedMs, 5 * 300, "the failed transfer has not interrupted the leadership");
});
