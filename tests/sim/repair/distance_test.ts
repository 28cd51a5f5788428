/** Bulk transfers between replicas that are 150 ms apart. @module */
import { assert, assertEquals } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const KEY_COUNT = 400;
const VALUE = "x".repeat(10_000);

/** Wipes a follower that has 4 MB. Returns the time until it has them again, and the elections meanwhile. */
async function refill(
  mode: string,
  network: Record<string, unknown>,
): Promise<{ ms: number; elections: number }> {
  const keyspace = { main: { mode, keys: "text" }, ledger: { mode: "strong", keys: "text" } };
  const cluster = await SimCluster.start({ replicas: 3, keyspace, network });
  const status = async (through: string) => {
    const reply = await cluster.request({ op: "status" }, { through });
    return reply.ok && reply.value.kind === "status" ? reply.value.status : undefined;
  };
  const terms = async () => (await status("r1"))!.groups!.reduce((sum, { term }) => sum + term, 0);
  await cluster.until(() => cluster.leader === "r1");
  for (let i = 0; i < KEY_COUNT; i += 10) {
    const entries = Array.from({ length: 10 }, (_, j) => [`key ${i + j}`, VALUE] as const);
    assert((await cluster.request({ op: "put_many", keyspace: "main", entries }, { through: "r1" })).ok);
    await cluster.advance(110);
  }
  for (const id of ["r1", "r2", "r3"]) cluster.fault({ kind: "slow_link", replicas: [id], delayMs: 75 });
  await cluster.advance(2000);
  const before = await terms();
  cluster.fault({ kind: "wipe", replicas: ["r3"], forMs: 100 });
  await cluster.advance(500);
  const beganMs = cluster.nowMs;
  while (cluster.nowMs < beganMs + 30_000 && cluster.held("r3", "main").size < KEY_COUNT) {
    await cluster.advance(250);
  }
  const ms = cluster.nowMs - beganMs;
  const elections = await terms() - before;
  await cluster.assertConverged();
  await cluster.stop();
  return { ms, elections };
}

for (const mode of ["eventual", "strong"]) {
  Deno.test(`The refill of a distant replica in ${mode} mode causes no election on a link of 1 MB/s`, async () => {
    const { ms, elections } = await refill(mode, { bytes_per_second: 1_000_000 });
    assertEquals(elections, 0);
    assert(ms > 4000 && ms < 8000, `${ms} ms`);
  });

  Deno.test(`The refill of a distant replica in ${mode} mode sends many pages in each round trip`, async () => {
    const { ms } = await refill(mode, {});
    assert(ms < 2000, `${ms} ms`);
  });
}

/** Reads through five distant replicas. r5 has no copy, and asks r1 first. */
async function assertGetsTakeThreeRoundTrips(leader: string): Promise<void> {
  const keyspace = { main: { mode: "strong", keys: "text", replication: 4 } };
  const cluster = await SimCluster.start({ replicas: 5, keyspace });
  await cluster.until(() => cluster.leader !== undefined);
  if (cluster.leader !== leader) {
    await cluster.request({ op: "transfer", keyspace: "main", to: leader }, { through: "r1" });
  }
  assertEquals(cluster.leader, leader);
  assert((await cluster.request({ op: "put", key: "a", value: "b" }, { through: cluster.leader })).ok);
  const ids = ["r1", "r2", "r3", "r4", "r5"];
  for (const id of ids) cluster.fault({ kind: "slow_link", replicas: [id], delayMs: 150 });
  await cluster.advance(1000);
  const beganMs = cluster.nowMs;
  // The replica outside the group guesses another member after each timeout.
  const gets = ids.flatMap((through) =>
    [1, 2, 3, 4].map(() => cluster.request({ op: "get", key: "a" }, { through }))
  );
  assert((await Promise.all(gets)).every(({ ok }) => ok));
  // One round trip for the hint, one to the leader, and one in which the leader confirms the read.
  assert(cluster.nowMs - beganMs < 1000, `${cluster.nowMs - beganMs} ms`);
  await cluster.stop();
}

Deno.test("A distant replica outside a group follows the first hint to the leader, although it has asked again", async () => {
  await assertGetsTakeThreeRoundTrips("r4");
});

Deno.test("A distant replica outside a group holds back no gets when its first guess is the leader", async () => {
  await assertGetsTakeThreeRoundTrips("r1");
});
