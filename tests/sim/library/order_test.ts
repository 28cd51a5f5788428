/** The order of one client's writes, and its reads of them, while its coordinator fails. In simulated time. @module */
import { assert, assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import type { ClientDefaults } from "../../../src/client/library/open_client.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const ALL = ["r1", "r2", "r3"];
const KEYSPACE = {
  main: { keys: "text" },
  ledger: { keys: "text", mode: "strong" },
  carts: { keys: "text", siblings: true },
};

/** `used` is the client's coordinator, which has put "old" at "k". */
function story(
  name: string,
  body: (cluster: SimCluster, kv: KvClient, used: string) => Promise<void>,
  defaults: ClientDefaults = {},
): void {
  Deno.test(name, async () => {
    await using cluster = await SimCluster.start({ replicas: 3, keyspace: KEYSPACE });
    const kv = await cluster.connect(defaults);
    const { coordinator } = await kv.put("k", "old", { level: "ALL" });
    // This shows the default level. Until then, any put may be below a quorum, and keeps the client at its replica.
    await kv.get("k");
    await body(cluster, kv, coordinator);
  });
}

async function tookMs(cluster: SimCluster, call: Promise<unknown>): Promise<number> {
  const beginMs = cluster.nowMs;
  await call.catch(() => {});
  return cluster.nowMs - beginMs;
}

story(
  "H35 a put that has timed out at a frozen replica does not undo a later one",
  async (cluster, kv, used) => {
    cluster.fault({ kind: "pause", replicas: [used], forMs: 600 });
    await assertRejects(() => kv.put("k", "paid", { timeout_ms: 200 }), QuartetError);
    await kv.put("k", "shipped");
    await cluster.advance(700);
    assertEquals(await kv.get("k", { level: "ALL" }), "shipped");
  },
);

story(
  "H35 an aborted put does not undo a later one that cannot wait for its deadline",
  async (cluster, kv, used) => {
    cluster.fault({ kind: "pause", replicas: [used], forMs: 400 });
    const abort = new AbortController();
    const paid = kv.put("k", "paid", { signal: abort.signal });
    await cluster.advance(5);
    abort.abort();
    await assertRejects(() => paid, QuartetError, "may have happened");
    await kv.put("k", "shipped", { timeout_ms: 400 });
    await cluster.advance(600);
    assertEquals(await kv.get("k", { level: "ALL" }), "shipped");
  },
);

story(
  "Puts that are past their deadline after a jump of the clocks are sent again, in order",
  async (cluster, kv) => {
    cluster.fault({ kind: "clock", replicas: ALL, skewMs: 30_000 });
    await Promise.all(["a", "b".repeat(5000), "c", "d"].map((value) => kv.put("k", value)));
    assertEquals(await kv.get("k"), "d");
  },
);

story("A put succeeds although its replica wakes after the put's deadline", async (cluster, kv, used) => {
  cluster.fault({ kind: "pause", replicas: [used], forMs: 1300 });
  await kv.put("k", "new");
  assertEquals(await kv.get("k"), "new");
});

story(
  "A refused put is not sent again after a later one of its key has succeeded",
  async (cluster, kv, used) => {
    cluster.fault({ kind: "kill", replicas: [ALL.find((id) => id !== used)!], forMs: 1500 });
    await cluster.advance(1200);
    const first = assertRejects(
      () => kv.put("k", "first", { level: "ALL" }),
      QuartetError,
      "undo a later write",
    );
    await kv.put("k", "second");
    assert((await first).definite);
    assertEquals(await kv.get("k"), "second");
  },
);

story(
  "After a refusal has made it switch, a client reads its put at ONE and replaces it",
  async (cluster, kv, used) => {
    cluster.fault({ kind: "clock", replicas: [used], skewMs: 4000 });
    cluster.partition([used]);
    await cluster.advance(1200);
    await kv.put("k", "first", { level: "ONE" });
    await kv.get("other");
    assertEquals(await kv.get("k", { level: "ONE" }), "first");
    assertNotEquals((await kv.put("k", "second")).coordinator, used);
    assertEquals(await kv.get("k", { level: "ONE" }), "second");
    cluster.heal();
    await cluster.assertConverged();
    assertEquals(await kv.get("k", { level: "ALL" }), "second");
  },
);

story("After a full disk has made it switch, a client reads its own put", async (cluster, kv, used) => {
  cluster.partition([used]);
  await kv.put("k", "first", { level: "ONE" });
  cluster.fault({ kind: "full_disk", replicas: [used] });
  const large = "v".repeat(500_000);
  const isStoredThere = (): Promise<boolean> =>
    kv.put("other", large, { level: "ONE" }).then(({ coordinator }) => coordinator === used, () => false);
  while (await isStoredThere());
  assertEquals(await kv.get("k", { level: "ONE" }), "first");
});

Deno.test("After its replica has died, a client reads its own put at ONE through either other replica", async () => {
  for (const index of [0, 1]) {
    await using cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { keys: "text" } } });
    const kv = await cluster.connect();
    const { coordinator } = await kv.put("k", "old", { level: "ALL" });
    const peers = [ALL.filter((id) => id !== coordinator)[index]!];
    cluster.fault({ kind: "one_way", replicas: [coordinator], peers });
    await kv.put("k", "new");
    cluster.fault({ kind: "kill", replicas: [coordinator] });
    await cluster.advance(10);
    assertEquals(await kv.get("k", { level: "ONE" }), "new");
  }
});

story("A client that has put at ONE stays with its slow replica", async (cluster, kv, used) => {
  await kv.put("k", "new", { level: "ONE" });
  cluster.fault({ kind: "pause", replicas: [used], forMs: 300 });
  await kv.get("other");
  assertEquals((await kv.put("other", "v")).coordinator, used);
});

story("A put that is stuck does not hold back its key in another keyspace", async (cluster, kv, used) => {
  const carts = kv.keyspace("carts");
  await carts.put("k", "v");
  cluster.fault({ kind: "pause", replicas: [used], forMs: 900 });
  const stuck = kv.put("k", "stuck");
  await cluster.advance(200);
  assert(await tookMs(cluster, carts.put("k", "w")) < 50);
  await stuck;
});

story("The first put to the default keyspace does not wait for another keyspace", async (cluster) => {
  const kv = await cluster.connect();
  const carts = kv.keyspace("carts");
  await carts.put("k", "v");
  cluster.fault({ kind: "slow_disk", replicas: ALL, firstMs: 300, lastMs: 300 });
  const deletes = Promise.all(Array.from({ length: 5 }, () => carts.delete("k")));
  assert(await tookMs(cluster, kv.put("k", "w")) < 1000);
  await deletes;
});

story("The default keyspace has one order of writes under both its names", async (cluster, kv, used) => {
  cluster.fault({ kind: "pause", replicas: [used], forMs: 500 });
  const first = kv.put("k", "first");
  await cluster.advance(200);
  await Promise.all([first, kv.keyspace("main").put("k", "second")]);
  assertEquals(await kv.get("k"), "second");
});

story("Calls behind a delete of their key keep to their time limit and their signal", async (cluster, kv) => {
  cluster.fault({ kind: "pause", replicas: ALL });
  const abort = new AbortController();
  const [deletes, limited, aborted] = [
    tookMs(cluster, Promise.allSettled(Array.from({ length: 30 }, () => kv.delete("k")))),
    tookMs(cluster, kv.put("k", "v", { timeout_ms: 100 })),
    tookMs(cluster, kv.put("k", "v", { signal: abort.signal })),
  ];
  await cluster.advance(50);
  abort.abort();
  assert(await aborted <= 50 && await limited <= 150 && await deletes <= 600);
}, { keyspace: "carts", timeout_ms: 500 });

story(
  "With the default limit, a long series of deletes of one key does not time out",
  async (cluster, kv) => {
    cluster.fault({ kind: "slow_disk", replicas: ALL, firstMs: 150, lastMs: 150 });
    const beginMs = cluster.nowMs;
    await Promise.all([...Array.from({ length: 20 }, () => kv.delete("k")), kv.put("k", "last")]);
    assert(cluster.nowMs - beginMs > 5000);
    assertEquals(await kv.get("k"), "last");
  },
  { keyspace: "carts" },
);

story("resolve refuses a keyspace without siblings, except in a session", async (_, kv) => {
  await assertRejects(() => kv.resolve("k", () => "merged"), QuartetError, "has no siblings");
  await kv.session().resolve("k", (values) => `${values}?`);
  assertEquals(await kv.get("k"), "old?");
  const carts = kv.keyspace("carts").session();
  await carts.put("k", "a");
  await carts.resolve("k", (values) => `${values}!`);
  assertEquals(await carts.get("k"), "a!");
});

story("H35 a put waits for an aborted one whose deadline is far ahead", async (cluster, kv, used) => {
  cluster.fault({ kind: "pause", replicas: [used], forMs: 1500 });
  const abort = new AbortController();
  const large = kv.put("k", "x".repeat(260_000), { timeout_ms: 60_000, signal: abort.signal });
  await cluster.advance(200);
  abort.abort();
  await assertRejects(() => large, QuartetError);
  await assertRejects(() => kv.put("k", "small", { timeout_ms: 500 }), QuartetError, "was not sent");
  await kv.put("k", "small");
  assertEquals(await kv.get("k"), "small");
});

story("Puts under both names of the default keyspace are sent in the order of their calls", async (_, kv) => {
  await Promise.all([kv.put("k", "1"), kv.keyspace("main").put("k", "2"), kv.put("k", "3")]);
  assertEquals(await kv.get("k"), "3");
});

story(
  "With the default limit, calls with several steps survive a freeze of the client",
  async (cluster, kv) => {
    const calls = [kv.delete("k"), kv.put("k", "last"), kv.keyspace("ledger").expire("other", "1h")];
    await cluster.advance(0.01);
    cluster.pauseClient(kv, 6000);
    await Promise.all(calls);
    assertEquals(await kv.get("k"), "last");
  },
  { keyspace: "carts" },
);

story("A key of a wrong type is refused, and a time limit may be text", async (_, kv) => {
  await assertRejects(() => kv.put(Object.create(null), "v"), QuartetError, "key");
  await kv.put("k", "v", { timeout_ms: "1000" as never });
});

story("After a switch, a get at ONE reads one copy if no quorum answers", async (cluster, kv, used) => {
  cluster.fault({ kind: "kill", replicas: [used, ALL.find((id) => id !== used)!] });
  await cluster.advance(10);
  assertEquals(await kv.get("k", { level: "ONE" }), "old");
});

story("A watch stays with a replica that is only slow", async (cluster, kv, used) => {
  let resetCount = 0;
  const changes = kv.watch({ key: "k", after: "0", onReset: () => resetCount++ });
  await changes.next();
  cluster.fault({ kind: "pause", replicas: [used], forMs: 500 });
  await kv.get("other");
  assertNotEquals((await kv.put("k", "new")).coordinator, used);
  assertEquals([(await changes.next()).value?.value, resetCount], ["new", 1]);
});

story(
  "A freeze of the client between two attempts adds its own time to the default limit, and no more",
  async (cluster, kv) => {
    cluster.fault({ kind: "kill", replicas: ALL });
    const took = tookMs(cluster, kv.get("k"));
    await cluster.advance(2100);
    cluster.pauseClient(kv, 6000);
    assertEquals(Math.round(await took / 1000), 11);
  },
);

story(
  "A strong put follows the client, when a put that got no answer has made it leave its replica",
  async (cluster, kv, used) => {
    // After a put at ONE, the client does not hedge.
    await kv.put("weak", "v", { level: "ONE" });
    cluster.fault({ kind: "pause", replicas: [used], forMs: 10_000 });
    await cluster.advance(2000);
    const strong = tookMs(cluster, kv.keyspace("ledger").put("k", "v"));
    await assertRejects(() => kv.put("k", "v", { timeout_ms: 200 }), QuartetError);
    assert(await strong < 1000);
  },
);

story(
  "A put that was refused gets no more time when an earlier put of its key succeeds",
  async (cluster, kv, used) => {
    const [down, slow] = ALL.filter((id) => id !== used);
    cluster.fault({ kind: "kill", replicas: [down!] });
    await cluster.advance(2000);
    cluster.fault({ kind: "pause", replicas: [slow!], forMs: 600 });
    const [, refusedMs] = await Promise.all([
      kv.put("k", "first"),
      tookMs(cluster, kv.put("k", "second", { level: "ALL" })),
    ]);
    assert(refusedMs <= 5050, `${refusedMs} ms`);
  },
);

story(
  "The first write to an eventual keyspace does not wait for a frozen replica to refuse its registration",
  async (cluster, kv, used) => {
    cluster.fault({ kind: "pause", replicas: [used], forMs: 10_000 });
    assert(await tookMs(cluster, kv.keyspace("carts").put("k", "v")) < 500);
  },
);

Deno.test("A call that waits for a connection takes the one that a later call has found", async () => {
  await using cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { keys: "text" } } });
  for (const frozen of ALL) {
    cluster.fault({ kind: "pause", replicas: [frozen], forMs: 1000 });
    const kv = await cluster.connect({ level: "ONE", lazy: true });
    const firstMs = tookMs(cluster, kv.get("k"));
    for (let count = 0; count < 2; count++) await tookMs(cluster, kv.get("other", { timeout_ms: 20 }));
    assert(await firstMs < 150, `${await firstMs} ms`);
    kv.close();
    await cluster.advance(1000);
  }
});
