/** A range delete in a strong keyspace is a write of every key in its range. In simulated time. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { type CallOptions, type KvClient, QuartetError } from "../../../src/client/library/exports.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const KEYSPACE = { ledger: { keys: "text", mode: "strong" } } as const;

type Write = (kv: KvClient, options: CallOptions) => Promise<unknown>;

const PUT: Write = (kv, options) => kv.put("a/1", "new", options);

const RANGE_DELETES: Readonly<Record<string, Write>> = {
  "range delete": (kv, options) => kv.deletePrefix("a/", options),
  "range delete in a transaction": (kv, options) =>
    kv.transaction({ then: [{ op: "delete_range", after: "a", before: "b" }] }, options),
};

async function start(seed: number): Promise<{ readonly cluster: SimCluster; readonly kv: KvClient }> {
  const cluster = await SimCluster.start({ seed, replicas: 3, keyspace: KEYSPACE });
  const kv = await cluster.connect();
  for (let count = 0; count < 40; count++) await kv.put("a/1", "old");
  await cluster.advance(3000);
  for (let count = 0; count < 40; count++) await kv.put("a/1", "old");
  return { cluster, kv };
}

/** Lets `first` time out at a frozen leader while an older write is open. Then expects `second` to decide the key. */
async function assertLaterWins(first: Write, second: Write, expected: string | undefined): Promise<void> {
  let testedCount = 0;
  for (const seed of [1, 2, 3]) {
    const { cluster, kv } = await start(seed);
    await using _ = cluster;
    cluster.fault({ kind: "pause", replicas: [cluster.leader!], forMs: 3000 });
    const older = kv.put("other", "value");
    await cluster.advance(5);
    const error = await assertRejects(() => first(kv, { timeout_ms: 200 }), QuartetError);
    assert(!error.definite, "the first write was sent");
    const isAcknowledged = await second(kv, { timeout_ms: 1000 }).then(() => true, () => false);
    await older;
    await cluster.advance(4000);
    if (!isAcknowledged) continue;
    testedCount++;
    assertEquals(await kv.get("a/1"), expected, `seed ${seed}`);
    assertEquals(cluster.verdict("linearizable").outcome, "ok");
  }
  assert(testedCount > 0, "no later write has succeeded");
}

for (const [name, remove] of Object.entries(RANGE_DELETES)) {
  Deno.test(`H35 a ${name} that has timed out does not erase a later put`, () =>
    assertLaterWins(remove, PUT, "new"));
  Deno.test(`H35 a put that has timed out does not outlast a later ${name}`, () =>
    assertLaterWins(PUT, remove, undefined));
}

Deno.test("H35 a range delete that has timed out does not erase a put after a minute without writes", async () => {
  for (const replica of ["r1", "r2", "r3"]) {
    const { cluster, kv } = await start(1);
    await using _ = cluster;
    cluster.fault({ kind: "pause", replicas: [replica], forMs: 65_000 });
    await kv.deletePrefix("a/", { timeout_ms: 10 }).catch(() => {});
    await cluster.advance(61_000);
    await kv.put("a/1", "new");
    await cluster.advance(8000);
    assertEquals(await kv.get("a/1"), "new", replica);
  }
});

Deno.test("Puts and a range delete that begin together happen in the order of their calls", async () => {
  const { cluster, kv } = await start(1);
  await using _ = cluster;
  // The level gives these calls a queue of their own, whose window is empty.
  const apart = { level: "LINEARIZABLE" } as const;
  const puts = Array.from({ length: 3000 }, (_, at) => kv.put(`a/${at}`, "old"));
  const [deleted] = await Promise.all([kv.deletePrefix("a/", apart), kv.put("a/new", "new", apart), ...puts]);
  assertEquals([deleted, await Array.fromAsync(kv.keys("a/"))], [3000, ["a/new"]]);
});

Deno.test("The first call of a lazy client deletes a range with one entry of the log", async () => {
  const { cluster, kv } = await start(1);
  await using _ = cluster;
  await Promise.all(Array.from({ length: 300 }, (_, at) => kv.put(`a/${at}`, "old")));
  const applied = async (): Promise<number> => {
    const result = await cluster.request({ op: "status" }, { through: cluster.leader! });
    assert(result.ok && result.value.kind === "status");
    return result.value.status.groups![0]!.applied;
  };
  const before = await applied();
  assertEquals(await (await cluster.connect({ lazy: true })).deleteRange({ all: true }), 300);
  assertEquals(await applied() - before, 2, "the log has a registration and the delete");
});

Deno.test("A transaction refuses a range with a bound that is no key", async () => {
  const { cluster, kv } = await start(1);
  await using _ = cluster;
  for (const after of [undefined, null, "", () => "a/0", new Date(0), { toJSON: () => undefined }]) {
    const then = [{ op: "delete_range", after, before: "b" }] as never;
    await assertRejects(() => kv.transaction({ then }), QuartetError);
  }
  assertEquals(await kv.get("a/1"), "old");
});
