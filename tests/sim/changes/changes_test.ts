/** What clients notice of a change of the configuration, in simulated clusters with the default settings. @module */
import { assert, assertEquals } from "@std/assert";
import { type ClusterTable, memberTables } from "../../../src/config/agreed.ts";
import type { ConfigStatus } from "../../../src/protocol/agreed.ts";
import { parseScenario } from "../../../src/sim/scenario/document.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { SimRun } from "../../../src/sim/sim_run.ts";

const KEYSPACES = {
  main: { keys: "text", partitioner: "consistent-hash", replication: 3 },
  ledger: { keys: "text", mode: "strong" },
};

async function configOf(cluster: SimCluster, through = "r1"): Promise<ConfigStatus> {
  const result = await cluster.request({ op: "config" }, { through });
  assert(result.ok && result.value.kind === "config", JSON.stringify(result));
  return result.value.config;
}

/** Makes a change, and waits until `through` has carried it out. */
async function change(
  cluster: SimCluster,
  edit: (content: ClusterTable) => ClusterTable,
  through = "r1",
): Promise<void> {
  const { number, content } = await configOf(cluster, through);
  const result = await cluster.request({ op: "configure", number, content: edit(content) }, { through });
  assert(result.ok, JSON.stringify(result));
  await cluster.until(async () => {
    const { step, number, running } = await configOf(cluster, through);
    return step === undefined && running === number;
  });
}

const withMembers = (...ids: string[]) => (content: ClusterTable): ClusterTable => ({
  ...content,
  replica: ids.map((id) => ({ id, address: `sim:${id.slice(1)}` })),
});

const withKeyspace = (name: string, table: ClusterTable) => (content: ClusterTable): ClusterTable => ({
  ...content,
  keyspace: { ...content.keyspace as ClusterTable, [name]: table },
});

/** The leader of `ledger`, and its term. */
async function leaderOf(cluster: SimCluster): Promise<{ leader?: string; term: number }> {
  await cluster.put("leader", "?", { keyspace: "ledger" });
  const result = await cluster.request({ op: "status" }, { through: "r1" });
  assert(result.ok && result.value.kind === "status");
  const { leader, term } = result.value.status.groups!.find(({ keyspace }) => keyspace === "ledger")!;
  return { leader, term };
}

/** Runs clients through r1 while `work` lasts. Returns the longest request; throws if one fails. */
async function longestDuring(cluster: SimCluster, work: () => Promise<void>): Promise<number> {
  let isOver = false;
  let longestMs = 0;
  const client = async (keyspace: string, level: "QUORUM" | "ALL" | "LINEARIZABLE"): Promise<void> => {
    for (let count = 0; !isOver; count++) {
      const [key, options] = [`${level} ${count % 20}`, { keyspace, level, through: "r1" }];
      for (
        const ask of [
          () => cluster.put(key, `v${count}`, options),
          async () => assertEquals(await cluster.get(key, options), `v${count}`),
        ]
      ) {
        const beganMs = cluster.nowMs;
        await ask();
        longestMs = Math.max(longestMs, cluster.nowMs - beganMs);
      }
      await cluster.advance(15);
    }
  };
  const clients = [client("main", "QUORUM"), client("main", "ALL"), client("ledger", "LINEARIZABLE")];
  await Promise.all([...clients, work().finally(() => isOver = true)]);
  return longestMs;
}

Deno.test("No request fails or takes 100 ms longer because of a change, and the leader stays", async () => {
  await using cluster = await SimCluster.start({ replicas: 5, keyspace: KEYSPACES });
  await leaderOf(cluster);
  await cluster.request({ op: "transfer", keyspace: "ledger", to: "r2" });
  await cluster.advance(500);
  const before = await leaderOf(cluster);
  const calmMs = await longestDuring(cluster, () => cluster.advance(1000));
  const changingMs = await longestDuring(cluster, async () => {
    await change(cluster, withMembers("r1", "r2", "r3"));
    await change(cluster, withKeyspace("locks", { keys: "text", mode: "strong" }));
    await change(cluster, (content) => ({ ...content, settings: { request_timeout_ms: 2500 } }));
    await change(cluster, withMembers("r1", "r2", "r3", "r4", "r5"));
    await change(cluster, withKeyspace("main", { ...KEYSPACES.main, replication: 4 }));
  });
  assert(changingMs < calmMs + 100, `${changingMs} ms with changes, and ${calmMs} ms without`);
  assertEquals(await leaderOf(cluster), before);
  assertEquals(memberTables((await configOf(cluster)).content).length, 5);
  await cluster.assertConverged();
});

Deno.test("No request fails when the leader leaves", async () => {
  await using cluster = await SimCluster.start({ replicas: 4, keyspace: KEYSPACES });
  await leaderOf(cluster);
  await cluster.request({ op: "transfer", keyspace: "ledger", to: "r4" });
  await cluster.advance(500);
  const longestMs = await longestDuring(cluster, () => change(cluster, withMembers("r1", "r2", "r3")));
  assert(longestMs < 120, `${longestMs} ms`);
});

Deno.test("A strong watcher that is 1,000 changes behind misses none when a keyspace or a member is added", async () => {
  await using cluster = await SimCluster.start({ replicas: 4, keyspace: KEYSPACES });
  await change(cluster, withMembers("r1", "r2", "r3"));
  const watch = cluster.watch({ keyspace: "ledger", through: "r1" });
  await watch.next();
  const values = Array.from({ length: 1000 }, (_, index) => `v${index}`);
  for (let first = 0; first < values.length; first += 50) {
    await Promise.all(
      values.slice(first, first + 50).map((value) =>
        cluster.put("k", value, { keyspace: "ledger", through: "r1" })
      ),
    );
  }
  await change(cluster, withKeyspace("other", { keys: "text" }));
  await change(cluster, withMembers("r1", "r2", "r3", "r4"));
  await cluster.put("k", "last", { keyspace: "ledger", through: "r1" });
  const seen: (string | undefined)[] = [];
  for await (const { changes } of watch) {
    seen.push(...changes.map(({ value }) => value));
    if (seen.includes("last")) break;
  }
  assertEquals(seen.toSorted(), [...values, "last"].toSorted());
});

/** Runs a scenario in which a client writes and reads through r1 all the time. Returns the violations. */
async function violationsIn(
  cluster: object,
  keyspace: object,
  change: object[],
  fault: object[],
): Promise<string[]> {
  const level = "mode" in keyspace ? "LINEARIZABLE" : "QUORUM";
  const step = Array.from({ length: 60 }, (_, at) => {
    const request = { at_ms: 3000 + 200 * at, client: at, coordinator: "r1", key: `k${at % 5}`, level };
    return at % 2 === 0 ? { ...request, op: "put", value: `v${at}` } : { ...request, op: "get" };
  });
  const scenario = parseScenario({
    ...{ name: "change", seed: 1, phases: { faults_ms: 15_000, calm_ms: 5000 }, change, fault, step },
    cluster: { ...cluster, keyspace: { main: { keys: "text", ...keyspace } } },
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const { findings, faultCounts } = await new SimRun(scenario.value).run();
  assertEquals(new Set(faultCounts.keys()), new Set(scenario.value.faults.map(({ kind }) => kind)));
  return findings.map(({ sentence }) => sentence);
}

const ALONE = { replicas: 1, spares: 2 };
const GROWTH = [{ members: ["r1", "r2", "r3"] }];

Deno.test("A wiped first replica founds no second cluster", async () => {
  const fault = [
    { kind: "move", change: 1, at_ms: 5000 },
    { kind: "wipe", replicas: ["r1"], at_ms: 10_010, for_ms: 180 },
  ];
  assertEquals(await violationsIn(ALONE, { mode: "strong" }, GROWTH, fault), []);
});

Deno.test("A copy from the time when the first replica was alone joins the cluster again", async () => {
  const fault = [
    { kind: "copy", replicas: ["r1"], at_ms: 3900 },
    { kind: "move", change: 1, at_ms: 5000 },
    { kind: "restore", replicas: ["r1"], at_ms: 10_000, for_ms: 100 },
  ];
  assertEquals(await violationsIn(ALONE, {}, GROWTH, fault), []);
});

Deno.test("A file that lists only its own replica removes no other member", async () => {
  const fault = [{ kind: "reconfigure", change: 1, at_ms: 5000, for_ms: 100 }];
  const scenario = parseScenario({
    name: "file",
    phases: { faults_ms: 8000, calm_ms: 1000 },
    cluster: { replicas: 3 },
    change: [{ members: ["r1"] }],
    fault,
  });
  assert(scenario.ok, JSON.stringify(scenario));
  const run = new SimRun(scenario.value);
  await run.run();
  assert(run.replicas[0]!.status!.warnings!.some(({ name }) => name === "edit"));
  assertEquals(run.config.members.length, 3);
});

Deno.test("A change happens although its proposer has died as the only one that knew of its success", async () => {
  const onTrace = (_: number, line: string): void => {
    if (line.startsWith("configuration 1:")) cluster.partition(["r1"]);
  };
  await using cluster = await SimCluster.start({ replicas: 3, onTrace });
  const { number, content } = await configOf(cluster);
  await cluster.request(
    { op: "configure", number, content: withKeyspace("other", {})(content) },
    { through: "r1" },
  );
  await cluster.until(async () => (await configOf(cluster, "r2")).running === 1);
});

Deno.test("A change succeeds although each vote takes more than a second to reach the disk", async () => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: KEYSPACES });
  const { number, content } = await configOf(cluster);
  cluster.fault({ kind: "slow_disk", replicas: ["r1", "r2", "r3"], firstMs: 600, lastMs: 600 });
  await cluster.request({ op: "configure", number, content: withKeyspace("new", {})(content) });
  await cluster.until(async () => (await configOf(cluster)).number > number);
});
