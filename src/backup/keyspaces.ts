/** Fits the keyspaces of a backup to a cluster of another size. @module */
import type { ClusterTable } from "../config/agreed.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import { requiredCount } from "../protocol/level.ts";

/** The table of a keyspace in `content`, with no more copies than members, and a default level that they can meet. */
export function fittedTable(
  content: ClusterTable,
  { name, defaultLevel }: KeyspaceConfig,
  memberCount: number,
): ClusterTable {
  const table = (content.keyspace as Record<string, ClusterTable>)[name]!;
  const copies = Math.min(memberCount, Number(table.replication ?? Infinity));
  return {
    ...table,
    ...(table.replication !== undefined && { replication: copies }),
    ...(requiredCount(defaultLevel, copies) > copies && { default_level: "ALL" }),
  };
}
