/**
 * Measures the size of strong keyspaces by scanning them, for the plan of a configuration change. A scan is needed
 * because replicas keep a size estimate only for eventual keyspaces.
 * @module
 */
import { silenceMs } from "../../client/ask.ts";
import { scanPages } from "../../client/pages.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { copiedShare, type Volume } from "../../placement/move_estimates.ts";
import { keyspacesOf } from "../../placement/keyspace.ts";
import { PAGE_COUNT_MAX } from "../../protocol/limits.ts";
import type { Call } from "../text/verb.ts";

/** The time limit for scanning one keyspace. If the scan is cut short, the size is reported as a lower bound. */
const READ_MS = 2000;

/** The sizes of the strong keyspaces that get new replicas, by name. */
export async function strongVolumes(
  call: Call,
  before: ClusterConfig,
  after: ClusterConfig,
): Promise<Map<string, Volume>> {
  const former = keyspacesOf(before);
  const moving = [...keyspacesOf(after).values()].filter((keyspace) => {
    const old = former.get(keyspace.name);
    return old?.config.mode === "strong" &&
      after.members.some(({ id }) => copiedShare(id, old, keyspace) > 0);
  });
  return new Map(
    await Promise.all(moving.map(async ({ name }) => [name, await measure(call, name)] as const)),
  );
}

async function measure(call: Call, keyspace: string): Promise<Volume> {
  const { caller } = call;
  const volume = { keys: 0, bytes: 0 };
  const endMs = caller.clock.nowMs() + READ_MS;
  const scan = { op: "scan", keyspace, level: "ONE", limit: PAGE_COUNT_MAX } as const;
  const limitMs = silenceMs(call, READ_MS);
  const pages = scanPages(async (after) => (await caller.request({ ...scan, after }, limitMs)).result);
  for await (const page of pages) {
    if (!page.ok) break;
    const { entries, more } = page.value;
    volume.keys += entries.length;
    for (const { key, value = "" } of entries) volume.bytes += String(key).length + value.length;
    if (!more) return volume;
    if (caller.clock.nowMs() >= endMs) break;
  }
  return { ...volume, at_least: true };
}
