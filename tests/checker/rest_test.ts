/** The checker that compares a cluster without requests with an idle one. @module */
import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { type Activity, IDLE_TIMES, judgeRest } from "../../src/checker/rest.ts";

/** A second with the heartbeats of an idle cluster, and further work. */
function second({ messages = 0, bytes = 0, written = 0 } = {}): Activity {
  return {
    sent: new Map([
      ["r1>r2 heartbeat", { count: 10, bytes: 1000 }],
      ["r1>r3 snapshot", { count: messages, bytes }],
    ]),
    written: new Map([["r3", { count: written > 0 ? 1 : 0, bytes: written }]]),
  };
}

const SNAPSHOT = second({ messages: 100, bytes: 1e6, written: 1e6 });

/** Judges two minutes, as under a lasting fault. */
function judge(secondAt: (index: number) => Activity): string | undefined {
  const seconds = Array.from({ length: 120 }, (_, index) => secondAt(index));
  return judgeRest(seconds, { idle: [second()], stretch: 24 });
}

Deno.test("A cluster is at rest once its work has ended", () => {
  assertEquals(judge((index) => index < 96 ? SNAPSHOT : second()), undefined);
  assert(judge((index) => index < 97 ? SNAPSHOT : second()) !== undefined, "the quiet stretch is too short");
});

Deno.test("Retries whose pauses double count as rest, whatever the first pause is", () => {
  for (let firstPause = 1; firstPause <= 60; firstPause++) {
    const isRetry = (index: number): boolean => Number.isInteger(Math.log2(index / firstPause + 1));
    assertEquals(judge((index) => isRetry(index) ? SNAPSHOT : second()), undefined, `${firstPause} s`);
  }
});

Deno.test("Retries with a constant pause are no rest, and the finding names their source", () => {
  const problem = judge((index) => index % 20 === 0 ? SNAPSHOT : second());
  assertStringIncludes(problem!, "bytes sent (idle: 1000; most by r1>r3 snapshot 41667");
  assertStringIncludes(problem!, "bytes written to disks (idle: 0; most by r3 41667)");
});

Deno.test("Messages, their bytes and writes each have their own limit, which follows from the idle cluster", () => {
  const most = { messages: 10 * (IDLE_TIMES - 1), bytes: 1000 * (IDLE_TIMES - 1) };
  assertEquals(judge(() => second(most)), undefined);
  assertStringIncludes(judge(() => second({ messages: most.messages + 1 }))!, "messages sent");
  assertStringIncludes(judge(() => second({ bytes: most.bytes + 1 }))!, "bytes sent");
  assertStringIncludes(judge(() => second({ written: 1 }))!, "bytes written");
});
