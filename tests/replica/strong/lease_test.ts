/** Leader leases in whole replicas. `tests/consensus/lease_test.ts` has the conditions within Raft. @module */
import { assert, assertEquals } from "@std/assert";
import type { Message } from "../../../src/messages/envelope.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

async function start(sent: Message[] = [], { leader_lease } = { leader_lease: true }): Promise<SimCluster> {
  const cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { mode: "strong", keys: "text", leader_lease } },
    settings: { store_memory_bytes: 65_536, value_bytes_max: 8000 },
    meter: { onSent: (message) => void sent.push(message), onCommitted: () => {} },
  });
  await cluster.put("k", "v");
  await cluster.advance(400);
  return cluster;
}

async function isLeased(cluster: SimCluster, request: Request, through = cluster.leader): Promise<boolean> {
  const result = await cluster.request(request, { through });
  return (result.ok ? "receipt" in result.value && result.value.receipt.lease : result.failure.lease) ===
    true;
}

const GET = { op: "get", key: "k" } as const;

Deno.test("Under a lease the receipts of reads say so, and a stream of gets costs few messages", async () => {
  const sent: Message[] = [];
  await using cluster = await start(sent);
  const follower = cluster.leader === "r1" ? "r2" : "r1";
  assert(await isLeased(cluster, GET, follower));
  assert(await isLeased(cluster, { op: "get", key: "missing" }, follower));
  assert(await isLeased(cluster, { op: "txn", if: [], then: [GET], else: [] }));
  sent.length = 0;
  for (let count = 0; count < 100; count++) {
    assert(await isLeased(cluster, GET), `get ${count}`);
    await cluster.advance(30);
  }
  const count = sent.filter(({ type }) => type === "group").length;
  assert(count < 60, `${count} messages`);
});

Deno.test("Without the setting no message and no receipt mentions a lease", async () => {
  const sent: Message[] = [];
  await using cluster = await start(sent, { leader_lease: false });
  assertEquals([await isLeased(cluster, GET), await isLeased(cluster, GET)], [false, false]);
  assert(!/lease|promise/.test(JSON.stringify(sent)));
});

Deno.test("H37: Beats renew no lease, so an idle group sleeps, and its next get takes a round", async () => {
  const sent: Message[] = [];
  await using cluster = await start(sent);
  await cluster.advance(3000);
  sent.length = 0;
  await cluster.advance(2000);
  assertEquals(sent.filter(({ type }) => type === "group"), []);
  // A lease from a beat would have ended shortly before the next one.
  for (const waitMs of [0, 3200]) {
    await cluster.advance(waitMs);
    assertEquals([await isLeased(cluster, GET), await isLeased(cluster, GET)], [false, true]);
  }
});

Deno.test("H37: a leader uses no lease while commits are not applied", async () => {
  await using cluster = await start();
  const leader = cluster.leader!;
  const follower = leader === "r1" ? "r2" : "r1";
  cluster.fault({ kind: "slow_disk", replicas: [leader], firstMs: 300, lastMs: 300 });
  const puts = Array.from(
    { length: 18 },
    (_, index) =>
      cluster.request({ op: "put", key: `big${index}`, value: "x".repeat(8000) }, { through: leader }),
  );
  await cluster.advance(10);
  puts.push(cluster.request({ op: "put", key: "k", value: "new" }, { through: leader }));
  await cluster.until(async () => await cluster.get("k", { level: "ONE", through: follower }) === "new");
  cluster.heal();
  assertEquals(await cluster.get("k", { through: leader }), "new");
  await Promise.all(puts);
});

Deno.test("H37: a leader that has slept does not answer from its old state", async () => {
  await using cluster = await start();
  const leader = cluster.leader!;
  assert(await isLeased(cluster, GET));
  cluster.fault({ kind: "sleep", replicas: [leader], forMs: 4000 });
  cluster.partition([leader]);
  await cluster.advance(3000);
  await cluster.put("k", "new", { through: leader === "r1" ? "r2" : "r1" });
  await cluster.advance(1000);
  const { outcome } = await cluster.ask(
    { ...GET, keyspace: "main", level: "LINEARIZABLE" },
    { through: leader },
  );
  assertEquals(outcome, "fail");
});
