/** Fits the keyspaces of a backup to a cluster of another size. @module */
import type { ClusterTable } from "../config/agreed.ts";
import type { KeyspaceConfig } from "../config/keyspace.ts";
import { requiredCount } from "../protocol/level.ts";

/**
 * The TOML table of a keyspace in `content`, adapted to a cluster of `memberCount` members. Limits `replication` to
 * the number of members, and changes the default level to `ALL` if it would need more copies than there are.
 */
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
