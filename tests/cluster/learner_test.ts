/**
 * A follower of a strong keyspace loses its directory, and gets the state in a snapshot while clients
 * continue.
 * @module
 */
import { assert } from "@std/assert";
import { join } from "@std/path";
import { ENTRIES_KEPT_MAX } from "../../src/protocol/limits.ts";
import { leaderOf } from "../harness/fault_run.ts";
import { withLogs } from "../harness/processes.ts";
import { RealCluster } from "../../src/testing/real_cluster.ts";
import { untilMoreWritten, WorkloadProcess } from "../harness/workload_process.ts";

/** `QUARTET_SNAPSHOT_KEYS=100000` makes the long run. */
const KEYS = Number(Deno.env.get("QUARTET_SNAPSHOT_KEYS") ?? 2000);

const VALUE = "x".repeat(200);
const WRITERS = 64;
const WITHIN_MS = 30_000 + KEYS * 3;

/** With few keys, the log is kept so short that an empty replica needs a snapshot. */
const SETTINGS: Record<string, number> = KEYS > 2 * ENTRIES_KEPT_MAX
  ? {}
  : { value_bytes_max: 65_536, segment_bytes: 131_072 };

Deno.test(`H17: a wiped follower gets ${KEYS} keys in a snapshot and has a vote again, while clients continue`, async () => {
  // The request timeout is above the default. Why: each put of `fill` must outlast a stall and an election.
  const settings = { ...SETTINGS, request_timeout_ms: 3500 };
  await using cluster = await RealCluster.start({
    replicas: 3,
    keyspace: { ledger: { mode: "strong", keys: "text" } },
    settings,
  });
  await withLogs(cluster, async () => {
    await fill(cluster);
    const history = join(cluster.directory, "history.ndjson");
    await using workload = new WorkloadProcess(cluster.config, history);
    await untilMoreWritten(history, 50);
    const [leader] = await leaderOf(cluster);
    const follower = cluster.ids.find((id) => id !== leader)!;
    await cluster.fault({ kind: "wipe", replicas: [follower] });
    await cluster.restart(follower);
    await cluster.until(async () => (await cluster.status(follower))?.groups?.[0]?.voter === true, {
      withinMs: WITHIN_MS,
      what: "the wiped replica has a vote again",
    });
    const { received_group_snapshot: partCount = 0 } = (await cluster.status(follower))!.counters;
    assert(partCount > 1, "the follower needed no snapshot");
    await untilMoreWritten(history, 50);
    await workload.assertJudged("linearizable");
    await cluster.assertConverged({ withinMs: WITHIN_MS });
  });
});

async function fill(cluster: RealCluster): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < KEYS) await cluster.put(`filled ${next++}`, VALUE);
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
}
