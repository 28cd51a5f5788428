/** Tests of a simulated replica that has closed its store, but has not ended yet: `src/sim/world/sim_replica.ts`. @module */
import { assert } from "@std/assert";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";

Deno.test("The simulator ends a stopping replica without a read of its closed store", async () => {
  const request = { client: 1, coordinator: "r1", level: "ONE" };
  const scenario = parseScenario({
    name: "stop",
    cluster: { replicas: 1 },
    // The put replaces the oldest tombstone, so that the next full status must search the store for the other one.
    step: [
      { ...request, at_ms: 500, op: "delete", key: 1 },
      { ...request, at_ms: 600, op: "delete", key: 2 },
      { ...request, at_ms: 990, op: "put", key: 1, value: "v" },
    ],
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const run = new SimRun(scenario.value);
  const replica = run.replicas[0]!;
  let hasEnded = false;
  run.world.queue.after(1000, () => replica.stop(() => hasEnded = true));
  await run.run();
  assert(hasEnded, "the stop has not ended");
});
