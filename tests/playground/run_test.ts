import { assertEquals } from "@std/assert";
import { Player } from "../../src/playground/player.ts";
import { Run } from "../../src/playground/run.ts";
import { screen } from "../../src/playground/screen.ts";

Deno.test("Drawing a run does not change it, even right before a clock jumps", async () => {
  const actions = ["r1", "r2", "r3"].map((id, at) =>
    `&do=${310 * at + 100},clock,${id},60&do=${310 * at + 100},put,${id},ONE,k,v`
  );
  const browser = { prefersStill: false, nowMs: () => 0, setLink: () => {}, openManual: () => {} };
  const player = new Player(browser, `seed=1&replicas=5&kind=ring&challenge=&at=0${actions.join("")}`);
  do {
    await player.frame(40);
    screen(player);
  } while (player.run.nowMs < 1000);
  const unseen = await Run.start(player.run.plan);
  while (unseen.nowMs < player.run.nowMs) await unseen.step();
  assertEquals(unseen.sim.world.traceHash, player.run.sim.world.traceHash);
});
