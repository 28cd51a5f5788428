/**
 * Computes the configuration that an edited cluster file asks for, and checks whether all members ask for the same.
 * @module
 */
import { type ClusterTable, contentHash, isWithout, memberTables } from "../../config/agreed.ts";
import { editsText, placingEdits, withEdits } from "../../config/edits.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { ConfigurationReport } from "../../messages/heartbeat.ts";
import type { Reports } from "./reports.ts";
import { openEdits } from "./baseline.ts";
import type { ConfigurationStart } from "./configuration_start.ts";

/** The edits of a cluster file that are not agreed yet. */
export interface PendingEdit {
  /** The agreed content with all edits of the file. */
  readonly whole: ClusterTable;
  /**
   * The agreed content with only the edits that change members, keyspaces or placement; undefined if there are none.
   */
  readonly placing: ClusterTable | undefined;
  /** A description, for warnings, of the edits that change members, keyspaces or placement. */
  readonly placingText: string;
  /** The hashes of `whole` and `placing`, by which the members compare their files. */
  readonly report: Pick<ConfigurationReport, "edit" | "wish">;
}

/**
 * Applies to the agreed `content` the edits of the cluster file that are not agreed yet. Returns undefined if there
 * are no such edits.
 */
export function pendingEditOf(content: ClusterTable, start: ConfigurationStart): PendingEdit | undefined {
  const edits = openEdits(start);
  if (edits.length === 0) return undefined;
  const placed = placingEdits(edits);
  const whole = withEdits(content, edits);
  const placing = placed.length > 0 ? withEdits(content, placed) : undefined;
  const report = { edit: tableHash(whole), ...(placing && { wish: tableHash(placing) }) };
  return { whole, placing, placingText: editsText(placed), report };
}

/** The content that the files of all remaining members ask for, if any. */
export function contentAskedByAll(
  { whole, placing, report }: PendingEdit,
  peers: readonly ReplicaId[],
  reports: Reports,
): ClusterTable | undefined {
  const staying = peers.filter((id) => !isWithout({ content: placing ?? whole }, id));
  // Require that at least half of the members stay. Otherwise a single wrong file could remove all other members.
  if (2 * (staying.length + 1) < peers.length + 1) return undefined;
  if (staying.every((id) => reports.of(id)?.edit === report.edit)) return whole;
  // If the files differ only in edits that place no keys, such as settings, propose just the edits that place keys.
  // Each replica then applies its other edits locally.
  return staying.every((id) => reports.of(id)?.wish === report.wish) ? placing : undefined;
}

/** A hash that does not depend on the order of the members. */
function tableHash(content: ClusterTable): string {
  const members = memberTables(content).toSorted((a, b) => a.id < b.id ? -1 : 1);
  return contentHash({ ...content, replica: members });
}
