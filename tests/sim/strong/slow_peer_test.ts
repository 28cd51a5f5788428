/** What the replicas do about a slow one, without help from the library. @module */
import { assert, assertEquals } from "@std/assert";
import type { Status } from "../../../src/protocol/status.ts";
import { LAG_WAIT_MS } from "../../../src/replica/strong/needed_entries.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const SEED = 2;
const FIVE = ["r1", "r2", "r3", "r4", "r5"];
const THREE = FIVE.slice(0, 3);
const STRONG = { main: { mode: "strong", keys: "text" } };

function moveAway(cluster: SimCluster, id: string): void {
  const near = THREE.filter((each) => each !== id);
  cluster.fault({ kind: "slow_link", replicas: [id], peers: near, delayMs: 100 });
  cluster.fault({ kind: "slow_link", replicas: near, peers: [id], delayMs: 100 });
}

async function statusOf(cluster: SimCluster, through: string): Promise<Status> {
  const result = await cluster.request({ op: "status" }, { through });
  assert(result.ok && result.value.kind === "status");
  return result.value.status;
}

Deno.test("A follower that gains on the leader after a snapshot needs no second one", async () => {
  const settings = { value_bytes_max: 8192, segment_bytes: 262_144 };
  const cluster = await SimCluster.start({ seed: SEED, replicas: 3, keyspace: STRONG, settings });
  const value = "x".repeat(8000);
  await cluster.put("k0", value);
  const through = cluster.leader!;
  const far = THREE.find((id) => id !== through)!;
  moveAway(cluster, far);
  cluster.fault({ kind: "kill", replicas: [far], forMs: LAG_WAIT_MS + 2000 });
  for (let i = 0; i < 640; i++) {
    await Promise.all([cluster.put(`k${i % 80}`, value, { through }), cluster.advance(100)]);
  }
  const { applied } = (await statusOf(cluster, far)).groups![0]!;
  assert(applied > 630, `${applied} entries applied`);
  await cluster.stop();
});

Deno.test("Linearizable gets do not wait for a far follower", async () => {
  const cluster = await SimCluster.start({ seed: SEED, replicas: 3, keyspace: STRONG });
  await cluster.put("k", "v");
  const through = cluster.leader!;
  moveAway(cluster, THREE.find((id) => id !== through)!);
  for (let i = 0; i < 40; i++) {
    const beginMs = cluster.nowMs;
    await cluster.get("k", { through });
    assert(i < 10 || cluster.nowMs - beginMs < 50, `get ${i} was slow`);
    await cluster.advance(10 + i * 37 % 90);
  }
  await cluster.stop();
});

type Trouble = (cluster: SimCluster, id: string, peers: string[]) => void;

const disk = (ms: number): Trouble => (cluster, id) =>
  cluster.fault({ kind: "slow_disk", replicas: [id], firstMs: ms, lastMs: ms });

const TROUBLES = {
  disk: disk(100),
  hung: disk(60_000),
  link: (cluster, id, peers) => cluster.fault({ kind: "slow_link", replicas: [id], peers, delayMs: 200 }),
  frozen: (cluster, id) => cluster.fault({ kind: "pause", replicas: [id], forMs: 60_000 }),
  stutter: (cluster, id) => cluster.fault({ kind: "pause", replicas: [id], forMs: 300 }),
} satisfies Record<string, Trouble>;

type Name = keyof typeof TROUBLES;

type Call = { atMs: number; isGet: boolean; isOk: boolean; ms: number };

const STEP_MS = 25;

/** Sends puts and gets on a schedule. The trouble begins at time 0. */
async function suffer(
  cluster: SimCluster,
  name: Name,
  { ids, sick, through, forMs = 3000 }: { ids: string[]; sick: string[]; through: string; forMs?: number },
): Promise<{ all: Call[]; troubled: Call[] }> {
  const calls: Promise<Call>[] = [];
  for (let atMs = -500; atMs < forMs; atMs += STEP_MS) {
    if (atMs === 0 || (atMs > 0 && name === "stutter" && atMs % 350 === 0)) {
      for (const id of sick) TROUBLES[name](cluster, id, ids.filter((each) => each !== id));
    }
    const beginMs = cluster.nowMs;
    const key = `k${calls.length % 97}`;
    const isGet = calls.length % 2 === 0;
    const answer = cluster.ask(
      isGet ? { op: "get", keyspace: "main", key } : { op: "put", keyspace: "main", key, value: "v" },
      { through },
    );
    calls.push(
      answer.then(({ outcome }) => ({ atMs, isGet, isOk: outcome === "ok", ms: cluster.nowMs - beginMs })),
    );
    await cluster.advance(STEP_MS);
  }
  const all = await Promise.all(calls);
  return { all, troubled: all.filter(({ atMs, isOk, ms }) => atMs >= 2000 && (!isOk || ms > 50)) };
}

async function group(
  ids: string[],
): Promise<{ cluster: SimCluster; leader: string; through: string; elections: () => Promise<number> }> {
  const keyspace = { main: { ...STRONG.main, replication: ids.length } };
  const cluster = await SimCluster.start({ seed: SEED, replicas: ids.length, keyspace });
  await cluster.put("k", "v");
  const leader = cluster.leader!;
  const through = ids.find((id) => id !== leader)!;
  const term = async (): Promise<number> => (await statusOf(cluster, through)).groups![0]!.term;
  const first = await term();
  return { cluster, leader, through, elections: async () => await term() - first };
}

for (const ids of [THREE, FIVE]) {
  for (const name of ["link", "stutter"] as const) {
    Deno.test(`A slow leader of ${ids.length} hands over once: ${name}`, async () => {
      const { cluster, leader, through, elections } = await group(ids);
      assertEquals((await suffer(cluster, name, { ids, sick: [leader], through })).troubled, []);
      assertEquals(await elections(), 1);
      await cluster.stop();
    });
  }

  for (const name of ["link", "stutter", "disk"] as const) {
    Deno.test(`The leader stays if all ${ids.length} are slow: ${name}`, async () => {
      const { cluster, through, elections } = await group(ids);
      await suffer(cluster, name, { ids, sick: ids, through, forMs: 2000 });
      assertEquals(await elections(), 0);
      await cluster.stop();
    });
  }
}

for (const name of ["hung", "link", "frozen", "stutter"] as const) {
  Deno.test(`Requests on a ring avoid a slow holder: ${name}`, async () => {
    const keyspace = {
      main: { keys: "text", partitioner: "consistent-hash", replication: 3 },
    };
    const cluster = await SimCluster.start({ seed: SEED, replicas: 5, keyspace });
    const { all, troubled } = await suffer(cluster, name, { ids: FIVE, sick: ["r2"], through: "r1" });
    assertEquals(troubled, []);
    assertEquals(all.filter(({ isGet, ms }) => isGet && ms > 250), []);
    assert(all.filter(({ isOk }) => !isOk).length <= 5);
    await cluster.stop();
  });
}

for (const [name, word] of [["disk", "disk"], ["link", "network"], ["stutter", "stood still"]] as const) {
  Deno.test(`The status names a replica only if the others are faster: ${name}`, async () => {
    for (const sick of [["r2"], THREE]) {
      const cluster = await SimCluster.start({
        seed: SEED,
        replicas: 3,
        keyspace: { main: { keys: "text" } },
      });
      await suffer(cluster, name, { ids: THREE, sick, through: "r1", forMs: 4200 });
      const statuses = await Promise.all(THREE.map((id) => statusOf(cluster, id)));
      const named = statuses.flatMap(({ id, symptoms = [] }) =>
        symptoms.filter((each) => each.name === "slow_replica").map(({ text }) => [id, text.includes(word)])
      );
      assertEquals(named, sick === THREE ? [] : [["r2", true]]);
      await cluster.stop();
    }
  });
}
