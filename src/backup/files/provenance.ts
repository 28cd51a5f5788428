/**
 * Tells whether two backups come from the same cluster. Comparing the clusters' names is not enough, because most
 * local clusters have the same name.
 * @module
 */
import { isFields } from "../../protocol/fields.ts";

/** What a backup records about its cluster, beside the configuration. */
export interface Provenance {
  /** The id that tells the cluster from others of the same name. Absent until the first change of the configuration. */
  readonly identity?: string | undefined;
  /** The epochs of the replicas that answered. */
  readonly epochs: readonly string[];
  /** For a local cluster: the account that owns it, and its cluster file. Both stay the same if the data is wiped. */
  readonly local?: { readonly account: string; readonly file: string } | undefined;
}

/** The first line of a backup, which need not have been verified. */
interface Described {
  readonly configuration?: unknown;
  readonly provenance?: unknown;
}

export function isSameCluster(older: Described, newer: Described): boolean {
  if (clusterNameIn(older) !== clusterNameIn(newer)) return false;
  const a = provenanceIn(older);
  const b = provenanceIn(newer);
  // Fall back to comparing the members, because backups of 0.5.0 and earlier record no provenance.
  if (a === undefined || b === undefined) return membersIn(older) === membersIn(newer);
  const sharesEpoch = a.epochs.some((epoch) => b.epochs.includes(epoch));
  if (a.local && b.local) {
    if (a.local.account !== b.local.account) return false;
    return a.local.file === b.local.file || (sharesEpoch && hasMoved(a.local.file, b.local.file));
  }
  if (a.identity && b.identity) return a.identity === b.identity;
  return sharesEpoch;
}

/**
 * Whether a cluster file was moved: the old path is gone, or links to the new path. This tells a moved cluster from a
 * copy of it. In both cases the data directories keep their epochs, but a copy leaves the original file in place.
 */
function hasMoved(from: string, to: string): boolean {
  try {
    return Deno.realPathSync(from) === to;
  } catch (error) {
    return error instanceof Deno.errors.NotFound;
  }
}

/** Whether a backup can be told from that of another cluster with the same name and addresses. */
export function hasProvenance(backup: Described): boolean {
  return provenanceIn(backup) !== undefined;
}

export function clusterNameIn({ configuration }: Described): string {
  return isFields(configuration) ? String(configuration.cluster) : "";
}

function provenanceIn({ provenance }: Described): Provenance | undefined {
  const isUsable = isFields(provenance) && Array.isArray(provenance.epochs) && provenance.epochs.length > 0;
  return isUsable ? provenance as unknown as Provenance : undefined;
}

function membersIn({ configuration }: Described): string {
  const tables = isFields(configuration) && Array.isArray(configuration.replica) ? configuration.replica : [];
  return tables.filter(isFields).map(({ id, address }) => `${id} ${address}`).sort().join();
}
