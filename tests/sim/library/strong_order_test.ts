/** The order of one client's writes to a strong keyspace after one of them has timed out. In simulated time. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { type CallOptions, type KvClient, QuartetError } from "../../../src/client/library/exports.ts";
import { ONCE_OUTCOMES_MAX } from "../../../src/protocol/limits.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const REPLICAS = ["r1", "r2", "r3"];
const KEYSPACE = { ledger: { keys: "text", mode: "strong" } } as const;

type Write = (kv: KvClient, options: CallOptions) => Promise<unknown>;

/** Ways to change the key "x" from "0". */
const WRITES: Readonly<Record<string, Write>> = {
  put: (kv, options) => kv.put("x", "2", options),
  batch: (kv, options) => Promise.all([kv.put("y", "2", options), kv.put("x", "2", options)]),
  delete: (kv, options) => kv.delete("x", options),
  cas: (kv, options) => kv.cas("x", { value: "0" }, "2", options),
  increment: (kv, options) => kv.increment("x", 2, options),
  transaction: (kv, options) => kv.transaction({ then: [{ op: "put", key: "x", value: "2" }] }, options),
};

/** A cluster, and a client that has put "0" at "x". */
async function start(seed: number): Promise<{ readonly cluster: SimCluster; readonly kv: KvClient }> {
  const cluster = await SimCluster.start({ seed, replicas: 3, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  for (let count = 0; count < 40; count++) await kv.put("x", "0");
  await cluster.advance(3000);
  for (let count = 0; count < 40; count++) await kv.put("x", "0");
  return { cluster, kv };
}

function freezeLeader(cluster: SimCluster, forMs: number): void {
  cluster.fault({ kind: "pause", replicas: [cluster.leader!], forMs });
}

async function timeOutPut(kv: KvClient): Promise<void> {
  const error = await assertRejects(() => kv.put("x", "1", { timeout_ms: 200 }), QuartetError);
  assert(!error.definite, "the put was sent");
}

/**
 * Freezes a replica, and puts "1" at "x". If that replica is the client's coordinator, the put times out there, before
 * it can be sent to a second replica.
 */
async function putDuringFreeze(
  cluster: SimCluster,
  kv: KvClient,
  replica: string,
  forMs: number,
): Promise<void> {
  cluster.fault({ kind: "pause", replicas: [replica], forMs });
  await succeeds(kv.put("x", "1", { timeout_ms: 10 }));
}

function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(() => true, () => false);
}

for (const [name, write] of Object.entries(WRITES)) {
  Deno.test(`H35 a strong put that has timed out does not undo a later ${name}, while an older write is open`, async () => {
    let testedCount = 0;
    for (const seed of [1, 2, 3]) {
      const { cluster, kv } = await start(seed);
      await using _ = cluster;
      freezeLeader(cluster, 3000);
      const older = kv.put("other", "value");
      await cluster.advance(5);
      await timeOutPut(kv);
      const isAcknowledged = await succeeds(write(kv, { timeout_ms: 1000 }));
      await older;
      const value = await kv.get("x");
      await cluster.advance(4000);
      if (!isAcknowledged) continue;
      testedCount++;
      assertEquals(await kv.get("x"), value, `seed ${seed}`);
    }
    assert(testedCount > 0, "no later write has succeeded");
  });
}

Deno.test("H35 a strong put that has timed out does not undo a put after a minute without writes", async () => {
  for (const replica of REPLICAS) {
    const { cluster, kv } = await start(1);
    await using _ = cluster;
    await putDuringFreeze(cluster, kv, replica, 65_000);
    // After this time the client registers under a new name.
    await cluster.advance(61_000);
    await kv.put("x", "2");
    await cluster.advance(8000);
    assertEquals(await kv.get("x"), "2", replica);
  }
});

Deno.test("H35 a strong put that has timed out does not undo a later put, after a retry has joined its first attempt", async () => {
  let testedCount = 0;
  for (const seed of [1, 2, 3]) {
    for (const replica of REPLICAS) {
      await using cluster = await SimCluster.start({ seed, replicas: 3, keyspace: KEYSPACE });
      await cluster.advance(2000);
      if (replica === cluster.leader) continue;
      const kv = await cluster.connect({ keyspace: "ledger" });
      await kv.put("x", "0");
      // Slow down the commit of "y", so that its retry finds the first attempt pending at the leader. Only the retry
      // says that the put of "x" has ended, and the leader does not log the retry.
      const others = REPLICAS.filter((id) => id !== replica);
      cluster.fault({ kind: "slow_disk", replicas: others, firstMs: 3000, lastMs: 3000, forMs: 4000 });
      const abandoned = putDuringFreeze(cluster, kv, replica, 80_000);
      await cluster.advance(2);
      await kv.put("y", "2", { timeout_ms: 15_000 });
      await abandoned;
      await cluster.advance(61_000);
      if (await kv.get("x") === "0") testedCount++;
      await kv.put("x", "2");
      await cluster.advance(22_000);
      assertEquals(await kv.get("x"), "2", `seed ${seed}, ${replica}`);
    }
  }
  assert(testedCount > 0, "no put has waited in the frozen replica");
});

Deno.test("A client seals a former name once, however many of its writes have timed out", async () => {
  const { cluster, kv } = await start(1);
  await using _ = cluster;
  const putIndex = async (): Promise<number> => {
    await kv.put("x", "2");
    await cluster.advance(1000);
    const result = await cluster.request({ op: "status" }, { through: cluster.leader! });
    assert(result.ok && result.value.kind === "status");
    return result.value.status.groups![0]!.applied;
  };
  for (let round = 0; round < 3; round++) {
    freezeLeader(cluster, 300);
    await timeOutPut(kv);
    await cluster.advance(3000);
  }
  const first = await putIndex();
  await cluster.advance(61_000);
  const second = await putIndex();
  assertEquals(second - first, 3, "the log has a registration, a seal and the put");
  await cluster.advance(61_000);
  assertEquals(await putIndex() - second, 2, "the log has a registration and the put");
});

Deno.test("H35 a strong put that has timed out does not undo a put after thousands of other writes", async () => {
  const { cluster, kv } = await start(1);
  await using _ = cluster;
  freezeLeader(cluster, 8000);
  const older = kv.put("other", "value");
  await cluster.advance(5);
  await timeOutPut(kv);
  // Use up the sequence numbers while the older write is open, so that the client registers under a new name.
  for (let round = 0; round < ONCE_OUTCOMES_MAX / 2 / 32; round++) {
    const abort = new AbortController();
    const deletes = Array.from(
      { length: 32 },
      (_, at) => kv.delete(`${round}/${at}`, { signal: abort.signal }),
    );
    const ended = Promise.allSettled(deletes);
    await cluster.advance(1);
    abort.abort();
    await ended;
  }
  await older;
  await kv.put("x", "2");
  await cluster.advance(10_000);
  assertEquals(await kv.get("x"), "2");
});

Deno.test("H35 a new client's put that has timed out does not undo a put that names the default keyspace", async () => {
  for (const replica of REPLICAS) {
    const { cluster } = await start(1);
    await using _ = cluster;
    const kv = await cluster.connect();
    // A conflict has no receipt, so the client registers, but still takes the two names for two keyspaces.
    await kv.cas("x", { value: "none" }, "1");
    await putDuringFreeze(cluster, kv, replica, 5000);
    await kv.keyspace("ledger").put("x", "2");
    await cluster.advance(8000);
    assertEquals(await kv.get("x"), "2", replica);
  }
});

Deno.test("The first writes after a timeout and an idle minute get their own answers, and delete nothing", async () => {
  const { cluster, kv } = await start(1);
  await using _ = cluster;
  freezeLeader(cluster, 3000);
  await timeOutPut(kv);
  await cluster.advance(61_000);
  const invalid = await assertRejects(() => kv.put("\ud800", "2"), QuartetError);
  assertEquals([invalid.code, invalid.definite], ["malformed_request", true]);
  assertEquals(await kv.cas("x", { absent: true }, "2"), undefined, "x still exists");
});

Deno.test("A transaction that lacks a key gets its own message while a seal is due", async () => {
  const { cluster, kv } = await start(1);
  await using _ = cluster;
  const refusal = async (): Promise<string> => {
    const then = [{ op: "put", value: "a" }] as never;
    return (await assertRejects(() => kv.transaction({ then }), QuartetError)).message;
  };
  freezeLeader(cluster, 3000);
  await timeOutPut(kv);
  await cluster.advance(61_000);
  const message = await refusal();
  // This put sends the seal.
  await kv.put("x", "2");
  assertEquals(message, await refusal());
});

Deno.test("A strong put is sent again although a later put of its key has timed out", async () => {
  const { cluster, kv } = await start(1);
  await using _ = cluster;
  const leader = cluster.leader!;
  freezeLeader(cluster, 300);
  const earlier = kv.put("x", "2", { timeout_ms: 8000 });
  await cluster.advance(5);
  await timeOutPut(kv);
  cluster.fault({ kind: "kill", replicas: [leader], forMs: 10_000 });
  await earlier;
});
