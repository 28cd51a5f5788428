/** Many locks and leases of one client at once, in simulated time. @module */
import { assert, assertEquals } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import type { Lease } from "../../../src/client/library/lease.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const COUNT = 800;

async function start(syncMs: number): Promise<SimCluster> {
  const keyspace = { ledger: { keys: "text", mode: "strong" } };
  const cluster = await SimCluster.start({ replicas: 1, keyspace });
  await (await cluster.connect()).delete("elected");
  cluster.fault({ kind: "slow_disk", replicas: ["r1"], firstMs: syncMs, lastMs: syncMs });
  return cluster;
}

function times<T>(count: number, call: (index: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => call(index)));
}

/** The number of versions among the keys, which is the number of transactions that have last written them. */
async function versionCount(kv: KvClient): Promise<number> {
  return new Set(await Array.fromAsync(kv.scan(), ({ version }) => version.stamp)).size;
}

const TAKERS: Record<string, (kv: KvClient, name: string) => Promise<Lease | undefined>> = {
  lock: (kv, name) => kv.lock(name, { ttl: "2s" }),
  tryLock: (kv, name) => kv.tryLock(name, { ttl: "2s" }),
  keepAlive: (kv, name) => kv.keepAlive(name, "up", { ttl: "2s" }),
};

for (const [method, take] of Object.entries(TAKERS)) {
  Deno.test(`A burst of ${method} may outlast its timeout, and shares its renewals and releases`, async () => {
    await using cluster = await start(50);
    const kv = await cluster.connect({ timeout_ms: 400 });
    const leases = await times(COUNT, async (index) => (await take(kv, `k${index}`))!);
    await cluster.advance(2500);
    assertEquals(leases.filter(({ signal }) => signal.aborted).length, 0);
    assert(await versionCount(kv) < COUNT / 4, "the renewals were not joined");
    assertEquals(new Set(await Promise.all(leases.map((lease) => lease.release()))), new Set([true]));
    assertEquals(await kv.count(), 0);
  });
}

Deno.test("A lost lease fails alone in a joined renewal or release", async () => {
  await using cluster = await start(5);
  const kv = await cluster.connect();
  const leases = await times(40, (index) => kv.keepAlive(`k${index}`, "up", { ttl: "3s" }));
  await kv.put("k20", "taken");
  await cluster.advance(4000);
  assertEquals(leases.filter(({ signal }) => signal.aborted).map(({ key }) => key), ["k20"]);
  await kv.put("k30", "taken");
  const released = await Promise.all(leases.map((lease) => lease.release()));
  assertEquals(leases.filter((_, at) => !released[at]).map(({ key }) => key), ["k20", "k30"]);
  assertEquals(await Array.fromAsync(kv.keys()), ["k20", "k30"]);
});

Deno.test("In an outage, a burst of leases and releases fails within two timeouts", async () => {
  await using cluster = await start(1);
  const kv = await cluster.connect({ timeout_ms: 1000 });
  const leases = await times(300, (index) => kv.keepAlive(`old${index}`, "up"));
  cluster.fault({ kind: "pause", replicas: ["r1"] });
  const beginMs = cluster.nowMs;
  const results = await Promise.all([
    ...leases.map((lease) => lease.release()),
    times(300, (index) => kv.keepAlive(`k${index}`, "up").catch(() => false)),
    times(300, (index) => kv.tryLock(`k${index}`).catch(() => false)),
  ]);
  assertEquals(new Set(results.flat()), new Set([false]));
  assert(cluster.nowMs - beginMs <= 2000, `it took ${cluster.nowMs - beginMs} ms`);
});
