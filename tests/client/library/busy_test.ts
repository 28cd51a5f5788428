/** A release behind a backlog, and calls of a program that rarely yields. In simulated time. @module */
import { assert, assertEquals } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const ALL = ["r1", "r2", "r3"];
const KEYSPACE = {
  main: { keys: "text" },
  ledger: { keys: "text", mode: "strong" },
};

function start(): Promise<SimCluster> {
  return SimCluster.start({ replicas: 3, keyspace: KEYSPACE });
}

function slowDown(cluster: SimCluster, syncMs: number): void {
  cluster.fault({ kind: "slow_disk", replicas: ALL, firstMs: syncMs, lastMs: syncMs });
}

function times<T>(count: number, call: (index: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, index) => call(index)));
}

for (const [kind, count] of [["lock", 600], ["keepAlive", 600], ["lock", 10]] as const) {
  Deno.test(`The release of a ${kind} waits for the ${count} transactions that it guards`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace: "ledger" });
    const ttl_ms = 3000;
    const lease = await (kind === "lock" ? kv.lock("me", { ttl_ms }) : kv.keepAlive("me", "up", { ttl_ms }));
    slowDown(cluster, 350);
    const guarded = { if: [lease.condition], then: [{ op: "put", key: "k", value: "v" }] } as const;
    const results = times(count, () => kv.transaction(guarded));
    const released = lease.release();
    assert(lease.signal.aborted);
    assertEquals([await released, (await results).filter(({ succeeded }) => !succeeded).length], [true, 0]);
  });
}

for (const busyMs of [2000, 3000, 4000]) {
  Deno.test(`In a healthy cluster, a put succeeds although the program keeps working for ${busyMs} ms`, async () => {
    await using cluster = await start();
    const kv = await cluster.connect({ keyspace: "main" });
    await kv.put("k", "old");
    let outcome: Promise<unknown> | undefined;
    for (let round = 0; round < 8; round++) {
      cluster.pauseClient(kv, busyMs);
      await cluster.advance(busyMs);
      outcome ??= kv.put("k", "new").then(() => "written", (error) => error.message);
      await cluster.advance(0.1);
    }
    assertEquals(await outcome, "written");
  });
}
