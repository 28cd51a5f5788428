/**
 * Corrects advice with which a replica would give up a copy. Up to version 0.7.0, a replica overlooks that it alone has
 * some keys, and that a former replica still has a strong keyspace. The statuses of all members show both.
 * @module
 */
import { heldCounters } from "../placement/copies.ts";
import { withoutNoCopyReason } from "../protocol/older_sentences.ts";
import { keptElsewhere, leftOutAlone, restoreAll } from "../protocol/only_copies.ts";
import { beginEmpty, type Remedy } from "../protocol/remedy.ts";
import type { Status } from "../protocol/status.ts";
import { groupsOf, hasUsableCopy } from "./groups.ts";

export function withWiderView(statuses: readonly Status[]): Status[] {
  return statuses.map((status) =>
    status.remedies === undefined ? status : withOnlyCopies(withKeptCopies(status, statuses))
  );
}

/** Whether a remedy is the restore that keeps a directory which has missed deletes. */
export function isRestoreOfAll({ text }: Remedy): boolean {
  return text === restoreAll([]).text;
}

function withKeptCopies(status: Status, statuses: readonly Status[]): Status {
  let { remedies = [], reason } = status;
  for (const [keyspace, members] of groupsOf(statuses)) {
    const keepers = members.filter(hasUsableCopy).map(({ id }) => id);
    const { loses } = beginEmpty(status.id, keyspace);
    if (keepers.length === 0 || !remedies.some((remedy) => remedy.loses === loses)) continue;
    remedies = remedies.filter((remedy) => remedy.loses !== loses);
    reason &&= withoutNoCopyReason(reason, keyspace, keptElsewhere(keyspace, keepers));
  }
  return { ...status, remedies, reason };
}

function withOnlyCopies(status: Status): Status {
  const { id, directory, peers, remedies = [] } = status;
  if (directory !== "left out" || remedies.some(isRestoreOfAll)) return status;
  const keyspaces = singleCopiesOn(status);
  if (keyspaces.length === 0) return status;
  const absent = peers.filter(({ alive }) => !alive).map((peer) => peer.id);
  const restore = restoreAll([id, ...peers.map((peer) => peer.id)]);
  return {
    ...status,
    reason: leftOutAlone(id, keyspaces, absent),
    remedies: absent.length === 0 ? [restore, ...remedies] : remedies.filter(({ loses }) => !loses),
  };
}

/** The keyspaces with one copy of each key, of which this replica has data. */
function singleCopiesOn({ digest = {}, counters, groups = [] }: Status): string[] {
  return Object.entries(digest)
    .filter(([, placement]) => placement.split(" ").includes("replication=1"))
    .map(([field]) => field.slice("keyspace.".length))
    .filter((name) =>
      (counters[heldCounters(name).keys] ?? 0) > 0 ||
      groups.some(({ keyspace, last }) => keyspace === name && last > 0)
    );
}
