/** A short scenario that fails with the planted bug `skip_read_repair`, and has much to shrink. @module */
import { assert } from "@std/assert";
import { parseScenario } from "../../src/sim/scenario/document.ts";
import type { Scenario } from "../../src/sim/scenario/scenario.ts";

export function missedWrites(): Scenario {
  const scenario = parseScenario({
    name: "missed writes",
    phases: { faults_ms: 5000, calm_ms: 3000, reads_ms: 2000 },
    cluster: { replicas: 3, keyspace: { main: { hinted_handoff: false, anti_entropy: false } } },
    fault: [
      { kind: "pause", at_ms: 1000, for_ms: 100, replicas: ["r2"] },
      { kind: "partition", at_ms: 2000, for_ms: 2500, replicas: ["r3"] },
      { kind: "slow_link", at_ms: 3000, for_ms: 500, replicas: ["r2"], peers: ["r1"], delay_ms: 20 },
      { kind: "kill", at_ms: 4800, for_ms: 100, replicas: ["r2"] },
    ],
    step: Array.from({ length: 30 }, (_, index) => ({
      ...{ at_ms: 1000 + 100 * index, client: 1 + index % 3, coordinator: "r1" },
      ...{ op: "put", key: index % 5, value: `v${index}` },
    })),
  });
  assert(scenario.ok, JSON.stringify(scenario));
  return scenario.value;
}
