/** Tests of the shortcut that takes a free lock with one write, in simulated clusters. @module */
import { assert, assertEquals, assertRejects } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import type { KvClient } from "../../../src/client/library/kv_client.ts";
import type { Lock } from "../../../src/client/library/lock.ts";
import { QuartetError } from "../../../src/client/library/quartet_error.ts";
import type { Request } from "../../../src/protocol/request.ts";
import { Application } from "../../../src/sim/clients/application.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";
import { attemptFault } from "../../harness/random_fault.ts";
import { sized } from "../../harness/sized.ts";

/** Starts a cluster whose log has a write, because a log without stamps allows no shortcut. */
async function start(seed = 1): Promise<SimCluster> {
  const keyspace = { ledger: { keys: "text", mode: "strong" } };
  const cluster = await SimCluster.start({ seed, replicas: 3, keyspace });
  await (await cluster.connect()).put("first", "write");
  return cluster;
}

/** Passes each attempt of each client through `change`, which gets the client's name. */
function intercepting(change: (request: Request, client: string) => Request): Disposable {
  const { attempt } = Application.prototype;
  Application.prototype.attempt = function (sent, done): void {
    attempt.call(this, { ...sent, request: change(sent.request, this.processName().host) }, done);
  };
  return { [Symbol.dispose]: () => void (Application.prototype.attempt = attempt) };
}

/** The request as a leader reads it that ignores the shortcut. */
function withoutShortcut(request: Request): Request {
  return request.op === "txn" ? { ...request, shortcut: undefined } : request;
}

/** Whether the lock was taken by the shortcut. Other keys have a stamp as their ticket, and so a lower number. */
function isEarly({ key }: Lock): boolean {
  return String(key) > "lock/a/~6";
}

Deno.test("A free lock costs one write to take, and one to release", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.withLock("a", () => {});
  const sent: string[] = [];
  using _counting = intercepting((request) => {
    if (request.op !== "status") sent.push(request.op);
    return request;
  });
  assert(await kv.withLock("a", isEarly));
  assertEquals(sent, ["txn", "txn"]);
  assertEquals(await kv.count("lock/"), 0);
});

Deno.test("Contenders with and without the shortcut exclude each other while leaders change, and fencing tokens rise", async () => {
  const counts = { early: 0, queued: 0 };
  for (let seed = 0; seed < sized(2, 100); seed++) {
    await using cluster = await start(seed);
    const random = Random.of(seed, "free lock");
    // One client never gets the shortcut. The others sometimes lose it, also between two attempts of one write.
    using _mixing = intercepting((request, client) =>
      client === "application2" || random.chance(150) ? withoutShortcut(request) : request
    );
    const clients = await Promise.all([1, 2, 3, 4].map(() => cluster.connect()));
    let last: Lock | undefined;
    const hold = async (kv: KvClient): Promise<void> => {
      await cluster.advance(random.below(8));
      await using lock = await kv.lock("a", { ttl: "5s", timeout_ms: 120_000 });
      assert(last === undefined || last.signal.aborted, `seed ${seed}: two holders`);
      assert(lock.fencing > (last?.fencing ?? 0), `seed ${seed}: the fencing token has not risen`);
      last = lock;
      counts[isEarly(lock) ? "early" : "queued"]++;
      await cluster.advance(50);
    };
    const disturb = async (): Promise<void> => {
      await cluster.advance(random.below(15));
      const kind = random.pick(["kill", "pause", "partition"] as const);
      attemptFault(cluster, { kind, replicas: [cluster.leader ?? "r1"], forMs: 1200 });
      await cluster.advance(1500);
    };
    // Each round begins with a free lock, for which all contenders arrive at almost the same time.
    for (let round = 0; round < 8; round++) {
      await Promise.all([...clients.map(hold), round % 2 === 1 && disturb()]);
    }
  }
  assert(counts.early > 0 && counts.queued > 0, JSON.stringify(counts));
});

Deno.test("The shortcut overtakes no waiter, whether old or new", async () => {
  await using cluster = await start();
  const [holder, old, recent] = [await cluster.connect(), await cluster.connect(), await cluster.connect()];
  using _mixing = intercepting((request, client) =>
    client === "application3" ? withoutShortcut(request) : request
  );
  const held = await holder.lock("a");
  assert(isEarly(held));
  const order: string[] = [];
  const waits = [];
  for (const [name, kv] of Object.entries({ old, recent })) {
    waits.push(kv.withLock("a", () => order.push(name)));
    await cluster.advance(200);
  }
  assertEquals(order, []);
  await held.release();
  await Promise.all([...waits, holder.withLock("a", () => order.push("holder"))]);
  assertEquals(order, ["old", "recent", "holder"]);
});

Deno.test("A caller that gives up on an unconfirmed shortcut leaves no key behind", async () => {
  await using cluster = await start();
  const kv = await cluster.connect();
  await kv.put("registered", "yes");
  const changes = kv.watch("lock/", { after: "0" });
  const [created, deleted] = [changes.next(), changes.next()];
  await cluster.advance(200);
  cluster.fault({
    kind: "slow_disk",
    replicas: ["r1", "r2", "r3"],
    firstMs: 6000,
    lastMs: 6000,
    forMs: 3000,
  });
  await assertRejects(() => kv.lock("a", { ttl: "1h", timeout_ms: 1000 }), QuartetError);
  const beganMs = cluster.nowMs;
  const { key } = (await created).value!;
  assert(key.startsWith("lock/a/~"), key);
  assertEquals((await deleted).value!.key, key);
  assert(cluster.nowMs - beganMs < 30_000, "the key has stayed until it expired");
  await changes.return();
});

Deno.test("A leader takes a shortcut only for an unused prefix and a stamp that its log has reached", async () => {
  await using cluster = await start();
  const cases = [
    { prefix: "free/", stamp: 1, isTaken: true },
    { prefix: "fir", stamp: 1, isTaken: false },
    { prefix: "free/", stamp: Number.MAX_SAFE_INTEGER, isTaken: false },
    { prefix: "x".repeat(2000), stamp: 1, isTaken: false },
  ];
  for (const { isTaken, ...shortcut } of cases) {
    const otherwise = [{ op: "put", key: "taken", value: "" }] as const;
    const result = await cluster.request({ op: "txn", if: [], then: [], else: otherwise, shortcut });
    assert(result.ok && result.value.kind === "transacted", JSON.stringify(result));
    assertEquals(!result.value.succeeded, isTaken, JSON.stringify(shortcut));
  }
});
