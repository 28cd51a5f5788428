/**
 * Advice for a replica whose cluster file lists only itself, although its cluster has grown.
 *
 * With an empty data directory, such a replica knows of no peer to ask. It begins a new cluster, and acknowledges
 * writes alone until a peer connects. Only a corrected file prevents that.
 * @module
 */
import { memberTables } from "../config/agreed.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Agreed } from "../protocol/agreed.ts";

/** What to do about the file of `id`, which lacks the members `others`, and why. */
export function loneFileAdvice(id: ReplicaId, others: readonly ReplicaId[]): string {
  const tables = others.length === 1 ? "table" : "tables";
  return `copy the [[replica]] ${tables} of ${others.join(" ")} from the output of quartet client config ` +
    `to the end of that file; otherwise ${id} begins a new cluster if it loses its data, ` +
    "and acknowledges writes that the other members lack";
}

/** The warning for a start of `id` with this cluster file; undefined if the file needs no correction. */
export function loneFileWarning(
  id: ReplicaId,
  file: ClusterConfig,
  { content }: Pick<Agreed, "content">,
): string | undefined {
  if (file.isFromEnvironment) return undefined;
  // Give no advice in a local cluster. `--local` runs every replica in the file, and so would start the added members
  // a second time, with empty data directories.
  if (file.local?.mark !== undefined) return undefined;
  if (file.members.some((member) => member.id !== id)) return undefined;
  const members = memberTables(content).map((table) => String(table.id));
  const others = members.filter((member) => member !== id);
  if (!members.includes(id) || others.length === 0) return undefined;
  return `the cluster file lists only ${id}: ${loneFileAdvice(id, others)}`;
}
