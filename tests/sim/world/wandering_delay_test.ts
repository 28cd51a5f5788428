/** Tests of `src/sim/world/wandering_delay.ts`, and of its use in disks and links. @module */
import { assert, assertEquals } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { drawScenario } from "../../../src/sim/scenario/draw.ts";
import { runScenario } from "../../../src/sim/simulation.ts";
import { WanderingDelay } from "../../../src/sim/world/wandering_delay.ts";

const PUT = { client: 1, op: "put", key: 7, value: "a", level: "ALL" };

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

Deno.test("A wandering delay stays in its range, and does not average out within a second", () => {
  const delay = new WanderingDelay(new Random(1), 100);
  const seconds = Array.from(
    { length: 1000 },
    (_, second) => Array.from({ length: 100 }, (_, at) => delay.at(1000 * second + 10 * at)),
  );
  assert(seconds.flat().every((ms) => ms >= 0 && ms <= 100));
  const means = seconds.map(mean);
  assert(Math.min(...means) < 2 && Math.max(...means) > 80);
  assert(Math.abs(mean(means) - 25) < 3, `${mean(means)}`);
});

Deno.test("The course of a wandering delay does not depend on how often it is read", () => {
  const often = new WanderingDelay(new Random(1), 100);
  for (let nowMs = 0; nowMs < 60_000; nowMs += 7) often.at(nowMs);
  assertEquals(often.at(60_000), new WanderingDelay(new Random(1), 100).at(60_000));
});

for (const table of ["disk", "network"] as const) {
  Deno.test(`wander_ms in [${table}] makes some puts slow, and some drawn scenarios have it`, async () => {
    const scenario = parseScenario({
      name: "wander",
      phases: { faults_ms: 12_000, calm_ms: 1000, reads_ms: 0 },
      [table]: { wander_ms: 200 },
      step: [3, 4, 5, 6, 7, 8, 9, 10].map((second) => ({ ...PUT, at_ms: 1000 * second })),
    });
    assert(scenario.ok);
    const { operations } = (await runScenario(scenario.value)).histories.get("main")!;
    assert(operations.some(({ invokedMs, endedMs }) => endedMs - invokedMs > 50 && endedMs < Infinity));
    assert([0, 1, 2, 3, 4, 5, 6, 7].some((seed) => drawScenario(seed)[table].wanderMs !== undefined));
  });
}
