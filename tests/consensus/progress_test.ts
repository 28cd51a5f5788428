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

Deno.test("Four messages with entries may be in flight, and an answer makes room for the next", () => {
  const progress = progressAfter(10, 11, 12);
  assert(progress.isReady);
  progress.onSent(15, 0);
  assertEquals([progress.isReady, progress.next], [false, 16]);
  progress.onMatch(9, 5);
  assert(!progress.isReady, "it has none of them yet");
  progress.onMatch(10, 5);
  assertEquals([progress.isReady, progress.match, progress.next], [true, 10, 16]);
});

Deno.test("A heartbeat takes no room, and a member with more entries than expected gets the next ones", () => {
  const progress = progressAfter(9, 9, 9, 9);
  assertEquals([progress.isReady, progress.next], [true, 10]);
  progress.onMatch(12, 5);
  assertEquals(progress.next, 13);
});

Deno.test("One rejection moves the leader back, but not the rejections of other messages in flight", () => {
  const progress = progressAfter(10, 11, 12);
  progress.onRejected({ index: 9, next: 4 });
  assertEquals(progress.next, 4);
  progress.onRejected({ index: 4, next: 2 });
  progress.onRejected({ index: 10, next: 2 });
  progress.onRejected({ index: 11, next: 2 });
  assertEquals(progress.next, 4);
});

Deno.test("After a rejection one message at a time is sent, until one matches", () => {
  const progress = progressAfter(10);
  progress.onRejected({ index: 9, next: 4 });
  assert(progress.isReady);
  progress.onSent(6, 0);
  assert(!progress.isReady);
  progress.onMatch(6, 5);
  progress.onSent(7, 5);
  assert(progress.isReady);
});

Deno.test("A rejection never moves the leader before the match, nor forward", () => {
  const progress = progressAfter(10, 14);
  progress.onMatch(10, 5);
  progress.onRejected({ index: 10, next: 4 });
  assertEquals(progress.next, 15, "the answer is older than the match");
  progress.onRejected({ index: 13, next: 4 });
  assertEquals(progress.next, 11);
  const other = progressAfter(10);
  other.onRejected({ index: 9, next: 12 });
  assertEquals(other.next, 9, "at least one back");
});

Deno.test("Unacknowledged entries are sent again from the first of them, not from the start of the log", () => {
  const progress = progressAfter(11, 13);
  progress.resend();
  assertEquals([progress.next, progress.isReady], [10, true]);
  progress.onSent(13, 0);
  assert(!progress.isReady, "one at a time, until it answers");
  progress.onMatch(11, 5);
  progress.resend();
  assertEquals(progress.next, 12);
});

Deno.test("An answer is overdue after the timeout, or after two usual round trips if that is longer", () => {
  const progress = new Progress(10, 0);
  assert(!progress.isOverdue(1000, TIMEOUT_MS), "nothing was sent");
  progress.onSent(10, 0);
  assertEquals([99, 100].map((ms) => progress.isOverdue(ms, TIMEOUT_MS)), [false, true]);
  let nowMs = 0;
  for (let index = 10; index < 60; index++) {
    progress.onSent(index, nowMs);
    progress.onMatch(index, nowMs += 80);
  }
  progress.onSent(60, nowMs);
  assertEquals([140, 160].map((ms) => progress.isOverdue(nowMs + ms, TIMEOUT_MS)), [false, true]);
});

Deno.test("After a snapshot a member gets the next entries, and a late answer about a snapshot changes nothing", () => {
  const progress = progressAfter();
  progress.needsSnapshot = true;
  assertEquals([progress.isReady, progress.presumedMatch], [false, 0]);
  progress.onSnapshot(7, 5, { isStored: true });
  assertEquals([progress.isReady, progress.match, progress.next], [true, 7, 8]);
  progress.onSent(9, 5);
  progress.onMatch(9, 10);
  progress.onSnapshot(7, 15, { isStored: false });
  assertEquals([progress.match, progress.next], [9, 10]);
});

Deno.test("A member that needed no snapshot is asked whether it has the entries of the snapshot", () => {
  const progress = progressAfter(10);
  assertEquals(progress.presumedMatch, 0, "entries are in flight");
  progress.onSnapshot(7, 5, { isStored: false });
  assertEquals([progress.match, progress.next, progress.presumedMatch], [0, 8, 7]);
});

Deno.test("A late answer takes back neither the match, nor the round, nor the promise", () => {
  const progress = progressAfter(10, 11);
  for (const number of [10, 11, 10]) {
    progress.onMatch(number, 20);
    progress.onRoundConfirmed(number, 20);
    progress.onPromise({ sent: { monotonic_ms: number, wall_ms: 0 }, ms: 300 });
  }
  progress.onPromise(undefined);
  assertEquals([progress.match, progress.round, progress.promise?.sent.monotonic_ms], [11, 11, 11]);
});
