/** Tells whether two backups are of one cluster. Its name is not enough: most local clusters have the same. @module */
import { isFields } from "../../protocol/fields.ts";

/** What a backup records about its cluster, beside the configuration. */
export interface Provenance {
  /** Absent until the first change of the configuration. */
  readonly identity?: string | undefined;
  /** The data directories of the replicas that answered. */
  readonly epochs: readonly string[];
  /** The owner and the file of a local cluster, which survive a wipe of its data. */
  readonly local?: { readonly account: string; readonly file: string } | undefined;
}

/** The first line of a backup, which need not have been verified. */
interface Described {
  readonly configuration?: unknown;
  readonly provenance?: unknown;
}

export function isSameCluster(older: Described, newer: Described): boolean {
  if (clusterNameIn(older) !== clusterNameIn(newer)) return false;
  const [a, b] = [provenanceIn(older), provenanceIn(newer)];
  // Backups of 0.5.0 and earlier have only the configuration.
  if (a === undefined || b === undefined) return membersIn(older) === membersIn(newer);
  const sharesEpoch = a.epochs.some((epoch) => b.epochs.includes(epoch));
  if (a.local && b.local) {
    if (a.local.account !== b.local.account) return false;
    return a.local.file === b.local.file || (sharesEpoch && hasMoved(a.local.file, b.local.file));
  }
  if (a.identity && b.identity) return a.identity === b.identity;
  return sharesEpoch;
}

/** Whether the old path is gone, or links to the new one. A copy has the same epochs, but leaves the original in place. */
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
