/**
 * Reads what is left of a keyspace that cannot be scanned, because some keys have no live replica. Asks each live
 * replica for its local copies, and merges them by key. The newest version wins, unless the keyspace keeps
 * siblings.
 * @module
 */
import { orThrow } from "../client/library/quartet_error.ts";
import { inspectPages } from "../client/pages.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import type { Held, Sibling } from "../protocol/reply.ts";
import { type Cluster, sendPatiently } from "./cluster.ts";
import { type BackupEntry, type Entries, paired } from "./entry.ts";

/** Yields the entries that the live replicas have. Throws `QuartetError` if one of them fails meanwhile. */
export async function* remainsOf(
  cluster: Cluster,
  { name, siblings }: KeyspaceConfig,
): AsyncGenerator<BackupEntry[]> {
  const copies = cluster.live.map((replica) => copiesOf(cluster, replica, name));
  for await (const batch of copies.reduce(joined)) {
    yield batch.flatMap(({ key, versions }) => {
      const sorted = versions.toSorted((a, b) => b.stamp - a.stamp || (a.origin < b.origin ? 1 : -1));
      const values = (siblings ? sorted : sorted.slice(0, 1))
        .flatMap(({ value, expires_ms }) => value === undefined ? [] : [{ value, expires_ms }]);
      return values.length === 0 ? [] : [{ key, values, written_ms: sorted[0]!.wall_ms }];
    });
  }
}

async function* copiesOf(cluster: Cluster, replica: string, keyspace: string): Entries<Held> {
  const pages = inspectPages((after) =>
    sendPatiently(cluster, { op: "inspect", keyspace, after }, { replica })
  );
  for await (const page of pages) yield orThrow(page).entries;
}

async function* joined(left: Entries<Held>, right: Entries<Held>): Entries<Held> {
  for await (const pairs of paired(left, right)) {
    yield pairs.map(([a, b]) => {
      if (a === undefined || b === undefined) return a ?? b;
      const isNew = ({ stamp, origin }: Sibling): boolean =>
        !a.versions.some((known) => known.stamp === stamp && known.origin === origin);
      return { key: a.key, versions: [...a.versions, ...b.versions.filter(isNew)] };
    });
  }
}
