/** Measures the longest time that a replica computes between its answers to two small gets. @module */
import { setTimeout as sleep } from "node:timers/promises";
import { ClusterClient } from "../../tests/harness/cluster_client.ts";
import type { LocalCluster } from "../../tests/harness/processes.ts";

/** Every replica must have a copy of this keyspace, so that it answers without its peers. */
export const PROBED_KEYSPACE = "probed";

const GET = { op: "get", keyspace: PROBED_KEYSPACE, key: "small", level: "ONE" } as const;
const PAUSE_MS = 2;

/** Runs `work`, and resolves to the longest stall of any replica meanwhile, in milliseconds of CPU time. */
export async function longestStallMs(cluster: LocalCluster, work: () => Promise<unknown>): Promise<number> {
  using client = new ClusterClient(cluster, 60_000);
  let isOver = false;
  let longestMs = 0;
  const probe = async (id: string): Promise<void> => {
    let lastMs = cpuMsOf(cluster.pid(id));
    for (; !isOver; await sleep(PAUSE_MS)) {
      const result = await client.ask(id, GET);
      if (!result.ok && result.failure.code === "connection_lost") throw new Error(result.failure.message);
      const nowMs = cpuMsOf(cluster.pid(id));
      longestMs = Math.max(longestMs, nowMs - lastMs);
      lastMs = nowMs;
    }
  };
  await Promise.all([...cluster.ids.map(probe), work().finally(() => isOver = true)]);
  return longestMs;
}

/** The CPU time of the main thread. Unlike the clock, it leaves out the time in which other processes run. */
function cpuMsOf(pid: number): number {
  return Number(Deno.readTextFileSync(`/proc/${pid}/task/${pid}/schedstat`).split(" ")[0]) / 1e6;
}
