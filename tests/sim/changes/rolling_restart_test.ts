/** The rolling restart for a change of the configuration. @module */
import { assert, assertEquals } from "@std/assert";
import { TURN_MS } from "../../../src/replica/configuration/adoption.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { runScenario } from "../../../src/sim/simulation.ts";

const CANCEL_MS = 12_000;

Deno.test("No replica waits for the restart of a newcomer whose addition the same change cancels", async () => {
  const members = ["r2", "r3", "r4"];
  const scenario = parseScenario({
    name: "cancel and restart",
    phases: { faults_ms: CANCEL_MS + 1000, calm_ms: 25_000 },
    cluster: { replicas: 4, spares: 1, keyspace: { main: { replication: 3 } } },
    change: [
      { members },
      { members: ["r1", ...members, "r5"] },
      { members, settings: { election_timeout_ms: 600 } },
    ],
    fault: [
      { kind: "move", at_ms: 2000, change: 1 },
      { kind: "move", at_ms: 9000, change: 2 },
      // The move cannot end while one of the newcomers is cut off.
      { kind: "partition", at_ms: 8900, for_ms: 4000, replicas: ["r5"], peers: ["r1", ...members] },
      { kind: "move", at_ms: CANCEL_MS, change: 3 },
    ],
    load: { requests: 10 },
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const restartsMs: number[] = [];
  const onTrace = (atMs: number, line: string): void => {
    if (line.endsWith("restarts for a new configuration")) restartsMs.push(atMs - CANCEL_MS);
  };
  assertEquals((await runScenario(scenario.value, { onTrace })).findings, []);
  assertEquals(restartsMs.length, members.length);
  assert(restartsMs.every((ms) => ms < TURN_MS), `the replicas restart after ${restartsMs} ms`);
});
