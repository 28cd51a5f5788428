/** Tests of 64 simulated replicas: their messages while idle, and the time to notice a death. @module */
import { assert, assertEquals } from "@std/assert";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";

const COUNT = 64;

Deno.test("64 idle replicas send at most 25 messages a second each, and all notice a death within 1.1 s", async () => {
  const scenario = parseScenario({
    name: "large",
    seed: 1,
    cluster: {
      replicas: COUNT,
      keyspace: { main: { replication: 3, partitioner: "byte-ordered" } },
      // Small log files, because the simulator copies them.
      settings: { segment_bytes: 65_536, value_bytes_max: 1000 },
    },
  });
  assert(scenario.ok);
  let sentCount = 0;
  const meter = { onSent: () => void sentCount++, onCommitted: () => {} };
  const run = new SimRun(scenario.value, { meter });
  const { world, replicas, network } = run;
  for (const replica of replicas) replica.start();
  await world.runUntil(3000);
  assert(replicas.every(({ seesAll }) => seesAll), "all replicas reach each other");
  sentCount = 0;
  await world.runUntil(5000);
  const perSecond = sentCount / COUNT / 2;
  assert(perSecond <= 25, `${perSecond} messages per second and replica`);
  // No connection breaks, as when a machine loses power.
  const [dead, ...others] = replicas;
  for (const { id } of others) {
    network.block(dead!.id, id);
    network.block(id, dead!.id);
  }
  await world.runUntil(6100);
  assertEquals(others.filter((replica) => replica.seesAll).map(({ id }) => id), []);
  assertEquals(world.complaints, []);
});
