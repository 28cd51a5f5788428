/** Finds the keys that would be lost with this directory. `start/last_copy.ts` refuses `--rebuild` for them. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { dataRange } from "../../placement/store_keys.ts";
import type { Core } from "../core/core.ts";

/**
 * The keyspaces that have data here, and some of whose keys no other complete replica has. A peer that is down counts
 * as complete, because starting it may be all that is needed. `dropped` lists the dropped keyspaces that had one copy
 * of each key.
 */
export function onlyCopiesIn(
  { selfId, peers, store }: Core,
  keyspaces: Iterable<Keyspace>,
  dropped: readonly string[],
): string[] {
  const isAloneIn = (keyspace: Keyspace): boolean => {
    // In a strong keyspace, count a recovering peer too. It may only be fetching eventual keys, and have a sound Raft
    // copy.
    const hasCopy = (id: ReplicaId): boolean =>
      id !== selfId && (keyspace.config.mode === "strong" || !peers.isAlive(id) || peers.isCounted(id));
    return keyspace.replicasAfter(undefined).some((ids) => ids.includes(selfId) && !ids.some(hasCopy));
  };
  return [...[...keyspaces].filter(isAloneIn).map(({ name }) => name), ...dropped].filter((name) => {
    const page = store.scan({ ...dataRange(name), countMax: 1, bytesMax: 1 });
    return page.entries.length > 0 || page.next !== undefined;
  });
}
