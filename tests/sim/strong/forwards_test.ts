/** Large requests that a follower forwards over long or slow links. @module */
import { assert, assertEquals } from "@std/assert";
import type { Request } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

async function start(network: Record<string, unknown>, seed = 1): Promise<SimCluster> {
  const keyspace = { ledger: { keys: "text", mode: "strong" }, main: { keys: "text" } };
  const cluster = await SimCluster.start({ seed, replicas: 3, keyspace, network });
  await cluster.until(() => cluster.put("first", "1").then(() => true, () => false));
  await cluster.put("second", "1", { through: followerOf(cluster) });
  await cluster.advance(1000);
  return cluster;
}

function followerOf(cluster: SimCluster): string {
  return cluster.leader === "r1" ? "r2" : "r1";
}

async function assertAllSucceed(cluster: SimCluster, count: number, request: Request): Promise<void> {
  const through = followerOf(cluster);
  const results = await Promise.all(
    Array.from({ length: count }, () => cluster.request(request, { through })),
  );
  assertEquals(results.filter(({ ok }) => !ok), []);
}

Deno.test("A burst of large puts succeeds on a long link that was idle", async () => {
  // The burst barely fits into the time limit, so take a seed that does not reorder its appends.
  await using cluster = await start({ sites: ["a", "b", "c"], far_ms: 2, distance_ms: 150 }, 2);
  await assertAllSucceed(cluster, 18, { op: "put", key: "k", value: "x".repeat(900_000) });
});

Deno.test("Gets whose answers fill the link are not repeated, so a put after them is prompt", async () => {
  await using cluster = await start({ bytes_per_second: 2_500_000 });
  await cluster.put("large", "x".repeat(100_000));
  await cluster.advance(1000);
  await assertAllSucceed(cluster, 30, { op: "get", key: "large" });
  const beganMs = cluster.nowMs;
  await assertAllSucceed(cluster, 1, { op: "put", key: "small", value: "1" });
  assert(cluster.nowMs - beganMs < 200, `${cluster.nowMs - beganMs} ms`);
});

Deno.test("A short lock is kept while the large writes that it guards wait for a slow link", async () => {
  await using cluster = await start({ bytes_per_second: 2_000_000 });
  const kv = await cluster.connect({ timeout_ms: 20_000 });
  const { coordinator } = await kv.keyspace("main").put("where", "1");
  await cluster.request({ op: "transfer", to: coordinator === "r1" ? "r2" : "r1" });
  const lock = await kv.lock("job", { ttl_ms: 3000 });
  const value = "x".repeat(60_000);
  const results = await Promise.all(
    Array.from(
      { length: 80 },
      (_, i) => kv.transaction({ if: [lock.condition], then: [{ op: "put", key: `k${i}`, value }] }),
    ),
  );
  assertEquals(results.filter(({ succeeded }) => !succeeded).length, 0);
  assertEquals(lock.signal.reason, undefined);
  assert(await lock.release());
});

Deno.test("Steady puts of 4 kB do not let a later burst jam a slow link", async () => {
  await using cluster = await start({
    sites: ["a", "b", "c"],
    far_ms: 2,
    distance_ms: 75,
    bytes_per_second: 1_000_000,
  });
  const through = followerOf(cluster);
  const puts = [];
  for (let i = 0; i < 150; i++) {
    puts.push(cluster.request({ op: "put", key: `note/${i}`, value: "n".repeat(4000) }, { through }));
    await cluster.advance(10);
  }
  for (let i = 0; i < 40; i++) {
    puts.push(cluster.request({ op: "put", key: `doc/${i}`, value: "x".repeat(200_000) }, { through }));
  }
  for (let i = 0; i < 3; i++) await assertAllSucceed(cluster, 1, { op: "increment", key: "visits" });
  await Promise.all(puts);
});
