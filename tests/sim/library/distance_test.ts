/** The library in a cluster whose replicas are far apart. @module */
import { assert } from "@std/assert";
import { Application } from "../../../src/sim/clients/application.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const ALL = ["r1", "r2", "r3"];
const ONE_WAY_MS = 40;

/** Puts all applications next to r1. */
function besideFirst(oneWayMs = ONE_WAY_MS): Disposable {
  const { attempt } = Application.prototype;
  Application.prototype.attempt = function (sent, done): void {
    if (sent.replica === "r1") return attempt.call(this, sent, done);
    const answer: typeof done = (_, end) => void this.after(oneWayMs, () => done(this.nowMs(), end));
    this.after(oneWayMs, () => attempt.call(this, sent, answer));
  };
  return { [Symbol.dispose]: () => void (Application.prototype.attempt = attempt) };
}

for (const op of ["get", "put"] as const) {
  Deno.test(`With replicas 80 ms apart, clients that only ${op} find the near one within 2 s`, async () => {
    using _ = besideFirst();
    await using cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { keys: "text" } } });
    for (const id of ALL) {
      const peers = ALL.filter((each) => each !== id);
      cluster.fault({ kind: "slow_link", replicas: [id], peers, delayMs: ONE_WAY_MS });
    }
    const clients = await Promise.all(Array.from({ length: 6 }, () => cluster.connect()));
    const endMs = cluster.nowMs + 2000;
    await Promise.all(clients.map(async (kv) => {
      const call = (): Promise<unknown> => op === "get" ? kv.get("k") : kv.put("k", "v");
      while (cluster.nowMs < endMs) await call();
      const beginMs = cluster.nowMs;
      await call();
      assert(cluster.nowMs - beginMs < 3 * ONE_WAY_MS, `the ${op} has taken ${cluster.nowMs - beginMs} ms`);
    }));
  });
}

Deno.test("A client does not follow a leader that is far away", async () => {
  using _ = besideFirst();
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  if (cluster.leader === "r1") await cluster.request({ op: "transfer", keyspace: "main", to: "r2" });
  const kv = await cluster.connect();
  for (let count = 0; count < 30; count++) await kv.get("k", { level: "ONE" });
  for (let count = 0; count < 100; count++) {
    const beginMs = cluster.nowMs;
    await kv.get("k");
    assert(cluster.nowMs - beginMs < 20, `a get has taken ${cluster.nowMs - beginMs} ms`);
    await cluster.advance(50);
  }
});

Deno.test("Short pauses of the near replica do not drive a client to a distant leader", async () => {
  await using cluster = await SimCluster.start({
    replicas: 3,
    keyspace: { main: { keys: "text", mode: "strong" } },
  });
  if (cluster.leader === "r1") await cluster.request({ op: "transfer", keyspace: "main", to: "r2" });
  const kv = await cluster.connect();
  {
    using _ = besideFirst();
    for (let count = 0; count < 30; count++) await kv.get("k", { level: "ONE" });
  }
  using _ = besideFirst(8);
  for (let count = 0; count < 600; count++) {
    if (count % 5 === 0) cluster.fault({ kind: "pause", replicas: ["r1"], forMs: 20 });
    await kv.get("k");
  }
  const beginMs = cluster.nowMs;
  await kv.get("k", { level: "ONE" });
  assert(cluster.nowMs - beginMs < 16, `the get has taken ${cluster.nowMs - beginMs} ms`);
});
