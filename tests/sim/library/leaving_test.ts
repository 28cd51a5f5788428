/** What a client keeps true when it leaves a slow coordinator, or asks a second replica. In simulated time. @module */
import { assert, assertEquals, assertNotEquals } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { countRequests } from "../../harness/count_requests.ts";

const THREE = ["r1", "r2", "r3"];

/** The coordinator's clock is ahead, and its writes reach one peer only, which is each of the two in turn. */
function afterLeaving(
  name: string,
  story: (kv: KvClient, leave: () => Promise<void>, cluster: SimCluster) => Promise<void>,
): void {
  Deno.test(`A client that leaves its coordinator ${name}`, async () => {
    for (const index of [0, 1]) {
      await using cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { keys: "text" } } });
      const kv = await cluster.connect();
      const { coordinator } = await kv.put("k", "old", { level: "ALL" });
      await kv.get("k");
      const peers = [THREE.filter((id) => id !== coordinator)[index]!];
      cluster.fault({ kind: "clock", replicas: [coordinator], skewMs: 5000 });
      cluster.fault({ kind: "slow_link", replicas: [coordinator], peers, delayMs: 900 });
      await story(kv, async () => {
        cluster.fault({ kind: "pause", replicas: [coordinator], forMs: 600 });
        await kv.get("other");
      }, cluster);
    }
  });
}

for (const level of ["QUORUM", "ONE"] as const) {
  afterLeaving(`reads at ONE what it has put at ${level}`, async (kv, leave) => {
    await kv.put("k", "new", { level });
    await leave();
    assertEquals(await kv.get("k", { level: "ONE" }), "new");
  });
}

afterLeaving("keeps the order of its puts, and soon joins them again", async (kv, leave) => {
  const first = await kv.put("k", "first");
  await leave();
  const [second] = await Promise.all([kv.put("k", "second"), kv.put("l", "v")]);
  assertNotEquals(second.coordinator, first.coordinator);
  assertEquals(await kv.get("k", { level: "QUORUM" }), "second");
  using requests = countRequests();
  await Promise.all([kv.put("k", "v"), kv.put("l", "v")]);
  assertEquals(requests.count(), 1);
});

afterLeaving("does not let a put that is still there undo a later one", async (kv, leave) => {
  const [left, first] = [leave(), kv.put("k", "first")];
  await left;
  await Promise.all([first, kv.put("k", "second")]);
  assertEquals(await kv.get("k"), "second");
});

afterLeaving("acknowledges no put that one with a short timeout will undo", async (kv, leave, cluster) => {
  const [left, first] = [leave(), kv.put("k", "first", { timeout_ms: 400 }).catch(() => {})];
  await left;
  const isAcknowledged = await kv.put("k", "second").then(() => true, () => false);
  await Promise.all([first, cluster.advance(2000)]);
  assert(!isAcknowledged || await kv.get("k") === "second");
});

afterLeaving("waits for a put at ONE that is under way", async (kv, leave) => {
  const [, first] = await Promise.all([leave(), kv.put("k", "new", { level: "ONE" })]);
  assertEquals((await kv.put("l", "v")).coordinator, first.coordinator);
  assertEquals(await kv.get("k", { level: "ONE" }), "new");
});

Deno.test("A get that was under way when its client left reads from the replica with the only copy", async () => {
  const settings = { request_timeout_ms: 8000, failure_timeout_ms: 30_000, staleness_bound_ms: 60_000 };
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text" } },
    settings,
  });
  const kv = await cluster.connect();
  // After this first switch, gets at ONE are sent at QUORUM.
  const first = (await kv.put("k", "old", { level: "ALL" })).coordinator;
  cluster.fault({ kind: "kill", replicas: [first], forMs: 600 });
  await Promise.all([kv.get("other"), cluster.advance(3000)]);
  const { coordinator } = await kv.put("l", "v");
  assertNotEquals(coordinator, first);
  cluster.partition([coordinator]);
  await kv.put("k", "new", { level: "ONE" });
  const leaving = kv.get("other");
  await cluster.advance(1500);
  assertEquals(await kv.get("k", { level: "ONE" }), "new");
  await leaving;
});

Deno.test("A strong write is not called refused if a second replica may have taken it", async () => {
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  const clients = await Promise.all(Array.from({ length: 150 }, () => cluster.connect()));
  await Promise.all(clients.map((kv) => kv.put("k", "v")));
  const [cut, killed] = THREE.filter((id) => id !== cluster.leader);
  cluster.fault({ kind: "partition", replicas: [cut!], forMs: 6000 });
  await cluster.advance(1000);
  cluster.fault({ kind: "kill", replicas: [killed!] });
  const errors = await Promise.all(
    clients.map((kv, at) => kv.increment(`n${at}`, 1, { timeout_ms: 2000 + 2 * at }).catch((error) => error)),
  );
  await cluster.advance(8000);
  for (const [at, { definite }] of errors.entries()) {
    if (definite) assertEquals(await cluster.get(`n${at}`), undefined);
  }
});
