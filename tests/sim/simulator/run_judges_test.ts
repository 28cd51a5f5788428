/** Tests of the choice of judges in `src/sim/run_judges.ts`. @module */
import { assert, assertFalse } from "@std/assert";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { runScenario } from "../../../src/sim/simulation.ts";

Deno.test("Causality is judged unless a key with siblings has had more writers than its clock holds", async () => {
  const isJudged = async (entriesMax: number, keyspace: { siblings: boolean }): Promise<boolean> => {
    const put = { client: 1, key: 7, op: "put", level: "ALL", coordinator: "r1" };
    const parsed = parseScenario({
      name: "four directories of one replica",
      phases: { faults_ms: 20_000, calm_ms: 10_000, reads_ms: 0 },
      cluster: {
        replicas: 2,
        keyspace: { main: keyspace },
        settings: { clock_entries_max: entriesMax },
      },
      clients: { sessions: true },
      fault: [3000, 9000, 15_000].map((at_ms) => ({ kind: "wipe", at_ms, replicas: ["r1"], for_ms: 100 })),
      step: [2000, 8000, 14_000, 19_500].map((at_ms) => ({ ...put, at_ms, value: `v${at_ms}` })),
    });
    assert(parsed.ok, parsed.ok ? "" : parsed.failure);
    return (await runScenario(parsed.value)).judgedCounts.has("causality");
  };
  assertFalse(await isJudged(3, { siblings: true }));
  assert(await isJudged(4, { siblings: true }));
  assert(await isJudged(3, { siblings: false }));
});
