/** Tests of `src/replica/core/forward_window.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { ForwardWindow } from "../../../src/replica/core/forward_window.ts";

Deno.test("A round is new once for each peer and each of its processes", () => {
  const window = new ForwardWindow({ roundsMax: 8 });
  const firsts = [
    ["r1", 1, 5],
    ["r1", 1, 5],
    ["r2", 1, 5],
    ["r1", 2, 5],
    ["r1", 1, 3],
    ["r1", 1, 3],
  ] as const;
  assertEquals(
    firsts.map(([peer, incarnation, round]) => window.isFirst(peer, { incarnation, round })),
    [true, false, true, true, true, false],
  );
});

Deno.test("Forgotten rounds count as seen, so a very late round is refused, and none is accepted twice", () => {
  const window = new ForwardWindow({ roundsMax: 4 });
  const isFirst = (round: number): boolean => window.isFirst("r1", { incarnation: 1, round });
  for (const round of [10, 12, 11, 14]) assert(isFirst(round));
  assert(isFirst(9), "overtaken by four");
  assert(!isFirst(8), "overtaken by more");
  for (const round of [9, 10, 11, 12, 14]) assert(!isFirst(round), String(round));
  for (let round = 15; round < 1000; round++) assert(isFirst(round));
  for (let round = 1; round < 1000; round++) assert(!isFirst(round));
});

Deno.test("A late round is forgotten early, and this does not make older rounds acceptable again", () => {
  const window = new ForwardWindow({ roundsMax: 4 });
  const isFirst = (round: number): boolean => window.isFirst("r1", { incarnation: 1, round });
  for (const round of [20, 5, 21, 22, 23, 24]) assert(isFirst(round));
  for (const round of [5, 6, 20]) assert(!isFirst(round), String(round));
});

Deno.test("The last processes of a peer are remembered, since their messages may arrive twice after a restart", () => {
  const window = new ForwardWindow({ roundsMax: 4 });
  for (let incarnation = 1; incarnation <= 4; incarnation++) {
    assert(window.isFirst("r1", { incarnation, round: 7 }));
  }
  for (let incarnation = 1; incarnation <= 4; incarnation++) {
    assert(!window.isFirst("r1", { incarnation, round: 7 }));
  }
});
