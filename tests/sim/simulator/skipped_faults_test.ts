/** A fault acts on all the replicas that it names, or says that it did not. @module */
import { assert, assertEquals, assertThrows } from "@std/assert";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";

for (const mode of ["eventual", "strong"]) {
  Deno.test(`A test that wipes all replicas loses its ${mode} values, and can write again`, async () => {
    await using cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { mode } } });
    await cluster.put(7, "old");
    cluster.fault({ kind: "wipe", replicas: ["r1", "r2", "r3"], forMs: 100 });
    await cluster.advance(5000);
    assertEquals(await cluster.get(7), undefined);
    await cluster.put(7, "new");
  });
}

Deno.test("A fault that was skipped fails the test", async () => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { mode: "strong" } } });
  await cluster.put(7, "led");
  // A test cannot name the role of the leader, so it names all replicas.
  cluster.fault({ kind: "handover", replicas: ["r1", "r2", "r3"] });
  cluster.fault({ kind: "wipe", replicas: ["r1"] });
  const wipe = (): void => cluster.fault({ kind: "wipe", replicas: ["r2", "r3"] });
  assertThrows(wipe, Error, 'fault "wipe" skipped r2 and r3: r1 was down');
  cluster.heal();
});

Deno.test("The nemesis records what each fault of a scenario skipped, and why", async () => {
  const cases: [fault: object, skipped: string][] = [
    [{ kind: "restore", replicas: ["r1"] }, "r1: r1 had no copy"],
    [{ kind: "handover", replicas: ["r1"] }, "r1: it led no strong keyspace"],
    [{ kind: "wipe", replicas: ["r1", "r2"] }, "r2: r1 was down"],
    [{ kind: "rot", replicas: ["r3"] }, "r3: r1 was down"],
    [{ kind: "pause", replicas: ["r1", "r2"] }, "r1: it was down"],
    [{ kind: "sleep", replicas: ["r1"] }, "r1: it was down"],
    [{ kind: "copy", replicas: ["r1"] }, "r1: it was down"],
    [{ kind: "kill", replicas: ["r3"], on_ack: true }, "r3: no write was acknowledged in time"],
    [{ kind: "kill", replicas: ["r1"], on_sync: true, count: 1 }, "r1: the disk did not sync in time"],
    [{ kind: "kill", replicas: ["r3"], at_ms: 4000 }, "r3: the faults ended before its time"],
    [{ kind: "kill", replicas: ["r3"] }, ""],
  ];
  const fault = cases.map(([each], index) => ({ at_ms: 2000 + 10 * index, ...each }));
  const scenario = parseScenario({ name: "skips", cluster: { replicas: 3 }, fault });
  assert(scenario.ok, JSON.stringify(scenario));
  const { nemesis, replicas, world } = new SimRun(scenario.value);
  for (const replica of replicas) replica.start();
  nemesis.start(scenario.value.faults);
  await world.runUntil(2500);
  nemesis.heal();
  for (const [index, [each, expected]] of cases.entries()) {
    const skips = nemesis.skipped.filter((skip) => skip.index === index);
    const texts = skips.map(({ replicas, reason }) => `${replicas}: ${reason}`);
    assertEquals(texts.join(), expected, JSON.stringify(each));
  }
});

Deno.test("No disk is lost while a paused replica has yet to learn that its directory is an old copy", async () => {
  const fault = [
    { kind: "copy", at_ms: 2000, replicas: ["r3"] },
    { kind: "kill", at_ms: 5000, for_ms: 100, replicas: ["r3"] },
    { kind: "restore", at_ms: 8000, for_ms: 100, replicas: ["r3"] },
    // The partition keeps heartbeats away from r3 until it is paused.
    { kind: "partition", at_ms: 8050, for_ms: 600, replicas: ["r3"] },
    { kind: "pause", at_ms: 8600, for_ms: 5000, replicas: ["r3"] },
    { kind: "wipe", at_ms: 13_000, replicas: ["r1"] },
  ];
  const scenario = parseScenario({ name: "old copy", cluster: { replicas: 3 }, fault });
  assert(scenario.ok, JSON.stringify(scenario));
  const { nemesis, replicas, world } = new SimRun(scenario.value);
  for (const replica of replicas) replica.start();
  nemesis.start(scenario.value.faults);
  await world.runUntil(13_100);
  assertEquals(nemesis.skipped.map(({ index, reason }) => [index, reason]), [[5, "r3 was recovering"]]);
});

Deno.test("No disk is lost while a strong keyspace is still growing from a single copy", async () => {
  const fault = [
    // The partition keeps the new members from getting their copies.
    { kind: "partition", at_ms: 1000, for_ms: 3000, replicas: ["r1"] },
    { kind: "move", at_ms: 1500, change: 1 },
    { kind: "wipe", at_ms: 3000, for_ms: 100, replicas: ["r1"] },
    { kind: "wipe", at_ms: 12_000, for_ms: 100, replicas: ["r1"] },
  ];
  const scenario = parseScenario({
    name: "growing",
    cluster: { replicas: 1, spares: 2, keyspace: { main: { mode: "strong", replication: 1 } } },
    change: [{ members: ["r1", "r2", "r3"], keyspace: { main: { replication: 3 } } }],
    fault,
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const { nemesis, replicas, world } = new SimRun(scenario.value);
  replicas[0]!.start();
  nemesis.start(scenario.value.faults);
  await world.runUntil(12_100);
  assertEquals(nemesis.diskLosses, [{ replica: "r1", atMs: 12_000 }]);
  assertEquals(nemesis.skipped.map(({ reason }) => reason), ["main was moving, and had too few copies"]);
});

Deno.test("A strong keyspace with one copy that stays in place does not protect a disk during another move", async () => {
  const keyspace = { main: { replication: 3 }, ledger: { mode: "strong", replication: 1 } };
  const scenario = parseScenario({
    name: "staying",
    seed: 1,
    cluster: { replicas: 4, keyspace },
    load: { keyspace: "main" },
    change: [{ keyspace: { main: { replication: 4 } } }],
    fault: [
      // The partition keeps the move in its first step.
      { kind: "partition", at_ms: 1000, for_ms: 3000, replicas: ["r4"] },
      { kind: "move", at_ms: 1500, change: 1 },
      { kind: "wipe", at_ms: 3000, for_ms: 100, replicas: ["r3"] },
    ],
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const { nemesis, replicas, world } = new SimRun(scenario.value);
  for (const replica of replicas) replica.start();
  nemesis.start(scenario.value.faults);
  await world.runUntil(3100);
  assertEquals(replicas[0]!.config.keyspaces.get("main")!.next?.replication, 4);
  assertEquals(nemesis.skipped, []);
  assertEquals(nemesis.diskLosses, [{ replica: "r3", atMs: 3000 }]);
});
