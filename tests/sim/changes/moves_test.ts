/** Simulated clusters whose members and copies change under load and faults (H26, H28). @module */
import { assert, assertEquals } from "@std/assert";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { type Fault, NO_FAULT } from "../../../src/sim/scenario/scenario.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";
import { simulate } from "../../../src/sim/simulation.ts";
import { sized } from "../../harness/sized.ts";

for (let seed = 1; seed <= sized(2, 8); seed++) {
  Deno.test(`H26: keys move under faults without a violation, seed ${seed}`, async () => {
    const { findings } = await simulate(seed, { moves: true });
    assertEquals(findings.map(({ sentence }) => sentence), []);
  });
}

Deno.test("H17: a replica that has deleted its log does not elect a member that missed its removal", async () => {
  const change = ["r3 r4 r5", "r1 r2 r3 r4 r5", "r2 r3 r4 r5"].map((ids) => ({ members: ids.split(" ") }));
  const put = (at_ms: number, client: number, coordinator: string): object => ({
    ...{ at_ms, client, coordinator, op: "put", key: "a", value: `at ${at_ms}`, level: "LINEARIZABLE" },
  });
  const scenario = parseScenario({
    name: "return",
    seed: 1,
    phases: { faults_ms: 30_000 },
    cluster: { replicas: 5, keyspace: { main: { mode: "strong", keys: "text", replication: 3 } } },
    change,
    // The second change moves the group from r3, r4 and r5 to r1, r2 and r3. The third brings it back to r4.
    fault: [{ kind: "move", change: 1, at_ms: 3000 }, { kind: "move", change: 2, at_ms: 11_000 }],
    step: [put(2000, 1, "r3"), put(10_000, 1, "r3"), put(24_000, 2, "r3"), put(25_500, 1, "r4")],
  });
  assert(scenario.ok, JSON.stringify(scenario));
  // The lines of the trace to wait for, in order. The times of the faults count from their line.
  const cues: { line: RegExp; faults: (Pick<Fault, "kind"> & Partial<Fault>)[] }[] = [
    // r5 misses its removal, and is down while r4 deletes its log.
    { line: /^configuration .*hand over$/, faults: [{ kind: "partition", replicas: ["r5"], forMs: 6000 }] },
    {
      line: /^configuration .*stable$/,
      faults: [{ kind: "kill", replicas: ["r5"], forMs: 1500 }, { kind: "move", change: 3, atMs: 1000 }],
    },
    // r4 can vote again once it learns of the next hand-over. It is cut off with r5 before it gets any entry.
    { line: /^configuration .*hand over$/, faults: [] },
    {
      line: /^r4 logs: the configuration has changed/,
      faults: [{ kind: "partition", replicas: ["r4", "r5"], forMs: 6400 }],
    },
  ];
  const run = new SimRun(scenario.value, {
    onTrace: (atMs, line) => {
      if (atMs <= 11_000 || !cues[0]?.line.test(line)) return;
      run.nemesis.start(cues.shift()!.faults.map((fault) => ({ ...NO_FAULT, ...fault })));
    },
  });
  const { findings } = await run.run();
  assertEquals(findings.map(({ sentence }) => sentence), []);
  assertEquals(cues, [], "the moves did not reach every step");
});

Deno.test("New members without keys that hear only each other can receive keys in the next move", async () => {
  const [few, all] = [["r1", "r2", "r3"], ["r1", "r2", "r3", "r4", "r5"]];
  const request = { client: 1, coordinator: "r1", key: "a", level: "ALL" };
  const scenario = parseScenario({
    ...{ name: "newcomers", seed: 3, phases: { faults_ms: 22_000 } },
    cluster: {
      replicas: 5,
      settings: { tombstone_grace_ms: 2000, anti_entropy_interval_ms: 1000 },
      keyspace: { main: { keys: "text", partitioner: "all", replication: 3 } },
    },
    change: [{ members: few }, { members: all }, { keyspace: { main: { replication: 5 } } }],
    // The tombstone is removed before r4 and r5 join, so that the others have a floor.
    step: [{ ...request, at_ms: 5000, op: "put", value: "v" }, { ...request, at_ms: 5500, op: "delete" }],
    fault: [
      { kind: "move", change: 1, at_ms: 1000 },
      { kind: "move", change: 2, at_ms: 15_000 },
      { kind: "partition", replicas: ["r4", "r5"], at_ms: 15_001, for_ms: 700 },
      { kind: "move", change: 3, at_ms: 15_700 },
    ],
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const { findings } = await new SimRun(scenario.value).run();
  assertEquals(findings.map(({ sentence }) => sentence), []);
});

Deno.test("The operator forces a change if a lost machine and a wiped replica leave no majority", async () => {
  const scenario = parseScenario({
    ...{ name: "abstention", seed: 1, phases: { faults_ms: 8000 } },
    cluster: { replicas: 4, keyspace: { main: { partitioner: "consistent-hash", replication: 3 } } },
    change: [{ members: ["r1", "r2", "r4"] }],
    // The slow link delays the return of r4's vote, for which it needs all other voters.
    fault: [
      { kind: "wipe", replicas: ["r4"], at_ms: 3000, for_ms: 500 },
      { kind: "slow_link", replicas: ["r3"], peers: ["r4"], at_ms: 3000, for_ms: 4000, delay_ms: 300 },
    ],
    step: [{ at_ms: 2000, client: 1, op: "put", key: 7, value: "a" }],
  });
  assert(scenario.ok, JSON.stringify(scenario));
  let isLost = false;
  const run: SimRun = new SimRun(scenario.value, {
    onTrace: (atMs, line) => {
      if (isLost || atMs < 3500 || !/^r4>.*"recovering":false.*"abstains":true/.test(line)) return;
      isLost = true;
      run.nemesis.start([{ ...NO_FAULT, kind: "move", replicas: ["r3"], change: 1 }]);
    },
  });
  const { findings } = await run.run();
  assertEquals(run.nemesis.diskLosses.map(({ replica }) => replica), ["r4", "r3"]);
  assertEquals(findings.map(({ sentence }) => sentence), []);
});

Deno.test("The operator removes a lost machine although the same change cannot create a keyspace again", async () => {
  const [main, other] = [{ replication: 3 }, { replication: 3, keys: "text" }];
  const scenario = parseScenario({
    name: "blocked",
    seed: 1,
    phases: { faults_ms: 6000 },
    cluster: { replicas: 4, keyspace: { main, other } },
    change: [
      { keyspace: { other: false } },
      { members: ["r1", "r2", "r3"], keyspace: { other: { ...other, keys: "byte" } } },
    ],
    fault: [
      { kind: "move", change: 1, at_ms: 2500 },
      { kind: "move", change: 2, at_ms: 4000, replicas: ["r4"] },
    ],
    step: [{ at_ms: 2000, client: 1, op: "put", key: 7, value: "a" }],
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const run = new SimRun(scenario.value, {});
  const { findings } = await run.run();
  assertEquals(findings.map(({ sentence }) => sentence), []);
  const { members, keyspaces } = run.replicas[0]!.config;
  assertEquals([members.length, [...keyspaces.keys()]], [3, ["main"]]);
});

Deno.test("The simulator stops a founder that was removed, and whose second addition was cancelled", async () => {
  const [few, all] = [["r2", "r3", "r4"], ["r1", "r2", "r3", "r4"]];
  const scenario = parseScenario({
    name: "cancelled return",
    phases: { faults_ms: 16_000, rest_ms: 8000 },
    cluster: { replicas: 4, keyspace: { main: { keys: "text", replication: 3 } } },
    change: [{ members: few }, { members: all }, { members: few }],
    step: [{ client: 1, coordinator: "r2", at_ms: 500, op: "put", key: "a", value: "v" }],
    fault: [
      { kind: "move", change: 1, at_ms: 1000 },
      // r1 starts with an empty disk, and learns of neither its addition nor the cancellation.
      { kind: "partition", replicas: ["r1"], at_ms: 7000, for_ms: 8000 },
      { kind: "move", change: 2, at_ms: 8000 },
      { kind: "move", change: 3, at_ms: 9500 },
    ],
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const run = new SimRun(scenario.value);
  const { findings } = await run.run();
  assertEquals(findings.map(({ sentence }) => sentence), []);
  assert(run.replicas[0]!.isDown, "r1 still runs");
});
