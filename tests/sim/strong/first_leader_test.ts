/** The start of a cluster on a network that loses messages and greetings. @module */
import { assert } from "@std/assert";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";

async function hasLeaderWithin(limitMs: number, seed: number): Promise<boolean> {
  const scenario = parseScenario({
    name: "first leader",
    seed,
    cluster: {
      replicas: 5,
      keyspace: { main: { mode: "strong", replication: 5 } },
      // Small log files, because the simulator copies them.
      settings: { segment_bytes: 65_536, value_bytes_max: 1000 },
    },
    network: { near_ms: 10, loss_per_mille: 300 },
  });
  assert(scenario.ok);
  const run = new SimRun(scenario.value, {});
  for (const replica of run.replicas) replica.start();
  for (let ms = 50; ms <= limitMs && run.leader === undefined; ms += 50) await run.world.runUntil(ms);
  return run.leader !== undefined;
}

Deno.test("With 30 % loss, five replicas nearly always have a leader within 3 s", async () => {
  const late = [];
  for (let seed = 0; seed < 20; seed++) if (!await hasLeaderWithin(3000, seed)) late.push(seed);
  assert(late.length <= 1, `late with the seeds ${late.join(", ")}`);
});
