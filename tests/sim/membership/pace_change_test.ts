/** Tests of whole replicas whose intervals and timeouts change while they run. @module */
import { assert, assertEquals } from "@std/assert";
import { SimCluster } from "../../../src/sim/sim_cluster.ts";

const FAST = { heartbeat_interval_ms: 250, failure_timeout_ms: 1000 };
const SLOW = { heartbeat_interval_ms: 10_000, failure_timeout_ms: 40_000 };
/** Small log files, because the simulator copies them, and rare passes, because these are signs of life too. */
const QUIET = {
  segment_bytes: 65_536,
  value_bytes_max: 1000,
  anti_entropy_interval_ms: 3_600_000,
  staleness_bound_ms: 86_400_000,
};

async function set(cluster: SimCluster, settings: Readonly<Record<string, number>>): Promise<void> {
  const before = await cluster.request({ op: "config" }, { through: "r1" });
  assert(before.ok && before.value.kind === "config");
  const { number, content } = before.value.config;
  const changed = { ...content, settings: { ...content.settings as object, ...settings } };
  const result = await cluster.request({ op: "configure", number, content: changed }, { through: "r1" });
  assert(result.ok, JSON.stringify(result));
}

Deno.test("Gossip follows a change of heartbeat_interval_ms in both directions", async () => {
  let count = 0;
  await using cluster = await SimCluster.start({
    replicas: 6,
    settings: { ...QUIET, heartbeat_interval_ms: 2000, failure_timeout_ms: 40_000 },
    meter: { onSent: ({ type }) => void (count += Number(type === "heartbeat")), onCommitted: () => {} },
  });
  const rateAt = async (intervalMs: number): Promise<number> => {
    await set(cluster, { heartbeat_interval_ms: intervalMs });
    // Gossip pauses for a part of the failure timeout after the messages of the change.
    await cluster.advance(30_000);
    count = 0;
    await cluster.advance(10_000);
    return count / 10 / 6;
  };
  const fast = await rateAt(125);
  assert(fast >= 9, `${fast} heartbeats per second and replica at 125 ms`);
  const slow = await rateAt(2000);
  assert(slow <= 1.1, `${slow} heartbeats per second and replica at 2000 ms`);
});

for (const replicas of [3, 8]) {
  Deno.test(`None of ${replicas} live replicas counts as down when heartbeats and timeout change`, async () => {
    const alarms: string[] = [];
    await using cluster = await SimCluster.start({
      replicas,
      settings: { ...QUIET, ...FAST },
      onTrace: (atMs, line) => void (line.includes("a peer is down") && alarms.push(`${atMs} ${line}`)),
    });
    for (const pace of [SLOW, FAST]) {
      await set(cluster, pace);
      await cluster.advance(17_000);
    }
    assertEquals(alarms, []);
  });
}

Deno.test("A shorter anti_entropy_interval_ms ends the pause that began under the longer one", async () => {
  let count = 0;
  await using cluster = await SimCluster.start({
    replicas: 2,
    settings: QUIET,
    meter: { onSent: ({ type }) => void (count += Number(type === "passed")), onCommitted: () => {} },
  });
  await cluster.advance(10_000);
  await set(cluster, { anti_entropy_interval_ms: 1000 });
  count = 0;
  await cluster.advance(5000);
  assert(count >= 4, `${count} passes in 5 s`);
});
