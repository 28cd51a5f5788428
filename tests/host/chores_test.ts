/** Tests of `src/host/chores.ts`. @module */
import { assertEquals } from "@std/assert";
import { Chores } from "../../src/host/chores.ts";

Deno.test("A chore runs at the last tick within its interval, once after a stall, and not when stopped", () => {
  const chores = new Chores();
  const runs: number[] = [];
  let nowMs = 0;
  const stop = chores.repeat(1000, () => runs.push(nowMs));
  for (nowMs of [0, 240, 480, 720, 960, 1200, 9000, 9020]) chores.tick(nowMs);
  stop();
  chores.tick(20_000);
  assertEquals(runs, [960, 9000]);
});
