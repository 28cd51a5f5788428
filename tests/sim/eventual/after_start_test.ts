/** Tests of eventual writes that reach a replica soon after its start, while all clocks are right. @module */
import { assert, assertEquals, assertMatch } from "@std/assert";
import type { Request } from "../../../src/protocol/request.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const IDS = ["r1", "r2", "r3"];
const LOGIN = { op: "put", key: "login", value: "yes", level: "ONE", ttl_ms: 10_000 } as const;

/** Starts a cluster whose replicas have just stored their stamp ceilings. */
async function started(): Promise<SimCluster> {
  const cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { keys: "text" } } });
  await cluster.advance(2000);
  for (const through of IDS) await cluster.put("first", "x", { through });
  return cluster;
}

/** Kills the replicas, and returns soon after they have started again. Their links may still be down. */
async function restart(cluster: SimCluster, replicas: string[]): Promise<void> {
  cluster.fault({ kind: "kill", replicas, forMs: 20 });
  await cluster.advance(200);
}

/** Checks that a put through r3 wins over the write that r1 has acknowledged before, although r3 has not got it. */
async function assertLaterWins(cluster: SimCluster, earlier: Request): Promise<void> {
  const answer = await cluster.request(earlier, { through: "r1" });
  assert(answer.ok, JSON.stringify(answer));
  await cluster.advance(5);
  await cluster.put("k", "later", { through: "r3", level: "ONE" });
  cluster.heal();
  await cluster.advance(3000);
  assertEquals(await cluster.get("k", { level: "ALL" }), "later");
  await cluster.stop();
}

const EARLIER: Record<string, Request> = {
  "put": { op: "put", key: "k", value: "earlier", level: "ONE" },
  "delete": { op: "delete", key: "k", level: "ONE" },
  "batch": { op: "put_many", entries: [["k", "earlier"]], level: "ONE" },
};

for (const [name, earlier] of Object.entries(EARLIER)) {
  Deno.test(`A ${name} right after a restart loses to a later put`, async () => {
    for (const reached of [["r1"], ["r1", "r2"]]) {
      const cluster = await started();
      cluster.partition(reached);
      await restart(cluster, ["r1"]);
      await assertLaterWins(cluster, earlier);
    }
  });
}

Deno.test("Several quick restarts do not move stamps ahead of the clocks", async () => {
  const cluster = await started();
  cluster.partition(["r1", "r2"], ["r3"]);
  for (let count = 0; count < 3; count++) await restart(cluster, ["r1", "r2"]);
  await assertLaterWins(cluster, EARLIER["put"]!);
});

Deno.test("H34: a replica that has not heard most clocks refuses a TTL, and accepts other writes", async () => {
  const cluster = await started();
  cluster.fault({ kind: "kill", replicas: ["r2", "r3"], forMs: 10_000 });
  await restart(cluster, ["r1"]);
  const single = await cluster.request(LOGIN, { through: "r1" });
  assert(!single.ok);
  assertEquals(single.failure.code, "clock_skew");
  assertMatch(single.failure.message, /has not heard r2 r3 since it started/);
  await cluster.put("k", "x", { through: "r1", level: "ONE" });
  const batch = await cluster.request(
    { op: "put_many", entries: [["login", "yes", 10_000]], level: "ONE" },
    { through: "r1" },
  );
  assertMatch(JSON.stringify(batch), /clock_skew/);
  assertEquals(await cluster.get("login", { through: "r1", level: "ONE" }), undefined);
  await cluster.stop();
});

Deno.test("H34: a put with a TTL waits for the first heartbeats, and then expires on time", async () => {
  const cluster = await started();
  cluster.fault({ kind: "kill", replicas: ["r2", "r3"], forMs: 2500 });
  cluster.fault({ kind: "kill", replicas: ["r1"], forMs: 2000 });
  await cluster.advance(2200);
  assert((await cluster.request(LOGIN, { through: "r1" })).ok);
  await cluster.advance(LOGIN.ttl_ms - 500);
  assertEquals(await cluster.get("login", { level: "ALL" }), "yes");
  await cluster.advance(1000);
  assertEquals(await cluster.get("login", { level: "ALL" }), undefined);
  await cluster.stop();
});
