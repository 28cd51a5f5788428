/** Tests of the pace of the floors beside a member with a full disk: `src/replica/feed/floors.ts`. @module */
import { assert, assertEquals } from "@std/assert";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";

Deno.test("Replicas seldom sync while a tombstone waits for a full member that refuses its hints", async () => {
  const request = { client: 1, coordinator: "r2", level: "QUORUM" };
  const scenario = parseScenario({
    name: "full member",
    phases: { faults_ms: 91_000 },
    cluster: { replicas: 3, settings: { segment_bytes: 65_536, value_bytes_max: 16_384 } },
    fault: [{
      kind: "full_disk",
      replicas: ["r1"],
      at_ms: 12_000,
      for_ms: 1e6,
      growth_bytes: 0,
      bytes: 1e12,
    }],
    step: [
      // A first tombstone is removed while r1 has room, so that the floors follow the feeds without a pass.
      { ...request, at_ms: 1000, op: "delete", key: 0 },
      { ...request, at_ms: 2000, op: "put", key: 1, value: "x" },
      { ...request, at_ms: 13_000, op: "put", key: 2, value: "x" },
      { ...request, at_ms: 13_500, op: "delete", key: 1 },
    ],
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const run = new SimRun(scenario.value);
  const syncCounts: number[] = [];
  for (const atMs of [60_000, 90_000]) {
    run.world.queue.after(atMs, () => {
      assertEquals(run.replicas[1]!.status!.tombstones![0]!.held_back_by, ["r1"]);
      syncCounts.push(run.replicas.reduce((sum, { engine }) => sum + engine!.counters.syncs, 0));
    });
  }
  await run.run();
  const count = syncCounts[1]! - syncCounts[0]!;
  assert(count <= 150, `${count} syncs in 30 s without requests`);
});
