import { assertEquals } from "@std/assert";
import { Player } from "../../src/playground/player.ts";
import { Run } from "../../src/playground/run.ts";
import { screen } from "../../src/playground/screen.ts";

Deno.test("Drawing a run does not change it, even right before a clock jumps", async () => {
  const actions = Array.from(
    { length: 30 },
    (_, at) => [`${30 * at},clock,r1,60`, `${30 * at},put,r1,ONE,k,v`, `${30 * at + 20},clock,r1,0`],
  ).flat().map((action) => `&do=${action}`);
  const browser = {
    prefersStill: false,
    nowMs: () => 0,
    setLink: () => {},
    keepLink: () => {},
    openManual: () => {},
  };
  const player = new Player(
    browser,
    `seed=1&replicas=3&kind=quorum&challenge=&at=0&do=0,load${actions.join("")}`,
  );
  do {
    await player.frame(40);
    screen(player);
  } while (player.run.nowMs < 1000);
  const unseen = await Run.start(player.run.plan);
  while (unseen.nowMs < player.run.nowMs) await unseen.step();
  assertEquals(unseen.sim.world.traceHash, player.run.sim.world.traceHash);
});
