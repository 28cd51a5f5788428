/** Measures strong keyspaces for the plan of a change. Replicas keep an estimate only for eventual ones. @module */
import type { ClusterConfig } from "../../config/cluster.ts";
import { copiedShare, type Volume } from "../../placement/copies.ts";
import { keyspacesOf } from "../../placement/keyspace.ts";
import type { WireKey } from "../../protocol/request.ts";
import { PAGE_COUNT_MAX } from "../../protocol/limits.ts";
import type { Call } from "../text/verb.ts";

/** The time for reading one keyspace. */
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

async function measure({ caller }: Call, keyspace: string): Promise<Volume> {
  const volume = { keys: 0, bytes: 0 };
  let after: WireKey | undefined;
  for (const endMs = caller.clock.nowMs() + READ_MS; caller.clock.nowMs() < endMs;) {
    const { result } = await caller.request({
      op: "scan",
      keyspace,
      level: "ONE",
      limit: PAGE_COUNT_MAX,
      after,
    }, READ_MS);
    if (!result.ok || result.value.kind !== "page") break;
    const { entries, more, last } = result.value.page;
    volume.keys += entries.length;
    for (const { key, value = "" } of entries) volume.bytes += String(key).length + value.length;
    if (!more) return volume;
    after = last;
  }
  return { ...volume, at_least: true };
}
