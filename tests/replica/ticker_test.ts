/** Tests of `src/replica/ticker.ts`. @module */
import { assertEquals } from "@std/assert";
import { Ticker } from "../../src/replica/ticker.ts";

Deno.test("A replica gets ticks at its deadlines and with its events while it rests, and the store misses none", () => {
  let [nowMs, restMs] = [0, 0];
  let timer = { atMs: 0, run: (): void => {} };
  const ticks: string[] = [];
  const ticker = new Ticker({
    tickMs: 20,
    nowMs: () => nowMs,
    after: (delayMs, run) => (timer = { atMs: nowMs + delayMs, run }, () => {}),
    tick: (count) => ticks.push(`${nowMs}:${count}`),
    restMs: () => restMs,
  });
  const turn = (atMs: number, rest: number): void => {
    [nowMs, restMs] = [atMs, rest];
    if (atMs >= timer.atMs) timer.run();
    ticker.endTurn(() => {});
  };
  timer.run = ticker.tick;
  turn(0, 0);
  turn(5, 1000);
  turn(timer.atMs, 95);
  turn(timer.atMs, Infinity);
  turn(200, 0);
  turn(210, 0);
  turn(timer.atMs, 0);
  assertEquals(ticks, ["0:1", "20:1", "120:5", "200:4", "220:1"]);
});
