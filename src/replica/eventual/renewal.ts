/**
 * Checks a renewal: the put with which `expire` writes a value again that it has read (`client/expire.ts`).
 *
 * A renewal gets a new stamp like any put, so it would undo the writes since that read. The coordinator refuses it
 * if it knows such a write. It cannot know a write that is still on its way from another coordinator.
 *
 * A stamp right after that of the renewed version would lose to those writes too, but is not possible. A replica
 * promises its peers that it issues no more stamps up to its position. They refuse such stamps, remove the
 * tombstones that would beat them, and tell sessions that they have all those writes (`feed/positions.ts`).
 * @module
 */
import { hasExpiredValue } from "../../versions/expiry.ts";
import { decodeRecord } from "../../versions/record.ts";
import { compareVersions } from "../../versions/version.ts";
import type { CollectingCore } from "../tombstones/collecting.ts";
import type { WriteRequest } from "./acknowledgements.ts";
import type { WriteBatches } from "./write_batches.ts";

/** Whether a write renews a value that was replaced or deleted, or has expired. Unsynced writes count too. */
export function isOutdatedRenewal(
  request: WriteRequest,
  core: CollectingCore,
  writeBatches: WriteBatches,
): boolean {
  const { keyspace, key, value, renews } = request;
  if (renews === undefined) return false;
  const storeKey = keyspace.storeKey(key);
  const stored = core.store.get(storeKey);
  // A missing copy may just be late, unless its tombstone can have been removed (HAZARD H14).
  if (stored === undefined && renews.stamp <= core.collecting.deletedUntil(keyspace, key)) return true;
  const records = [...stored ? [stored] : [], ...core.queue.unstoredCopiesOf(storeKey)];
  const versions = [
    ...records.flatMap((record) => decodeRecord(record)),
    ...writeBatches.unstoredOf(request),
  ];
  const nowMs = core.peers.clocks.agreedWallMs();
  return versions.some((version) => {
    const order = compareVersions(version, renews);
    if (order < 0) return false;
    // A later version with the same value is no obstacle, so renewals do not fail each other. With siblings,
    // however, both versions would stay.
    return version.value !== value || hasExpiredValue(version, nowMs) ||
      order > 0 && keyspace.config.siblings;
  });
}
