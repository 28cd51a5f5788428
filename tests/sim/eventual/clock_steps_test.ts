/** The order of writes while stamps are ahead of the wall clocks, in simulated time. @module */
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { PUSH_RESERVE_MS } from "../../../src/protocol/limits.ts";
import type { Request } from "../../../src/protocol/request.ts";
import type { Status } from "../../../src/protocol/status.ts";
import { encodeSession } from "../../../src/protocol/tokens.ts";
import { drawScenario } from "../../../src/sim/scenario/draw.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { stampOf, wallMsOf } from "../../../src/versions/stamp.ts";
import { healthOf } from "../../../src/view/health.ts";

const ALL = ["r1", "r2", "r3"];
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

async function start(replicas = 3): Promise<SimCluster> {
  const cluster = await SimCluster.start({ replicas, keyspace: { main: { keys: "text", replication: 3 } } });
  await cluster.put("first", "1", { level: "ALL" });
  return cluster;
}

async function setClocks(cluster: SimCluster, skewMs: number, replicas = ALL): Promise<void> {
  cluster.fault({ kind: "clock", replicas, skewMs });
  await cluster.advance(3000);
}

async function statusOf(cluster: SimCluster, through: string): Promise<Status> {
  const result = await cluster.request({ op: "status" }, { through });
  assert(result.ok && result.value.kind === "status");
  return result.value.status;
}

/** A put times out at a frozen replica, which wakes after the next put of the key. */
async function assertLaterPutWins(cluster: SimCluster, kv: KvClient): Promise<void> {
  const { coordinator } = await kv.put("k", "old", { level: "QUORUM" });
  cluster.fault({ kind: "pause", replicas: [coordinator], forMs: 1500 });
  await assertRejects(() => kv.put("k", "paid", { level: "QUORUM", timeout_ms: 1000 }), QuartetError);
  await kv.put("k", "shipped", { level: "QUORUM" });
  await cluster.advance(1000);
  assertEquals(await kv.get("k", { level: "ALL" }), "shipped");
}

const STEPS: Record<string, (cluster: SimCluster) => Promise<void>> = {
  "all clocks were set back by seconds": (cluster) => setClocks(cluster, -30_000),
  "all clocks were set back by a day": (cluster) => setClocks(cluster, -DAY_MS),
  "all clocks were an hour ahead without a write": async (cluster) => {
    await setClocks(cluster, HOUR_MS);
    await setClocks(cluster, 0);
  },
  "one clock was a day ahead, and has stamped a write": async (cluster) => {
    cluster.partition(["r3"]);
    await setClocks(cluster, DAY_MS, ["r3"]);
    await cluster.put("far", "1", { level: "ONE", through: "r3" });
    cluster.heal();
    await setClocks(cluster, 0, ["r3"]);
  },
  "all clocks were set back while the power was off": async (cluster) => {
    cluster.fault({ kind: "power", replicas: ALL, forMs: 500 });
    await setClocks(cluster, -HOUR_MS);
  },
};

for (const [name, step] of Object.entries(STEPS)) {
  Deno.test(`H35 a put that has timed out does not undo a later one after ${name}`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect();
    await step(cluster);
    await assertLaterPutWins(cluster, kv);
  });
}

Deno.test("H35 a client whose puts keep timing out hardly pushes a clock that stands still", async () => {
  await using cluster = await start();
  await setClocks(cluster, -DAY_MS);
  const kv = await cluster.connect();
  const before = await statusOf(cluster, "r1");
  for (let round = 0; round < 5; round++) await assertLaterPutWins(cluster, kv);
  const pushedMs = wallMsOf((await statusOf(cluster, "r1")).clock_stamp! - before.clock_stamp!);
  assert(pushedMs < 1000, `${pushedMs} ms`);
});

Deno.test("H9 all pushes together advance the clock more slowly than real time", async () => {
  const pushes: Record<string, (stamp: number) => Partial<Request>> = {
    after_stamp: (after_stamp) => ({ after_stamp }),
    session: (stamp) => ({ session: encodeSession({ stamp, vector: {} }) }),
  };
  for (const [name, push] of Object.entries(pushes)) {
    await using cluster = await start();
    await setClocks(cluster, -DAY_MS);
    const [first, beginMs] = [(await statusOf(cluster, "r1")).clock_stamp!, cluster.nowMs];
    let last = first;
    for (let round = 0; round < 60; round++) {
      // A restart must not refill the reserve.
      if (round % 20 === 19) cluster.fault({ kind: "kill", replicas: ["r2"], forMs: 10 });
      await cluster.advance(round % 20 === 19 ? 1000 : 100);
      const put = { op: "put", key: "k", value: "v", level: "ONE", ...push(last + stampOf(1000)) } as Request;
      const result = await cluster.request(put, { through: ALL[round % 3]! });
      if (result.ok && "receipt" in result.value) last = Math.max(last, result.value.receipt.version!.stamp);
      else assertEquals(name, "session");
    }
    const pushedMs = wallMsOf(last - first);
    const allowedMs = PUSH_RESERVE_MS + (cluster.nowMs - beginMs) / 2 + 500;
    assert(pushedMs > PUSH_RESERVE_MS && pushedMs <= allowedMs, `${name}: ${pushedMs} of ${allowedMs} ms`);
  }
});

Deno.test("status notes stamps that are ahead until the clocks have caught up, and stays healthy", async () => {
  await using cluster = await start();
  const health = async (): Promise<ReturnType<typeof healthOf>> => {
    const statuses = [];
    for (const id of ALL) statuses.push(await statusOf(cluster, id));
    return healthOf(ALL, statuses);
  };
  assertEquals((await health()).notes, undefined);
  await setClocks(cluster, -12_000);
  const { state, problems, notes } = await health();
  assertEquals([state, problems], ["healthy", []]);
  assertStringIncludes(notes![0]!, "ahead of the clocks");
  await cluster.advance(9000);
  assertEquals((await health()).notes, undefined);
});

Deno.test("The status of a replica whose clock is a day off has the time of the others", async () => {
  for (const skewMs of [DAY_MS, -DAY_MS]) {
    await using cluster = await start();
    await setClocks(cluster, skewMs, ["r1"]);
    const [wrong, right] = [await statusOf(cluster, "r1"), await statusOf(cluster, "r2")];
    for (const { clock_stamp, stamps_ahead_ms } of [wrong, right]) {
      assert(Math.abs(wallMsOf(clock_stamp!) - right.wall_ms!) < 1000);
      assertEquals(stamps_ahead_ms, undefined);
    }
  }
});

Deno.test("Drawn seeds step clocks by seconds, hours and days, in both directions, also under programs", () => {
  const seen = new Set<string>();
  for (let seed = 0; seed < 150; seed++) {
    const { faults, clients } = drawScenario(seed, {});
    for (const { kind, skewMs } of clients.library ? faults : []) {
      if (kind !== "clock" || Math.abs(skewMs) < 1000) continue;
      const unit = Math.abs(skewMs) >= DAY_MS ? "days" : Math.abs(skewMs) >= HOUR_MS ? "hours" : "seconds";
      seen.add(`${Math.sign(skewMs)} ${unit}`);
    }
  }
  assertEquals(seen.size, 6);
});
