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
  assertEquals([raft.leading!.holders(1), raft.leading!.holders(2), raft.commit], [TRIO.voters, ["r3"], 1]);
  member.isDiskStalled = false;
  member.flush();
  assertEquals([raft.leading!.holders(2), raft.commit], [["r1", "r3"], 2]);
});

Deno.test("H29: a new learner gets nothing until its entry is committed, and a removed one gets nothing more", () => {
  const member = LoneMember.serving();
  member.raft.changeMembership({ ...TRIO, learners: ["r4"] });
  assertEquals(sentTo("r4", member.tick(100)), []);
  assertEquals(sentTo("r4", member.appended("r2", { match: 2 })).length, 1);
  member.raft.changeMembership(TRIO);
  member.raft.leading!.onSnapshot("r4", 2, { isStored: true });
  member.raft.leading!.onHeard("r4", member.nowMs);
  member.raft.leading!.hurryHeartbeat("r4");
  assertEquals(sentTo("r4", member.tick(100)), []);
  assertEquals(member.raft.leading!.holders(2), ["r1", "r2"], "the others keep their progress");
});

Deno.test("H29: an append calls its previous entry known only if every receiver has acknowledged it", () => {
  const known = (...holders: string[]): unknown[] => {
    const member = new LoneMember().elect();
    for (const name of holders) member.appended(name, { match: 1 });
    return sentTo("r3", member.propose("a")).map((message) => message.kind === "append" && message.known);
  };
  assertEquals([known("r2"), known("r2", "r3")], [[undefined], [true]]);
});

Deno.test("A message is filled up to its limits, and an entry beyond them travels alone", () => {
  const counts = (...sizes: number[]): unknown[] =>
    sentTo("r2", LoneMember.serving().propose(...sizes.map((size) => "x".repeat(size))))
      .map((message) => message.kind === "append" && message.entries.length);
  assertEquals([counts(1, 1, 1, 1), counts(5, 5, 1), counts(11, 1)], [[3, 1], [2, 1], [1, 1]]);
});

Deno.test("A follower whose overdue entry was compacted gets one snapshot, and another if that one fails", () => {
  const member = new LoneMember().elect();
  const snapshots = (): unknown[] => member.tick(100).filter(({ kind }) => kind === "send_snapshot");
  const one = [{ kind: "send_snapshot", to: "r3" }];
  member.appended("r2", { match: 1 });
  member.raft.compact(1);
  assertEquals([snapshots(), snapshots()], [one, []]);
  member.raft.leading!.onSnapshot("r3", undefined, { isStored: false });
  assertEquals(snapshots(), one);
  member.raft.leading!.onSnapshot("r3", 1, { isStored: true });
  assertEquals(member.raft.leading!.holders(1), TRIO.voters);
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
  assertEquals(["r1", "r9", "r3"].map((name) => member.raft.transfer(name)), [false, false, true]);
  assertEquals([0, 1, 1].map((match) => sentTo("r3", member.appended("r3", { match }))), [
    [],
    [{ kind: "timeout_now", term: 3 }],
    [],
  ]);
});

Deno.test("A heartbeat is skipped only in an idle group, for a member that has confirmed the latest round", () => {
  const member = LoneMember.serving();
  const leading = member.raft.leading!;
  const skipped = (): string[] =>
    ["r2", "r3", "r9"].filter((name) => leading.skipHeartbeat(name, member.nowMs));
  member.tick(300);
  assertEquals(skipped(), [], "they have not answered");
  for (const name of ["r2", "r3"]) leading.onHeard(name, member.nowMs);
  assertEquals(skipped(), ["r2", "r3"]);
  member.raft.read(1);
  member.flush();
  assertEquals([leading.isIdle, member.raft.deadlineMs], [false, 0]);
  member.appended("r2", { match: 1, round: 1 });
  assertEquals(skipped(), ["r2"]);
  member.raft.propose("a");
  assertEquals([skipped(), member.raft.deadlineMs], [[], 0]);
});

Deno.test("A silent follower gets entries again as soon as it no longer counts as down", () => {
  const member = LoneMember.serving();
  member.down.add("r3");
  for (let i = 0; i < 10; i++) {
    member.tick(300);
    member.appended("r2", { match: 1 });
  }
  assertEquals(sentTo("r3", member.propose("a")), []);
  member.down.clear();
  assertEquals(sentTo("r3", member.flush()).length, 1);
});

Deno.test("After a failed transfer a leader serves for a while before it may try again", () => {
  const member = LoneMember.serving();
  const leading = member.raft.leading!;
  member.raft.transfer("r3");
  for (let i = 0; i < 5; i++) {
    assert(!leading.mayHandOver);
    member.tick(300);
    member.appended("r2", { match: 1 });
  }
  assertEquals([leading.mayHandOver, leading.lastedMs], [true, 1500]);
});
