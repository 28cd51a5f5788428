/** Bulk transfers over a long link to a replica whose syncs take uneven times. @module */
import { assert } from "@std/assert";
import { Random } from "../../../src/base/random.ts";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const KEY_COUNT = 600;
const VALUE = "x".repeat(10_000);

/** Returns the time until r3 has the 6 MB that it has missed. The replicas are 150 ms apart. */
async function catchUpMs(main: Record<string, unknown>, { isBusy }: { isBusy: boolean }): Promise<number> {
  const cluster = await SimCluster.start({ replicas: 3, keyspace: { main: { ...main, keys: "text" } } });
  cluster.fault({ kind: "kill", replicas: ["r3"], forMs: 4000 });
  const backMs = cluster.nowMs + 4000;
  await cluster.advance(1000);
  for (let i = 0; i < KEY_COUNT; i += 20) {
    const entries = Array.from({ length: 20 }, (_, j) => [`key ${i + j}`, VALUE] as const);
    assert((await cluster.request({ op: "put_many", keyspace: "main", entries }, { through: "r1" })).ok);
  }
  for (const id of ["r1", "r2", "r3"]) cluster.fault({ kind: "slow_link", replicas: [id], delayMs: 75 });
  await cluster.advance(backMs + 100 - cluster.nowMs);
  const random = new Random(1);
  while (cluster.nowMs < backMs + 30_000 && cluster.held("r3", "main").size < KEY_COUNT) {
    const syncMs = isBusy ? random.pick([2, 20, 60, 160]) : 2;
    cluster.fault({ kind: "slow_disk", replicas: ["r3"], firstMs: syncMs, lastMs: syncMs });
    await cluster.advance(150);
  }
  const ms = cluster.nowMs - backMs;
  await cluster.stop();
  return ms;
}

const WAYS = { "anti-entropy": { hinted_handoff: false }, "hinted handoff": { anti_entropy: false } };

for (const [name, main] of Object.entries(WAYS)) {
  Deno.test(`A busy disk at the receiver does not shrink the send window of ${name}`, async () => {
    const quietMs = await catchUpMs(main, { isBusy: false });
    const busyMs = await catchUpMs(main, { isBusy: true });
    assert(busyMs < 1.5 * quietMs, `${busyMs} ms, and ${quietMs} ms with a quiet disk`);
  });
}
