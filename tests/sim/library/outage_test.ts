/** The library while replicas stay down, in simulated time. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const ALL = ["r1", "r2", "r3"];
const KEYSPACE = {
  main: { keys: "text" },
  ledger: { keys: "text", mode: "strong" },
  near: { keys: "text", mode: "strong", default_level: "ONE" },
};
const ONE = { level: "ONE" } as const;

function start(): Promise<SimCluster> {
  return SimCluster.start({ replicas: 3, keyspace: KEYSPACE });
}

async function tookMs(cluster: SimCluster, call: Promise<unknown>): Promise<number> {
  const beginMs = cluster.nowMs;
  await call;
  return cluster.nowMs - beginMs;
}

/** Like `AbortSignal.timeout`, but in simulated time. */
function timeoutSignal(cluster: SimCluster, ms: number): AbortSignal {
  const abort = new AbortController();
  cluster.advance(ms).then(() => abort.abort(new DOMException("the time is over", "TimeoutError")));
  return abort.signal;
}

function failing(call: Promise<unknown>): Promise<QuartetError> {
  return assertRejects(() => call, QuartetError);
}

for (const kind of ["kill", "pause"] as const) {
  for (const keyspace of ["main", "ledger"]) {
    Deno.test(`Without a majority, failing puts delay no read at ONE: ${keyspace}, ${kind}`, async () => {
      await using cluster = await start();
      const kv = await cluster.connect({ keyspace });
      const { coordinator } = await kv.keyspace("main").put("other", "v");
      await kv.put("k", "v");
      await cluster.advance(500);
      cluster.fault({ kind, replicas: [coordinator, ALL.find((id) => id !== coordinator)!], forMs: 1e9 });
      const puts: Promise<number>[] = [];
      const reads: Promise<number>[] = [];
      for (let step = 0; step < 400; step++) {
        for (const name of "abc") puts.push(tookMs(cluster, failing(kv.put(name + step, "v"))));
        const read = step % 2 ? kv.get("k", ONE) : kv.count(ONE);
        reads.push(tookMs(cluster, step < 250 ? read.catch(() => {}) : read));
        await cluster.advance(40);
      }
      const readMs = Math.max(...(await Promise.all(reads)).slice(250));
      const putMs = Math.max(...await Promise.all(puts));
      assert(readMs < 100 && putMs < 5100, `a read took ${readMs} ms, and a put ${putMs} ms`);
    });
  }

  for (const replicas of [ALL, ALL.slice(1)]) {
    Deno.test(`With fail_fast, calls fail at once until the cluster returns: ${kind} of ${replicas}`, async () => {
      await using cluster = await start();
      const kv = await cluster.connect({ keyspace: "ledger", fail_fast: true });
      await kv.put("k", "old");
      await cluster.advance(500);
      cluster.fault({ kind, replicas, forMs: 40_000 });
      const returnMs = cluster.nowMs + 40_000;
      assert(await tookMs(cluster, failing(kv.increment("n"))) > 4700);
      for (const pauseMs of [kind === "kill" ? 0 : 3000, 20_000]) {
        await cluster.advance(pauseMs);
        const errors = Promise.all([kv.put("k", "new"), kv.get("k"), kv.delete("k")].map(failing));
        assert(await tookMs(cluster, errors) < 10);
        for (const { code, definite } of await errors) {
          assertEquals([code, definite], [replicas === ALL ? "unavailable" : "no_leader", true]);
        }
      }
      if (replicas !== ALL) assertEquals(await kv.get("k", ONE), "old");
      const lock = kv.lock("waits");
      await cluster.advance(returnMs + 1200 - cluster.nowMs);
      assertEquals(await kv.get("k"), "old");
      await (await lock).release();
    });
  }
}

Deno.test("With fail_fast, gets at a default level of ONE are served without a majority", async () => {
  await using cluster = await start();
  await cluster.put("k", "v", { keyspace: "near", level: "LINEARIZABLE" });
  await cluster.advance(500);
  cluster.fault({ kind: "kill", replicas: ["r1", "r2"], forMs: 1e9 });
  const kv = await cluster.connect({ keyspace: "near", fail_fast: true });
  await failing(kv.put("k", "new"));
  await cluster.advance(1000);
  assert(await tookMs(cluster, failing(kv.put("k", "new"))) < 10);
  assertEquals(await kv.get("k"), "v");
});

Deno.test("A client leaves a cut-off replica, and reads its own writes, also with fail_fast", async () => {
  for (const keyspace of ["main", "ledger"]) {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace, fail_fast: true });
    for (const replica of ALL) {
      cluster.partition([replica]);
      await cluster.advance(4000);
      await kv.put("k", replica);
      assertEquals(await kv.get("k", ONE), replica);
      cluster.heal();
      await cluster.advance(2000);
    }
  }
});

Deno.test("In a ring, refused keys delay no others, and fail within their limit", async () => {
  const main = { keys: "text", partitioner: "consistent-hash", replication: 2 };
  await using cluster = await SimCluster.start({ replicas: 5, keyspace: { main } });
  cluster.fault({ kind: "kill", replicas: ["r1", "r2"], forMs: 1e9 });
  await cluster.advance(3000);
  const kv = await cluster.connect({ fail_fast: true });
  const calls: Promise<unknown>[] = [];
  const longestMs = { served: 0, failed: 0 };
  for (let step = 0; step < 700; step++) {
    const beginMs = cluster.nowMs;
    const note = (end: "served" | "failed") => () =>
      longestMs[end] = Math.max(longestMs[end], cluster.nowMs - beginMs);
    calls.push(kv.put(`k${step}`, "v").then(note("served"), note("failed")));
    if (step > 300) await cluster.advance(15);
  }
  await Promise.all(calls);
  const { served, failed } = longestMs;
  assert(served > 0 && served < 200 && failed > 4700 && failed < 5100, JSON.stringify(longestMs));
});

Deno.test("In a split ring, puts with a signal end on time, while those without one outlast their limit", async () => {
  const limitMs = 5000;
  const main = { keys: "text", partitioner: "consistent-hash", replication: 2 };
  await using cluster = await SimCluster.start({ seed: 1, replicas: 5, keyspace: { main } });
  const kv = await cluster.connect({ level: "ALL" });
  cluster.partition(["r1", "r2"]);
  const put = (key: string, options: { signal?: AbortSignal } = {}): Promise<number> =>
    tookMs(cluster, kv.put(key, "v", options).catch((error) => assert(error instanceof QuartetError)));
  const plain: Promise<number>[] = [];
  const withSignal: Promise<number>[] = [];
  for (let step = 0; step < 20; step++) {
    const signal = timeoutSignal(cluster, limitMs);
    for (let index = 0; index < 12; index++) {
      const key = `k${(12 * step + index) % 5}`;
      if (index % 4 === 3) withSignal.push(put(key, { signal }));
      else plain.push(put(key));
    }
    await cluster.advance(400);
  }
  const plainMs = Math.max(...await Promise.all(plain));
  assert(plainMs > 2 * limitMs, `the longest put without a signal took only ${plainMs} ms`);
  assertEquals(Math.round(Math.max(...await Promise.all(withSignal))), limitMs);
});

Deno.test("A long backlog survives a moment in which all its calls are refused", async () => {
  await using cluster = await start();
  cluster.fault({ kind: "kill", replicas: ["r3"], forMs: 6000 });
  await cluster.advance(3000);
  const kv = await cluster.connect({ keyspace: "main", level: "ALL" });
  cluster.fault({ kind: "slow_disk", replicas: ["r1", "r2"], firstMs: 400, lastMs: 400 });
  const puts = Array.from({ length: 3000 }, (_, index) => kv.put(`k${index % 2000}`, "v"));
  assert(await tookMs(cluster, Promise.all(puts)) > 6000);
});

Deno.test("A client that only reads learns from its hedged requests that the majority is frozen", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger" });
  await kv.put("k", "v");
  const { coordinator } = await kv.keyspace("main").put("other", "v");
  await cluster.advance(1500);
  const replicas = [coordinator, ALL.find((id) => id !== coordinator)!];
  cluster.fault({ kind: "pause", replicas, forMs: 1e9 });
  const reads: Promise<number>[] = [];
  for (let step = 0; step < 40; step++) {
    const read = kv.get("k", ONE);
    reads.push(tookMs(cluster, step < 30 ? read.catch(() => {}) : read));
    await cluster.advance(200);
  }
  const readMs = Math.max(...(await Promise.all(reads)).slice(30));
  assert(readMs < 100, `a read took ${readMs} ms`);
});

Deno.test("A raised read with a short limit keeps time for its own level", async () => {
  for (const timeout_ms of [400, 600, 800]) {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace: "main" });
    const { coordinator } = await kv.put("k", "v", { level: "ALL" });
    cluster.fault({ kind: "kill", replicas: [coordinator], forMs: 1e9 });
    await cluster.advance(100);
    const next = await kv.put("k", "v");
    const replicas = ALL.filter((id) => id !== coordinator && id !== next.coordinator);
    cluster.fault({ kind: "pause", replicas, forMs: 1e9 });
    await cluster.advance(2000);
    assertEquals(await kv.get("k", { ...ONE, timeout_ms }), "v");
  }
});

for (const replicas of [ALL, ALL.slice(1)]) {
  Deno.test(`With fail_fast, calls are tried again after a freeze of the program: kill of ${replicas}`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace: "ledger", fail_fast: true });
    await kv.put("k", "old");
    cluster.fault({ kind: "kill", replicas, forMs: 1e9 });
    await failing(kv.increment("n"));
    await cluster.advance(1000);
    assert(await tookMs(cluster, failing(kv.get("k"))) < 10);
    cluster.heal();
    cluster.pauseClient(kv, 3000);
    await cluster.advance(3000);
    assertEquals(await kv.get("k"), "old");
  });
}

Deno.test("With fail_fast, calls fail at once in a program that computes for half of each second", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger", fail_fast: true });
  await kv.put("k", "old");
  cluster.fault({ kind: "kill", replicas: ["r1", "r2"], forMs: 1e9 });
  await failing(kv.increment("n"));
  for (let second = 0; second < 10; second++) {
    cluster.pauseClient(kv, 500);
    await cluster.advance(1000);
    assert(await tookMs(cluster, failing(kv.get("k"))) < 10, `second ${second}`);
  }
});

Deno.test("With fail_fast, calls fail at once again if the outage has outlasted a freeze", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger", fail_fast: true });
  await kv.put("k", "old");
  cluster.fault({ kind: "kill", replicas: ["r1", "r2"], forMs: 1e9 });
  await failing(kv.increment("n"));
  cluster.pauseClient(kv, 10_000);
  await cluster.advance(10_000);
  assert(await tookMs(cluster, failing(kv.get("k"))) > 2000);
  assert(await tookMs(cluster, failing(kv.get("k"))) < 10);
});

for (const [kind, requestMs] of [["kill", 5000], ["pause", 20_000], ["kill", 65_000]] as const) {
  Deno.test(`With fail_fast, a lost majority is noticed with a request_timeout_ms of ${requestMs}`, async () => {
    await using cluster = await SimCluster.start({
      replicas: 3,
      keyspace: { ledger: KEYSPACE.ledger },
      settings: { request_timeout_ms: requestMs },
    });
    const kv = await cluster.connect({ fail_fast: true });
    await kv.put("k", "old");
    cluster.fault({ kind, replicas: ["r1", "r2"], forMs: 1e9 });
    await failing(kv.increment("n"));
    // The first probe that waits for the refusal gives up after a minute.
    await cluster.advance(requestMs < 60_000 ? requestMs + 1000 : 2 * requestMs + 5000);
    const refusal = failing(kv.put("k", "new"));
    assert(await tookMs(cluster, refusal) < 10);
    assertEquals((await refusal).code, "no_leader");
    cluster.heal();
    await cluster.advance(3000);
    assertEquals(await kv.get("k"), "old");
  });
}

for (const timeout_ms of [undefined, 3000, 12_000]) {
  Deno.test(`Without a majority, calls fail with no_leader, which is definite: timeout_ms ${timeout_ms}`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace: "ledger", timeout_ms });
    const unregistered = await cluster.connect({ keyspace: "ledger", timeout_ms });
    await kv.increment("n");
    cluster.fault({ kind: "kill", replicas: ["r2", "r3"], forMs: 1e9 });
    await cluster.advance(3000);
    const calls = [
      kv.increment("n"),
      kv.increment("n"),
      kv.put("k", "v"),
      kv.get("n"),
      kv.count(),
      unregistered.increment("n"),
    ];
    const errors = await Promise.all(calls.map(failing));
    errors.push(await failing(kv.increment("n", 1, { timeout_ms: 300 })));
    for (const { code, definite, message } of errors) {
      assertEquals([code, definite], ["no_leader", true], message);
    }
    cluster.heal();
    assertEquals(await kv.get("n", { timeout_ms: 10_000 }), "1");
  });
}

Deno.test("A client that only reads asks for the cause as soon as a get has timed out", async () => {
  await using cluster = await start();
  await cluster.advance(2000);
  await cluster.put("k", "v", { keyspace: "ledger" });
  const kv = await cluster.connect({ keyspace: "ledger", timeout_ms: 1000 });
  await kv.get("k");
  cluster.fault({ kind: "pause", replicas: ["r2", "r3"], forMs: 1e9 });
  // These gets give up before a replica refuses them, so only a probe can learn why.
  const errors: Promise<QuartetError>[] = [];
  for (let step = 0; step < 7; step++) {
    await cluster.advance(400);
    errors.push(failing(kv.get("k")));
  }
  const { code, message } = (await Promise.all(errors)).at(-1)!;
  assertEquals(code, "no_leader", message);
});

Deno.test("A refused write succeeds if the majority returns when no time is left for another refusal", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger", timeout_ms: 4400 });
  await kv.increment("n");
  cluster.fault({ kind: "partition", replicas: ["r2"], forMs: 5400 });
  cluster.fault({ kind: "kill", replicas: ["r3"], forMs: 1e9 });
  await cluster.advance(3000);
  assertEquals(await kv.increment("n"), 2);
});

Deno.test("A write that the leader has logged stays indefinite, although later attempts get no_leader", async () => {
  await using cluster = await start();
  const kv = await cluster.connect({ keyspace: "ledger", timeout_ms: 9000 });
  await kv.increment("n");
  cluster.fault({ kind: "kill", replicas: ALL.filter((id) => id !== cluster.leader), forMs: 1e9 });
  assert(!(await failing(kv.increment("n"))).definite);
});

/** Three of four replicas hold the keyspace, and two of those have long been down. r1 and r4 are up. */
async function fourWithoutMajority(): Promise<{ cluster: SimCluster; increment: Promise<QuartetError> }> {
  const ledger = { ...KEYSPACE.ledger, replication: 3 };
  const cluster = await SimCluster.start({ replicas: 4, keyspace: { ledger } });
  const kv = await cluster.connect();
  await cluster.advance(2000);
  await kv.increment("n");
  cluster.fault({ kind: "kill", replicas: ["r2", "r3"], forMs: 1e9 });
  await cluster.advance(10_000);
  return { cluster, increment: failing(kv.increment("n")) };
}

Deno.test("A write that two live replicas refuse, one of them as a hedge, fails with no_leader", async () => {
  const { cluster, increment } = await fourWithoutMajority();
  await using _ = cluster;
  const { code, definite, message } = await increment;
  assertEquals([code, definite], ["no_leader", true], message);
});

for (const frozen of ["r1", "r4"]) {
  Deno.test(`A write that one replica refuses stays indefinite if the other never answers: ${frozen}`, async () => {
    const { cluster, increment } = await fourWithoutMajority();
    await using _ = cluster;
    await cluster.advance(1500);
    cluster.fault({ kind: "pause", replicas: [frozen], forMs: 1e9 });
    const { definite, message } = await increment;
    assert(!definite, message);
  });
}
