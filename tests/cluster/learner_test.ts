/**
 * A follower of a strong keyspace loses its directory, and gets the state in a snapshot while clients
 * continue.
 * @module
 */
import { assert } from "@std/assert";
import { print } from "../../scripts/print.ts";
import type { Verdict } from "../../src/checker/verdict.ts";
import { ENTRIES_KEPT_MAX } from "../../src/protocol/limits.ts";
import { RealCluster } from "../harness/real_cluster.ts";
import { agreedLeader, groupOf, LEDGER, LEDGER_ALONE, StrongRun } from "../harness/strong_run.ts";

/** `QUARTET_SNAPSHOT_KEYS=100000` makes the long run. */
const KEYS = Number(Deno.env.get("QUARTET_SNAPSHOT_KEYS") ?? 2000);
const SEED = Number(Deno.env.get("QUARTET_SEED") ?? Date.now() % 1_000_000);

const VALUE = "x".repeat(200);
const WRITERS = 64;
/** The number of requests that measure the rate before the fault. */
const MEASURED_COUNT = 500;
const WITHIN_MS = 30_000 + KEYS * 3;

/** With few keys, the log is kept so short that an empty replica needs a snapshot. */
const SETTINGS: Record<string, number> = KEYS > 2 * ENTRIES_KEPT_MAX
  ? {}
  : { value_bytes_max: 65_536, segment_bytes: 131_072 };

Deno.test(`H17: a wiped follower gets ${KEYS} keys in a snapshot and has a vote again, while clients continue`, async () => {
  // The request timeout is above the default. Why: each put of `fill` must outlast a stall and an election.
  const settings = { ...SETTINGS, request_timeout_ms: 3500 };
  await using cluster = await RealCluster.start({ replicas: 3, keyspace: LEDGER_ALONE, settings });
  const leader = await agreedLeader(cluster);
  await fill(cluster);
  const follower = cluster.ids.find((id) => id !== leader)!;
  const run = new StrongRun({ cluster, seed: SEED, clientCount: 8, keyCount: 20 });
  let [speed, speedMeanwhile, learnedMs] = [0, 0, 0];
  await run.during(async () => {
    speed = await speedDuring(cluster, run, () => run.progress(MEASURED_COUNT));
    await cluster.fault({ kind: "wipe", replicas: [follower] });
    await cluster.restart(follower);
    const beganMs = cluster.nowMs;
    speedMeanwhile = await speedDuring(
      cluster,
      run,
      () =>
        cluster.until(async () => (await groupOf(cluster, follower))?.voter === true, {
          withinMs: WITHIN_MS,
          what: "the wiped replica has a vote again",
        }),
    );
    learnedMs = cluster.nowMs - beganMs;
  });
  const { received_group_snapshot: partCount = 0 } = (await cluster.status(follower))!.counters;
  print(
    `seed ${SEED}: ${KEYS} keys in ${partCount} parts; a vote again after ${
      (learnedMs / 1000).toFixed(1)
    } s; clients made ` +
      `${speed.toFixed(0)} requests a second before, ${speedMeanwhile.toFixed(0)} meanwhile`,
  );
  assert(partCount > 1, "the follower needed no snapshot");
  await cluster.assertConverged({ withinMs: WITHIN_MS });
  let verdict: Verdict | undefined;
  // Makes several attempts. Why: a busy replica may be late with one of hundreds of pages of its versions.
  await cluster.until(async () => (verdict = await cluster.verdict("linearizable")) !== undefined, {
    withinMs: WITHIN_MS,
    what: "all replicas list their versions",
  });
  assert(verdict!.outcome === "ok", verdict!.sentence);
});

async function fill(cluster: RealCluster): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < KEYS) await cluster.put(`filled ${next++}`, VALUE, { keyspace: LEDGER });
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
}

/** The number of successful requests per second during `happen`. */
async function speedDuring(
  cluster: RealCluster,
  run: StrongRun,
  happen: () => Promise<void>,
): Promise<number> {
  const [beganMs, count] = [cluster.nowMs, run.okCount];
  await happen();
  return (run.okCount - count) / (cluster.nowMs - beganMs) * 1000;
}
