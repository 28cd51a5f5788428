/** Tests of a lock's waiter whose place in the line lives shorter than the lock, as over HTTP. @module */
import { assert, assertEquals } from "@std/assert";
import { Calls } from "../../../src/client/library/calls.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { acquire, type Lock } from "../../../src/client/library/lock.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const TTL_MS = 20_000;
const PLACE_TTL_MS = 1500;

function start(): Promise<SimCluster> {
  return SimCluster.start({ seed: 1, replicas: 3, keyspace: { ledger: { keys: "text", mode: "strong" } } });
}

/** The private `Calls` of a client, to which `update` hands its options. */
async function callsOf(kv: KvClient): Promise<Calls> {
  const { limitsOf } = Calls.prototype;
  const found: Calls[] = [];
  Calls.prototype.limitsOf = function (...args): ReturnType<typeof limitsOf> {
    found.push(this);
    return limitsOf.apply(this, args);
  };
  const updated = kv.update("unused", () => undefined);
  Calls.prototype.limitsOf = limitsOf;
  await updated;
  return found[0]!;
}

/** Acquires the lock as the HTTP route does, which leaves the renewals to its caller. */
async function grant(kv: KvClient): Promise<Lock> {
  const options = { ttlMs: TTL_MS, placeTtlMs: PLACE_TTL_MS, isTry: false };
  const lock = await acquire({ calls: await callsOf(kv), keyspace: "ledger" }, "door", options);
  lock.stopRenewing();
  return lock;
}

Deno.test("A waiter that has died blocks the line only until its place expires", async () => {
  await using cluster = await start();
  const [holder, dead, next] = [await cluster.connect(), await cluster.connect(), await cluster.connect()];
  const held = await holder.lock("door");
  grant(dead).catch(() => {});
  await cluster.advance(500);
  cluster.pauseClient(dead, 2 * TTL_MS);
  const diedMs = cluster.nowMs;
  const waiting = grant(next);
  await held.release();
  await waiting;
  assert(cluster.nowMs - diedMs < 2 * PLACE_TTL_MS, `it took ${cluster.nowMs - diedMs} ms`);
  dead.close();
});

Deno.test("Waiters keep their order beyond the life of a place, and each gets the whole time to live", async () => {
  await using cluster = await start();
  const grants: { waiter: number; fencing: number; atMs: number }[] = [];
  const waits = [];
  for (let waiter = 0; waiter < 3; waiter++) {
    const granted = grant(await cluster.connect());
    waits.push(granted.then(({ fencing }) => grants.push({ waiter, fencing, atMs: cluster.nowMs })));
    await cluster.advance(300);
  }
  await Promise.all(waits);
  assertEquals(grants.map(({ waiter }) => waiter), [0, 1, 2]);
  for (const [index, next] of grants.slice(1).entries()) {
    const { fencing, atMs } = grants[index]!;
    assert(next.fencing > fencing);
    assert(next.atMs - atMs >= TTL_MS - 100, `waiter ${index} had the lock for ${next.atMs - atMs} ms`);
  }
});

Deno.test("A renewal of the place that meets the release neither shortens the lock nor loses the place", async () => {
  await using cluster = await start();
  const [holder, waiter] = [await cluster.connect(), await cluster.connect()];
  for (let offsetMs = -60; offsetMs <= 30; offsetMs += 2) {
    const held = await holder.lock("door");
    const waiting = grant(waiter);
    await cluster.advance(200);
    const line = await Array.fromAsync(holder.keys("lock/"));
    await cluster.advance(PLACE_TTL_MS / 3 - 200 + offsetMs);
    await held.release();
    const { key } = await waiting;
    assert(line.includes(String(key)), `the place was lost at ${offsetMs} ms`);
    await cluster.advance(PLACE_TTL_MS + 500);
    assertEquals(
      await Array.fromAsync(holder.keys("lock/")),
      [key],
      `the lock has expired at ${offsetMs} ms`,
    );
    await holder.delete(key);
  }
});
