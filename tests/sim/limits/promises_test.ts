/** The times that the manual promises, with the default settings, in simulated time. @module */
import { assert, assertEquals } from "@std/assert";
import type { Status } from "../../../src/protocol/status.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { sized } from "../../harness/sized.ts";

const REQUEST_TIMEOUT_MS = 2000;
const FAILURE_TIMEOUT_MS = 1000;
const ELECTION_TIMEOUT_MS = 500;
const REDIAL_CAP_MS = 1000;
const STALENESS_BOUND_MS = 10_000;
/** "A little more", and "at once": a few ticks, round trips and syncs. */
const MOMENT_MS = 150;

const IDS = ["r1", "r2", "r3"];
const STRONG = { replicas: 3, keyspace: { main: { mode: "strong" } } };

async function statusOf(cluster: SimCluster, through: string): Promise<Status> {
  const result = await cluster.request({ op: "status" }, { through });
  assert(result.ok && result.value.kind === "status");
  return result.value.status;
}

/** The leader, once it has committed a write, and then the followers. */
async function byRole(cluster: SimCluster): Promise<string[]> {
  await cluster.put(1, "first");
  const { leader } = (await statusOf(cluster, "r1")).groups![0]!;
  return [leader!, ...IDS.filter((id) => id !== leader)];
}

/** The time until a strong put succeeds, if the client repeats it after each failure. */
async function timeOfPut(cluster: SimCluster, through: string): Promise<number> {
  const beganMs = cluster.nowMs;
  const put = { op: "put", keyspace: "main", key: 1, value: "next", level: "LINEARIZABLE" } as const;
  await cluster.until(async () => (await cluster.ask(put, { through })).outcome === "ok");
  return Math.round(cluster.nowMs - beganMs);
}

for (const kind of ["kill", "partition"] as const) {
  Deno.test(`After the fault "${kind}" of a leader, writes wait for at most two election timeouts and a moment`, async () => {
    const timesMs: number[] = [];
    for (let seed = 1; seed <= sized(5, 100); seed++) {
      await using cluster = await SimCluster.start({ seed, ...STRONG });
      const [leader, follower] = await byRole(cluster);
      cluster.fault({ kind, replicas: [leader!], forMs: 60_000 });
      timesMs.push(await timeOfPut(cluster, follower!));
    }
    assert(Math.max(...timesMs) <= 2 * ELECTION_TIMEOUT_MS + MOMENT_MS, timesMs.join(" "));
  });
}

Deno.test("A transfer of the leadership delays writes only for a moment", async () => {
  await using cluster = await SimCluster.start(STRONG);
  const [, to, through] = await byRole(cluster);
  const [moved, tookMs] = await Promise.all([
    cluster.request({ op: "transfer", to: to! }),
    timeOfPut(cluster, through!),
  ]);
  assert(moved.ok && tookMs <= MOMENT_MS, `${tookMs} ms`);
  assertEquals((await byRole(cluster))[0], to);
});

Deno.test("A silent replica is waited for until the failure timeout; then what needs it is refused at once", async () => {
  await using cluster = await SimCluster.start({ replicas: 3 });
  const put = (level: "QUORUM" | "ALL"): ReturnType<SimCluster["ask"]> =>
    cluster.ask({ op: "put", keyspace: "main", key: 1, value: level, level }, { through: "r1" });
  cluster.fault({ kind: "pause", replicas: ["r3"], forMs: 60_000 });
  const beganMs = cluster.nowMs;
  const waiting = put("ALL");
  assertEquals((await put("QUORUM")).outcome, "ok");
  assert(cluster.nowMs - beganMs <= MOMENT_MS);
  const isAlive = async (): Promise<boolean> => (await statusOf(cluster, "r1")).peers[1]!.alive;
  await cluster.advance(FAILURE_TIMEOUT_MS / 2);
  assert(await isAlive());
  await cluster.advance(beganMs + FAILURE_TIMEOUT_MS + MOMENT_MS - cluster.nowMs);
  assert(!await isAlive());
  const refused = await put("ALL");
  assertEquals([refused.outcome, refused.code], ["fail", "unavailable"]);
  assert(refused.endedMs - refused.invokedMs <= MOMENT_MS);
  assertEquals((await waiting).outcome, "info");
  assert(cluster.nowMs - beganMs <= REQUEST_TIMEOUT_MS + MOMENT_MS);
});

Deno.test("A request that waits for a slow disk ends at the request timeout", async () => {
  await using cluster = await SimCluster.start({ replicas: 3 });
  await cluster.put(1, "first", { level: "ALL" });
  cluster.fault({ kind: "slow_disk", replicas: ["r3"], firstMs: 5000, lastMs: 5000, forMs: 60_000 });
  const beganMs = cluster.nowMs;
  const { code } = await cluster.ask(
    { op: "put", keyspace: "main", key: 1, value: "v", level: "ALL" },
    { through: "r1" },
  );
  const lateMs = cluster.nowMs - beganMs - REQUEST_TIMEOUT_MS;
  assert(code === "timeout" && lateMs >= 0 && lateMs <= MOMENT_MS, `${code}, ${lateMs} ms late`);
});

Deno.test("A replica that was down for long counts again after the longest pause between dials", async () => {
  await using cluster = await SimCluster.start({ replicas: 3 });
  cluster.fault({ kind: "power", replicas: ["r3"], forMs: 600_000 });
  await cluster.advance(30_000);
  cluster.heal();
  await cluster.advance(REDIAL_CAP_MS + MOMENT_MS);
  for (const through of IDS) await cluster.put(1, through, { level: "ALL", through });
});

const MEANS = {
  "the default settings": {},
  "hints alone": { anti_entropy: false },
  "anti-entropy alone": { hinted_handoff: false },
};

for (const [means, main] of Object.entries(MEANS)) {
  Deno.test(`With ${means}, copies are equal within the staleness bound after a partition and a crash`, async () => {
    await using cluster = await SimCluster.start({ keyspace: { main } });
    cluster.partition(["r1", "r2"], ["r3", "r4"]);
    const puts = Array.from({ length: 100 }, (_, key) => [[key, "r1"], [key + 50, "r3"]] as const).flat();
    await Promise.all(puts.map(([key, through]) => cluster.put(key, through, { level: "TWO", through })));
    await cluster.advance(5000);
    cluster.fault({ kind: "power", replicas: ["r1"], forMs: 60_000 });
    await cluster.advance(5000);
    cluster.heal();
    await cluster.assertConverged({ withinMs: STALENESS_BOUND_MS });
    assertEquals(cluster.held("r4").size, 150);
  });
}
