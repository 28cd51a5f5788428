/** Tests of `src/consensus/progress.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { Progress } from "../../src/consensus/progress.ts";

const TIMEOUT_MS = 100;

/** The progress at a new leader with nine entries, after it sent entries up to each of these. */
function progressAfter(...lasts: number[]): Progress {
  const progress = new Progress(10, 0);
  for (const last of lasts) progress.onSent(last, 0);
  return progress;
}

function positionOf({ match, next }: Progress): Pick<Progress, "match" | "next"> {
  return { match, next };
}

Deno.test("Four messages with entries may be in flight, and an answer makes room for the next", () => {
  const progress = progressAfter(10, 11, 12);
  assert(progress.isReady, "three messages are in flight");
  progress.onSent(15, 0);
  assert(!progress.isReady, "four messages are in flight");
  assertEquals(progress.next, 16, "the fourth message ended with entry 15");
  progress.onMatch(9, 5);
  assert(!progress.isReady, "the member has none of the four yet");
  progress.onMatch(10, 5);
  assert(progress.isReady, "the first message is acknowledged");
  assertEquals(positionOf(progress), { match: 10, next: 16 }, "the other three are not sent again");
});

Deno.test("A heartbeat takes no room, and a member with more entries than expected gets the next ones", () => {
  // A message that ends with entry 9 has no new entries: it is a heartbeat.
  const progress = progressAfter(9, 9, 9, 9);
  assert(progress.isReady, "four heartbeats do not fill the window");
  assertEquals(progress.next, 10, "heartbeats do not move the leader on");
  progress.onMatch(12, 5);
  assertEquals(progress.next, 13, "the member has the entries up to 12");
});

Deno.test("One rejection moves the leader back, but not the rejections of other messages in flight", () => {
  const progress = progressAfter(10, 11, 12);
  // `index` is the entry before those of the rejected message, and `next` is the entry that the member asks for.
  const rejections = [
    { name: "the first message moves the leader back", index: 9, next: 4 },
    // Since then the leader has sent nothing, so all of these answer older messages.
    { name: "an old message at the very entry that the leader went back to", index: 4, next: 2 },
    { name: "the second message", index: 10, next: 2 },
    { name: "the third message", index: 11, next: 2 },
  ];
  for (const { name, ...rejection } of rejections) {
    progress.onRejected(rejection);
    assertEquals(progress.next, 4, name);
  }
});

Deno.test("After a rejection one message at a time is sent, until one matches", () => {
  const progress = progressAfter(10);
  progress.onRejected({ index: 9, next: 4 });
  assert(progress.isReady, "the rejected message is no longer in flight");
  progress.onSent(6, 0);
  assert(!progress.isReady, "a second message would be wasted if the first is rejected too");
  progress.onMatch(6, 5);
  progress.onSent(7, 5);
  assert(progress.isReady, "after a match, several messages may be in flight again");
});

Deno.test("A rejection never moves the leader before the match, nor forward", () => {
  const progress = progressAfter(10, 14);
  progress.onMatch(10, 5);
  progress.onRejected({ index: 10, next: 4 });
  assertEquals(progress.next, 15, "the answer is older than the match");
  progress.onRejected({ index: 13, next: 4 });
  assertEquals(progress.next, 11, "the member asks for entry 4, but has acknowledged entry 10");
  const other = progressAfter(10);
  other.onRejected({ index: 9, next: 12 });
  assertEquals(other.next, 9, "the member asks for entry 12, but has rejected entry 9");
});

Deno.test("Unacknowledged entries are sent again from the first of them, not from the start of the log", () => {
  const progress = progressAfter(11, 13);
  progress.resend();
  assertEquals(progress.next, 10, "the first message began with entry 10");
  assert(progress.isReady, "the lost messages are no longer in flight");
  progress.onSent(13, 0);
  assert(!progress.isReady, "one at a time, until it answers");
  progress.onMatch(11, 5);
  progress.resend();
  assertEquals(progress.next, 12, "entry 11 is acknowledged, and is not sent again");
});

Deno.test("An answer is overdue after the timeout, or after two usual round trips if that is longer", () => {
  const progress = new Progress(10, 0);
  assert(!progress.isOverdue(1000, TIMEOUT_MS), "nothing was sent");
  progress.onSent(10, 0);
  assert(!progress.isOverdue(TIMEOUT_MS - 1, TIMEOUT_MS), "just before the timeout");
  assert(progress.isOverdue(TIMEOUT_MS, TIMEOUT_MS), "at the timeout");

  // Fifty answers take 80 ms each, which brings the smoothed round trip close to 80 ms.
  let nowMs = 0;
  for (let index = 10; index < 60; index++) {
    progress.onSent(index, nowMs);
    progress.onMatch(index, nowMs += 80);
  }
  progress.onSent(60, nowMs);
  assert(!progress.isOverdue(nowMs + 140, TIMEOUT_MS), "after the timeout, but within two round trips");
  assert(progress.isOverdue(nowMs + 160, TIMEOUT_MS), "after two round trips");
});

Deno.test("After a snapshot a member gets the next entries, and a late answer about a snapshot changes nothing", () => {
  const progress = progressAfter();
  progress.needsSnapshot = true;
  assert(!progress.isReady, "a member that waits for a snapshot gets no entries");
  assertEquals(progress.presumedMatch, 0, "it is not presumed to have any");
  progress.onSnapshot(7, 5, { isStored: true });
  assert(progress.isReady, "the snapshot is stored");
  assertEquals(positionOf(progress), { match: 7, next: 8 }, "a stored snapshot counts as a match");
  progress.onSent(9, 5);
  progress.onMatch(9, 10);
  progress.onSnapshot(7, 15, { isStored: false });
  assertEquals(positionOf(progress), { match: 9, next: 10 }, "the late answer is older than the match");
});

Deno.test("A member that needed no snapshot is asked whether it has the entries of the snapshot", () => {
  const progress = progressAfter(10);
  assertEquals(progress.presumedMatch, 0, "entries are in flight");
  progress.onSnapshot(7, 5, { isStored: false });
  assertEquals(positionOf(progress), { match: 0, next: 8 }, "only the answer to entry 8 will prove a match");
  assertEquals(progress.presumedMatch, 7, "until then it is presumed to have the entries of the snapshot");
});

Deno.test("A late answer takes back neither the match, nor the round, nor the promise", () => {
  const progress = progressAfter(10, 11);
  // Each answer has one number as its match, its round and the time of its promise. The last answer is late.
  for (const number of [10, 11, 10]) {
    progress.onMatch(number, 20);
    progress.onRoundConfirmed(number, 20);
    progress.onGrant({ sent: { monotonic_ms: number, wall_ms: 0 }, ms: 300 });
  }
  assertEquals(progress.match, 11, "the match");
  assertEquals(progress.round, 11, "the round");
  assertEquals(progress.grant?.sent.monotonic_ms, 11, "the promise");
  progress.onGrant(undefined);
  assertEquals(progress.grant?.sent.monotonic_ms, 11, "an answer without a promise leaves the last one");
});
