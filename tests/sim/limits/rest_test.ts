/** Whole runs in which a fault outlasts the requests, or dozens of keyspaces have little room. @module */
import { assert, assertEquals } from "@std/assert";
import { parseScenario, scenarioDocument } from "../../../src/sim/scenario/document.ts";
import { drawScenario } from "../../../src/sim/scenario/draw.ts";
import { drawLasting } from "../../../src/sim/scenario/draw_room.ts";
import { runScenario, simulate } from "../../../src/sim/simulation.ts";

Deno.test("A cluster comes to rest beside a follower that has no room for a strong keyspace", async () => {
  const { findings, judgedCounts } = await simulate(0, { lasting: "full_follower" });
  assertEquals(findings, []);
  assertEquals(judgedCounts.get("rest"), 1);
});

Deno.test("Puts resume after deletes in dozens of strong keyspaces with little memory or disk", async () => {
  for (const shortage of ["memory", "disk"] as const) {
    assertEquals((await simulate(1, { shortage })).findings, [], shortage);
  }
});

Deno.test("A run fails if deletes cannot make room, because the store alone fills the memory", async () => {
  const scenario = parseScenario({
    name: "no room",
    phases: { faults_ms: 3000, calm_ms: 1000, reads_ms: 0, cleans_up: true },
    cluster: {
      replicas: 1,
      memory_bytes: 100_000,
      keyspace: { main: { mode: "strong" } },
      settings: { segment_bytes: 65_536, value_bytes_max: 1000, store_memory_bytes: 75_000 },
    },
    load: { requests: 1, from_ms: 2000 },
  });
  assert(scenario.ok);
  const { findings } = await runScenario(scenario.value);
  assertEquals(findings.filter(({ kind }) => kind === "room").map(({ sentence }) => sentence), [
    "all keys are deleted, but puts in keyspace main keep failing with memory_full",
  ]);
});

Deno.test("Seeds end with the judge of rest, and some have a lasting fault or little room", () => {
  const drawn = Array.from({ length: 120 }, (_, seed) => drawScenario(seed));
  assert(drawn.every(({ phases }) => phases.safetyOnly || phases.restMs !== undefined));
  const lasting = drawn.find(({ phases }) => phases.quietMs !== undefined);
  const crowded = drawn.find(({ phases }) => phases.cleansUp);
  for (const scenario of [lasting, crowded]) {
    assert(scenario !== undefined);
    assertEquals(parseScenario(scenarioDocument(scenario)), { ok: true, value: scenario });
  }
});

Deno.test("A cluster comes to rest beside a replica that has no room for eventual keyspaces", async () => {
  const { findings, judgedCounts } = await simulate(0, { lasting: "full_replica" });
  assertEquals(findings, []);
  assertEquals(judgedCounts.get("rest"), 1);
});

Deno.test("A lasting partition cuts off less than half of the clients, so that the run proves something", () => {
  for (let seed = 0; seed < 10; seed++) {
    const { steps } = drawLasting(seed, "partition");
    for (const [coordinator, { length }] of Map.groupBy(steps, (step) => step.coordinator)) {
      assert(2 * length < steps.length, `seed ${seed} sends ${length} requests to "${coordinator}"`);
    }
  }
});

Deno.test("Requests to a member that stays paused do not make a run prove nothing", async () => {
  const drawn = drawLasting(0, "pause");
  const { findings, okCount, operationCount } = await runScenario({
    ...drawn,
    faults: drawn.faults.map((fault) => ({ ...fault, atMs: 3200, replicas: ["r2"] })),
    steps: drawn.steps.map((step) => ({ ...step, coordinator: step.client === 0 ? "r1" : "r2" })),
  });
  assert(2 * okCount < operationCount, `${okCount} of ${operationCount} requests succeeded`);
  assertEquals(findings, []);
});
