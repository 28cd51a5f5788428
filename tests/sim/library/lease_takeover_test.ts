/** Two leases of one key with the same value, in simulated clusters. @module */
import { assert, assertEquals } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import type { Condition } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const ALL = ["r1", "r2", "r3"];

function start(): Promise<SimCluster> {
  return SimCluster.start({ replicas: 3, keyspace: { ledger: { keys: "text", mode: "strong" } } });
}

async function writes(kv: KvClient, condition: Condition): Promise<boolean> {
  const then = [{ op: "put", key: "out", value: "x" }] as const;
  return (await kv.transaction({ if: [condition], then })).succeeded;
}

function slowDown(cluster: SimCluster): void {
  cluster.fault({ kind: "slow_disk", replicas: ALL, firstMs: 200, lastMs: 200 });
}

Deno.test("A successor with the same value gets the key at once, and only its condition holds", async () => {
  await using cluster = await start();
  const [first, second] = [await cluster.connect(), await cluster.connect()];
  const old = await first.keepAlive("worker", "busy", { ttl: "1h" });
  const copy = JSON.parse(JSON.stringify(old.condition));
  assert(await writes(second, copy));
  const next = await second.keepAlive("worker", "busy", { ttl: "3s", timeout_ms: 500 });
  const check = async (when: string): Promise<void> => {
    const found = {
      old: await writes(first, old.condition),
      oldCopy: await writes(second, copy),
      oldRead: (await first.transaction({ if: [old.condition] })).succeeded,
      next: await writes(second, next.condition),
    };
    assertEquals(found, { old: false, oldCopy: false, oldRead: false, next: true }, when);
  };
  await check("at once");
  await cluster.advance(2500);
  await check("after renewals");
  cluster.fault({ kind: "kill", replicas: [cluster.leader!], forMs: 300 });
  await cluster.advance(3000);
  await check("under another leader");
  assertEquals(await Array.fromAsync(first.keys()), ["out", "worker"]);
});

Deno.test("The replicas tell two leases apart after they have all restarted", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const old = await kv.keepAlive("worker", "busy", { ttl: "1h" });
  const next = await kv.keepAlive("worker", "busy", { ttl: "1h" });
  cluster.fault({ kind: "kill", replicas: ALL, forMs: 300 });
  await cluster.advance(3000);
  assertEquals([await writes(kv, old.condition), await writes(kv, next.condition)], [false, true]);
});

Deno.test("A lease's condition fails behind a takeover that is logged, but not applied yet", async () => {
  await using cluster = await start();
  const [first, second] = [await cluster.connect(), await cluster.connect()];
  const old = await first.keepAlive("worker", "busy", { ttl: "1h" });
  await second.put("registered", "yes");
  slowDown(cluster);
  const next = second.keepAlive("worker", "busy");
  await cluster.advance(50);
  assert(!await writes(first, old.condition));
  await next;
});

Deno.test("A lease's condition holds while an ousted registration tries to return", async () => {
  await using cluster = await start();
  const [first, second] = [await cluster.connect(), await cluster.connect()];
  await first.register("worker", "busy", { ttl: "3s" });
  const { condition } = await second.keepAlive("worker", "busy", { ttl: "3s" });
  slowDown(cluster);
  const results: Promise<boolean>[] = [];
  for (let count = 0; count < 120; count++) {
    results.push(writes(second, condition));
    await cluster.advance(100);
  }
  assertEquals(new Set(await Promise.all(results)), new Set([true]));
});
