/** The cursors of strong watches across clean stops and crashes. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { drawScenario } from "../../../src/sim/scenario/draw.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { runScenario } from "../../../src/sim/simulation.ts";
import { SimReplica } from "../../../src/sim/world/sim_replica.ts";
import { HISTORY_FILE } from "../../../src/storage/identity.ts";
import { writeAll } from "../../../src/storage/transfer.ts";

const ALL = ["r1", "r2", "r3"];

/** The state of a keyspace reaches the disk within this time. */
const STORED_MS = 1500;

async function start(): Promise<{ cluster: SimCluster; kv: KvClient; replicas: SimReplica[] }> {
  const replicas: SimReplica[] = [];
  const { start } = SimReplica.prototype;
  SimReplica.prototype.start = function (): void {
    replicas.push(this);
    start.call(this);
  };
  const cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text", mode: "strong" } },
  })
    .finally(() => SimReplica.prototype.start = start);
  return { cluster, kv: await cluster.connect({ timeout_ms: 20_000 }), replicas };
}

async function cursorOf(cluster: SimCluster): Promise<string> {
  for await (const { next } of cluster.watch()) return next;
  throw new Error("the watch has ended");
}

/** What a watch reports up to the key `end`. */
async function changesAfter(cluster: SimCluster, after: string, through: string): Promise<string[]> {
  const seen: string[] = [];
  for await (const { changes, isReset } of cluster.watch({ after, through })) {
    seen.push(...isReset ? ["reset"] : [], ...changes.map(({ key, value }) => `${key}=${value}`));
    if (changes.some(({ key }) => key === "end")) break;
  }
  return seen;
}

async function restart(cluster: SimCluster, kind: "stop" | "kill", replicas: string[]): Promise<void> {
  cluster.fault({ kind, replicas, forMs: 100 });
  await cluster.advance(3000);
}

Deno.test("After clean stops, a cursor yields each change once through every replica", async () => {
  const { cluster, kv, replicas } = await start();
  await using _ = cluster;
  for (const turns of [[ALL], ALL.map((id) => [id])]) {
    const cursor = await cursorOf(cluster);
    await kv.put("a", "1");
    await kv.delete("a");
    await cluster.advance(STORED_MS);
    // These two are only in the log, which delivers them again.
    await kv.put("b", "2");
    await kv.put("c", "3");
    for (const ids of turns) await restart(cluster, "stop", ids);
    await kv.put("end", "4");
    for (const id of ALL) {
      assertEquals(await changesAfter(cluster, cursor, id), ["a=1", "a=undefined", "b=2", "c=3", "end=4"]);
    }
    assert(replicas.every(({ disk }) => !disk.names().includes(HISTORY_FILE)), "a start removes the file");
  }
});

Deno.test("After a forced recovery, a start ignores the changes that an earlier generation has saved", async () => {
  const { cluster, kv, replicas: [r1, r2] } = await start();
  await using _ = cluster;
  await kv.put("a", "1");
  await cluster.advance(STORED_MS);
  cluster.partition(["r1"]);
  for (let count = 0; count < 30; count++) await kv.put("lost", "x");
  cluster.fault({ kind: "stop", replicas: ["r2"], forMs: 1000 });
  await cluster.advance(1000);
  const file = r2!.disk.peek(HISTORY_FILE);
  await cluster.advance(3000);
  cluster.fault({ kind: "wipe", replicas: ["r2", "r3"] });
  r1!.restart({ acceptLoss: ["main"] });
  await cluster.until(() => !r1!.hasPendingFlags && r1!.isUp, { withinMs: 60_000 });
  cluster.heal();
  await kv.put("a", "2");
  const cursor = await cursorOf(cluster);
  await kv.put("b", "3");
  await cluster.assertConverged({ withinMs: 60_000 });
  await cluster.advance(STORED_MS);
  r2!.crash("kill");
  writeAll(await r2!.disk.open(HISTORY_FILE), file, 0);
  r2!.start();
  await cluster.advance(3000);
  await kv.put("end", "4");
  assertEquals(await changesAfter(cluster, cursor, "r2"), ["b=3", "end=4"]);
});

Deno.test("After crashes a resumed watch starts over if the program has an onReset, and fails otherwise", async () => {
  const { cluster, kv } = await start();
  await using _ = cluster;
  const after = await cursorOf(cluster);
  await kv.put("a", "1");
  await cluster.advance(STORED_MS);
  await restart(cluster, "kill", ALL);
  assertEquals((await kv.watch({ after, onReset(): void {} }).next()).value?.key, "a");
  await assertRejects(() => kv.watch({ after }).next(), Error, "onReset() {}");
});

Deno.test("No watch starts over in a seed with only clean stops, but one does if they are kills", async () => {
  const scenario = drawScenario(0, { restarts: true });
  assertEquals((await runScenario(scenario)).findings, []);
  const faults = scenario.faults.map((fault) => ({ ...fault, kind: "kill" as const }));
  const { findings } = await runScenario({ ...scenario, faults });
  assertEquals([...new Set(findings.map(({ judge, kind }) => `${judge} ${kind}`))], ["watches reset"]);
});
