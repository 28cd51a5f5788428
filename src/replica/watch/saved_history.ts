/** Chooses the changes that a clean stop saves for the next start. @module */
import { utf8Length } from "../../base/bytes.ts";
import { WATCH_SAVED_BYTES_MAX } from "../../protocol/limits.ts";
import { bytesOf, type SavedHistory, type WatchHistory } from "./history.ts";
import type { KeptChange } from "./kept_change.ts";

/**
 * The bytes reserved in the file for each history, to cover its name, its range of revisions, and the file's first
 * line.
 */
const BOUNDS_BYTES = 200;

/**
 * The newest changes of each history that together fit into `bytesMax`. Each history gets an equal share of the
 * bytes, and what a small history does not use goes to the larger ones.
 */
export function newestOf(
  histories: readonly WatchHistory[],
  bytesMax: number = WATCH_SAVED_BYTES_MAX,
): SavedHistory[] {
  let leftBytes = bytesMax - BOUNDS_BYTES * histories.length;
  return histories.toSorted((a, b) => a.bytes - b.bytes).map((history, index) => {
    const { saved, bytes } = newestWithin(history, leftBytes / (histories.length - index));
    leftBytes -= bytes;
    return saved;
  });
}

function newestWithin(history: WatchHistory, bytesMax: number): { saved: SavedHistory; bytes: number } {
  const newest: KeptChange[] = [];
  let since = history.since;
  let bytes = 0;
  for (const change of [...history.after(since)].reverse()) {
    const size = sizeOf(change);
    if (bytes + size > bytesMax) {
      since = change.revision;
      break;
    }
    newest.push(change);
    bytes += size;
  }
  // A revision is saved with all its changes, or not at all.
  const changes = newest.filter(({ revision }) => revision > since).map((change) => {
    // Save a large range without its keys if they do not fit, so that only the watches of that range start over.
    const listed = history.withKeys(change);
    const moreBytes = listed === change ? 0 : sizeOf(listed) - sizeOf(change);
    if (bytes + moreBytes > bytesMax) return change;
    bytes += moreBytes;
    return listed;
  }).reverse();
  return { saved: { name: history.name, since, revision: history.revision, changes }, bytes };
}

/**
 * The size of a change in memory or in the file, whichever is greater. The file is JSON, where an escaped character
 * takes up to six bytes.
 */
function sizeOf(change: KeptChange): number {
  return Math.max(bytesOf(change), utf8Length(JSON.stringify(change)) + 1);
}
