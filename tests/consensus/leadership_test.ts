/** Which followers a leader asks to confirm its reads. A heartbeat is due after 100 ms. @module */
import { assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { GroupByHand } from "./group_by_hand.ts";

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
