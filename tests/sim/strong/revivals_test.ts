/** Scenarios in which a strong keyspace loses disks while it is dropped: `src/sim/faults/revivals.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { acceptLoss } from "../../../src/protocol/remedy.ts";
import type { Advise } from "../../../src/sim/faults/revivals.ts";
import type { RunResult } from "../../../src/sim/run_judges.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";
import { runScenario } from "../../../src/sim/simulation.ts";

const LOCKS = { mode: "strong", keys: "text" };
const STEP = { client: 1, coordinator: "r1", keyspace: "locks", key: "a", level: "LINEARIZABLE" };

function runWiping(ids: readonly string[], advise?: Advise): Promise<RunResult> {
  const scenario = parseScenario({
    name: "A dropped keyspace loses disks",
    phases: { faults_ms: 15_000 },
    cluster: { replicas: 3, keyspace: { main: { keys: "text" }, locks: LOCKS } },
    change: [{ keyspace: { locks: false } }, { keyspace: { locks: LOCKS } }],
    fault: [
      { kind: "move", change: 1, at_ms: 3000 },
      ...ids.map((id, index) => ({ kind: "wipe", replicas: [id], at_ms: 5000 + 4000 * index, for_ms: 100 })),
      { kind: "move", change: 2, at_ms: 13_000 },
    ],
    step: [{ ...STEP, at_ms: 2000, op: "put", value: "kept" }],
  });
  assert(scenario.ok, scenario.ok ? "" : scenario.failure);
  return advise ? new SimRun(scenario.value, { advise }).run() : runScenario(scenario.value);
}

Deno.test("A keyspace that returns without a majority serves again only through the advice of status", async () => {
  assertEquals((await runWiping(["r2", "r3"])).findings, []);
  const { findings } = await runWiping(["r2", "r3"], () => []);
  assert(findings.some(({ kind }) => kind === "calm_read"));
});

Deno.test("A keyspace that returns with a majority is judged, whatever status advises", async () => {
  const { findings, histories } = await runWiping(["r2"], () => [acceptLoss("r1", "locks")]);
  assertEquals(findings, []);
  assertEquals(histories.get("locks")?.operations.map(({ value }) => value), ["kept", "kept"]);
});
