/**
 * Keeps a replica whose cluster file lists only itself, a *lone file*, from having peers.
 *
 * With an empty data directory, such a replica knows of no peer to ask. It would begin a second cluster, and
 * acknowledge writes alone that its real cluster never gets. Any other id in the file prevents that, even that of a
 * removed member, because a new directory then waits for a peer to confirm that the cluster is new.
 *
 * So a replica with a lone file neither adds a member, nor joins a cluster, nor starts in one (`start/lone_file.ts`).
 * @module
 */
import type { Result } from "../../base/failure.ts";
import { advised, type Problem } from "../../base/problem.ts";
import { type ClusterTable, memberTables } from "../../config/agreed.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";

/** Which members a replica's cluster file lists now. An operator may have edited the file since the start. */
export interface Listing {
  /** The path of the file, if it is known. */
  readonly path?: string | undefined;
  /** The ids in the file, or why it cannot be read. */
  readonly ids: Result<readonly ReplicaId[], string>;
  /** The content of the file, unless it cannot be read. */
  readonly content?: ClusterTable | undefined;
  /** Only in a local cluster: the data directory with which `--local` runs a replica. */
  readonly localDirectoryOf?: ((id: ReplicaId) => string) | undefined;
}

/** The `[[replica]]` tables of all members but `id`. */
export function peerTables(content: ClusterTable, id: ReplicaId): ReturnType<typeof memberTables> {
  return memberTables(content).filter((table) => table.id !== id);
}

/** Why the replica `id`, with this file, must not be in a cluster with the members of `content`; undefined if it may. */
export function listingProblem(id: ReplicaId, listing: Listing, content: ClusterTable): Problem | undefined {
  const { path, ids, localDirectoryOf } = listing;
  const peers = peerTables(content, id);
  if (peers.length === 0) return undefined;
  if (!ids.ok) {
    return advised(
      `${id} cannot check that its cluster file lists another member: ${ids.failure}`,
      "correct that",
    );
  }
  if (ids.value.some((listed) => listed !== id)) return undefined;
  const cause =
    `the cluster file of ${id} lists only ${id}, so ${id} would begin a second cluster if it lost its data`;
  const tables = peers.map((table) => `a [[replica]] table with the lines ${linesOf(table)}`).join(", and ");
  const edit = `add to the end of ${path ?? "that file"} ${tables}`;
  if (localDirectoryOf === undefined) return advised(cause, edit);
  const places = peers.map((peer) => `of ${peer.id} in ${localDirectoryOf(peer.id)}`).join(", and ");
  const handOver =
    "quartet replica --local runs every replica of its file from its next start on, so hand each member and its data to " +
    `--local: it expects the data ${places}. If a member has its data elsewhere, stop it and move the data there`;
  return advised(cause, `${handOver}. Then ${edit}`);
}

/** The lines of a table as one phrase. A member has only strings and lists of them, which TOML writes as JSON does. */
function linesOf(table: ClusterTable): string {
  return Object.entries(table).map(([key, value]) => `${key} = ${JSON.stringify(value)}`).join(" and ");
}
