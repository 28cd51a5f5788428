/** Tests that locks and leases outlast a step of the wall clocks, in simulated clusters. @module */
import { assert, assertEquals } from "@std/assert";
import { Application } from "../../../src/sim/clients/application.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const ALL = ["r1", "r2", "r3"];
const HOUR_MS = 3_600_000;

function start(replicas = 3): Promise<SimCluster> {
  return SimCluster.start({ seed: 1, replicas, keyspace: { main: { keys: "text", mode: "strong" } } });
}

/** Takes a lock and a lease, and lets a rival wait for the lock. The result asserts that both are still held. */
async function hold(cluster: SimCluster): Promise<() => Promise<void>> {
  const holder = await cluster.connect();
  const rival = await cluster.connect();
  const lock = await holder.lock("report");
  const lease = await holder.keepAlive("web", "up");
  let isTaken = false;
  rival.lock("report").then(() => isTaken = true, () => {});
  await cluster.advance(1200);
  return async () => {
    assertEquals(await rival.get("web"), "up");
    await cluster.advance(12_000);
    assert(!isTaken, "the rival has the lock too");
    assertEquals([lock.signal.reason, lease.signal.reason], [undefined, undefined]);
  };
}

async function keysOf(cluster: SimCluster, snapshot: string | undefined): Promise<unknown[]> {
  const result = await cluster.request({ op: "scan", keyspace: "main", snapshot });
  assert(result.ok && result.value.kind === "page");
  return result.value.page.entries.map(({ key }) => key);
}

Deno.test("A lock and a lease are kept when most or all clocks step forward", async () => {
  for (const [skewMs, isLeaderStepped] of [[9000, false], [9000, true], [HOUR_MS, true]] as const) {
    await using cluster = await start();
    const assertHeld = await hold(cluster);
    const replicas = ALL.filter((id) => isLeaderStepped || id !== cluster.leader);
    cluster.fault({ kind: "clock", replicas, skewMs });
    await cluster.advance(1200);
    await assertHeld();
  }
});

Deno.test("A lock and a lease are kept when the leader dies as the clocks step", async () => {
  await using cluster = await start();
  const assertHeld = await hold(cluster);
  cluster.fault({ kind: "kill", replicas: [cluster.leader!], forMs: 5000 });
  cluster.fault({ kind: "clock", replicas: ALL, skewMs: HOUR_MS });
  await assertHeld();
});

Deno.test("A lock and a lease are kept when the clock steps during a restart", async () => {
  await using cluster = await start(1);
  // Let the group store its first entries, which it always drops from its log.
  await cluster.advance(2000);
  const assertHeld = await hold(cluster);
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 300 });
  cluster.fault({ kind: "clock", replicas: ["r1"], skewMs: 9000 });
  await assertHeld();
});

Deno.test("A lock whose write has left the log is kept when the clock steps after a restart", async () => {
  await using cluster = await start(1);
  await cluster.advance(2000);
  const kv = await cluster.connect();
  const lock = await (await cluster.connect()).lock("report", { ttl: "1m" });
  await Promise.all(Array.from({ length: 60 }, (_, at) => kv.put(`other/${at}`, "x".repeat(100_000))));
  await Promise.all(Array.from({ length: 60 }, (_, at) => kv.delete(`other/${at}`)));
  cluster.pauseClient(kv, HOUR_MS);
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 300 });
  await cluster.advance(1500);
  cluster.fault({ kind: "clock", replicas: ["r1"], skewMs: HOUR_MS });
  await cluster.advance(1500);
  assert((await keysOf(cluster, undefined)).includes(lock.key), "the lock has expired");
  assert((await keysOf(cluster, "backup")).includes(lock.key), "a snapshot lacks the lock");
});

Deno.test("A member that applies a lease late prolongs it by at most clock_skew_max_ms", async () => {
  for (const earlierStepMs of [0, HOUR_MS]) {
    await using cluster = await start();
    const holder = await cluster.connect();
    const kv = await cluster.connect();
    cluster.fault({ kind: "clock", replicas: ALL, skewMs: earlierStepMs });
    await cluster.advance(2000);
    await holder.keepAlive("other", "up", { ttl: "5m" });
    // Let all members apply this lease at once, because it shows them that the step has come to stay.
    await cluster.advance(1000);
    const leader = cluster.leader!;
    const [late, prompt] = ALL.filter((id) => id !== leader) as [string, string];
    cluster.partition([late], [leader, prompt]);
    await cluster.advance(3000);
    await holder.keepAlive("web", "up", { ttl: "30s" });
    const endMs = cluster.nowMs + 30_000;
    cluster.pauseClient(holder, HOUR_MS);
    await cluster.advance(22_000);
    // Let the other follower miss a write, so that only the late one can become the leader.
    cluster.heal();
    cluster.fault({ kind: "kill", replicas: [prompt], forMs: 4000 });
    await cluster.advance(2000);
    await kv.put("missed", "1");
    cluster.fault({ kind: "kill", replicas: [leader], forMs: HOUR_MS });
    await cluster.advance(endMs + 10_500 - cluster.nowMs);
    assertEquals(cluster.leader, late);
    assertEquals(await kv.get("web"), undefined);
  }
});

Deno.test("A lease that is being logged as the clocks step is not removed with the value before it", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  const rival = await cluster.connect();
  await rival.put("web", "old", { ttl: "5s" });
  cluster.fault({ kind: "slow_disk", replicas: ALL, firstMs: 1500, lastMs: 1500, forMs: 1000 });
  const lease = kv.keepAlive("web", "up", { ttl: "1m" });
  await cluster.advance(100);
  cluster.fault({ kind: "clock", replicas: ALL, skewMs: HOUR_MS });
  await lease;
  await cluster.advance(4000);
  assertEquals(await rival.get("web"), "up");
});

Deno.test("After a step other keys expire at once, and the lease of a dead holder after its time", async () => {
  await using cluster = await start();
  const holder = await cluster.connect();
  const kv = await cluster.connect();
  await kv.put("plain", "1", { ttl: "1m" });
  await kv.transaction({ then: [{ op: "put", key: "lock/mine", value: "1", ttl: "1m" }] });
  await holder.keepAlive("web", "up", { ttl: "5s" });
  cluster.pauseClient(holder, 60_000);
  cluster.fault({ kind: "clock", replicas: ALL, skewMs: HOUR_MS });
  await cluster.advance(4800);
  assertEquals(await keysOf(cluster, undefined), ["web"]);
  assertEquals(await keysOf(cluster, "backup"), ["web"]);
  await cluster.advance(400);
  assertEquals(await kv.get("web", { level: "ONE" }), undefined);
});

Deno.test("A restart does not prolong a lease that has expired long ago", async () => {
  await using cluster = await start(1);
  await cluster.advance(2000);
  const holder = await cluster.connect();
  await holder.keepAlive("web", "up", { ttl: "1m" });
  cluster.pauseClient(holder, 60_000);
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 300 });
  cluster.fault({ kind: "clock", replicas: ["r1"], skewMs: HOUR_MS });
  await cluster.advance(2000);
  assertEquals(await (await cluster.connect()).get("web"), undefined);
});

Deno.test("A holder whose own clock steps keeps its lock, unless its machine may have slept", async () => {
  const { wallMs } = Application.prototype;
  const cases = [
    { name: "a step", stepMs: 9000, sleptMs: 0, isLost: false },
    { name: "a sleep", stepMs: 9000, sleptMs: 9000, isLost: true },
    { name: "a suspended virtual machine", stepMs: 60_000, sleptMs: 0, isLost: true },
  ];
  for (const { name, stepMs, sleptMs, isLost } of cases) {
    await using cluster = await start();
    using _restore = {
      [Symbol.dispose]: () => void Object.assign(Application.prototype, { wallMs, uptimeMs: undefined }),
    };
    Object.assign(Application.prototype, { uptimeMs: () => cluster.nowMs });
    const lock = await (await cluster.connect()).lock("report");
    await cluster.advance(2000);
    Object.assign(Application.prototype, {
      wallMs: () => cluster.nowMs + stepMs,
      uptimeMs: () => cluster.nowMs + sleptMs,
    });
    assertEquals(lock.signal.aborted, isLost, name);
    await cluster.advance(11_000);
    assertEquals(lock.signal.aborted, isLost, name);
  }
});
