/** Large puts in a healthy cluster whose syncs are slow. @module */
import { assert, assertEquals } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const REPLICAS = ["r1", "r2", "r3"];

async function slowCluster(mode: string, syncMs: number, settings = {}): Promise<SimCluster> {
  const keyspace = { main: { keys: "text", mode } };
  const cluster = await SimCluster.start({ replicas: 3, keyspace, settings, network: { near_ms: 0 } });
  await cluster.put("first", "1");
  cluster.fault({ kind: "slow_disk", replicas: REPLICAS, firstMs: syncMs, lastMs: syncMs });
  await cluster.advance(2000);
  return cluster;
}

/** Puts `value` under `count` keys, and returns the number of failures. */
async function failedPuts(
  cluster: SimCluster,
  { value, count, writers }: { value: string; count: number; writers: number },
): Promise<number> {
  const through = cluster.leader ?? "r1";
  let next = 0;
  let failed = 0;
  await Promise.all(Array.from({ length: writers }, async () => {
    while (next < count) {
      if (!(await cluster.request({ op: "put", key: `${next++}`, value }, { through })).ok) failed++;
    }
  }));
  return failed;
}

Deno.test("No put times out while the log starts a new segment on a slow disk", async () => {
  const cluster = await slowCluster("eventual", 300);
  assertEquals(await failedPuts(cluster, { value: "x".repeat(100_000), count: 110, writers: 16 }), 0);
  await cluster.stop();
});

Deno.test("A strong keyspace applies many large entries for each sync", async () => {
  const cluster = await slowCluster("strong", 300);
  assertEquals(await failedPuts(cluster, { value: "x".repeat(200_000), count: 20, writers: 10 }), 0);
  await cluster.stop();
});

Deno.test("The changes of a strong keyspace fit into the smallest segment, also in Chinese", async () => {
  const cluster = await slowCluster("strong", 10, { segment_bytes: 65_536, value_bytes_max: 6000 });
  const value = "漢".repeat(2000);
  assertEquals(await failedPuts(cluster, { value, count: 60, writers: 30 }), 0);
  cluster.fault({ kind: "kill", replicas: REPLICAS, forMs: 100 });
  await cluster.advance(5000);
  assert(REPLICAS.every((id) => cluster.held(id, "main").size === 61));
  await cluster.stop();
});

Deno.test("The outcomes of clients with long Chinese names fit into the smallest segment", async () => {
  const cluster = await slowCluster("strong", 1, { segment_bytes: 65_536, value_bytes_max: 1024 });
  const clients = Array.from({ length: 200 }, (_, i) => `${i}`.padEnd(64, "漢"));
  const registered = await Promise.all(clients.map((client) => cluster.request({ op: "register", client })));
  const written = await Promise.all(
    clients.map((client, i) =>
      cluster.request({ op: "put", key: `${i}`, value: "", once: { client, sequence: 1, acked_below: 1 } })
    ),
  );
  await cluster.advance(2000);
  assertEquals([...registered, ...written].find(({ ok }) => !ok), undefined);
  await cluster.stop();
});
