/** Tests of whole simulated runs: equal seeds give equal runs, and correct code passes. @module */
import { assert, assertEquals } from "@std/assert";
import { simulate } from "../../../src/sim/simulation.ts";
import { sized } from "../../harness/sized.ts";

Deno.test("Equal seeds give equal traces and operations", async () => {
  const traces = new Set<string>();
  for (const seed of [3157, 2 ** 40 + 7]) {
    const first = await simulate(seed);
    let lineCount = 0;
    const second = await simulate(seed, { onTrace: () => void lineCount++ });
    assertEquals(second.trace, first.trace, `seed ${seed}`);
    assertEquals(second.histories, first.histories, `seed ${seed}`);
    assert(lineCount > 1000, "the trace is not empty, and reading it changes nothing");
    traces.add(first.trace);
  }
  assertEquals(traces.size, 2, "another seed gives another run");
});

Deno.test("Clusters under faults have no violation, and most of their requests succeed (H24)", async () => {
  for (let seed = 1000; seed < sized(1002, 1020); seed++) {
    const { findings, operationCount, okCount, simulatedMs, scenario } = await simulate(seed);
    const { phases, steps } = scenario;
    assertEquals(findings, [], `Rerun: deno task sim ${seed}`);
    // In a lasting outage most calls belong to streams, which are not counted here.
    // Seeds with clean stops plan fewer than 200 requests.
    const countMin = phases.okPerMilleMin === 0 ? 20 : Math.min(200, 0.9 * steps.length);
    assert(
      okCount * 2 >= operationCount && operationCount >= countMin,
      `seed ${seed}: ${okCount} of ${operationCount}`,
    );
    const plannedMs = phases.faultsMs + (phases.quietMs ?? 0) + phases.calmMs + phases.readsMs;
    assert(simulatedMs >= plannedMs, `seed ${seed} has ended after ${simulatedMs} of ${plannedMs} ms`);
  }
});
