/** Chooses the changes that a clean stop saves for the next start. @module */
import { utf8Length } from "../../base/bytes.ts";
import { WATCH_SAVED_BYTES_MAX } from "../../protocol/limits.ts";
import { bytesOf, type KeptChange, type SavedHistory, type WatchHistory } from "./history.ts";

/** Room for the name and the bounds of a history, and for the first line of the file. */
const BOUNDS_BYTES = 200;

/** The newest changes of each history. All get an equal share, and a small one leaves the rest of its share to the others. */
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
  const all = [...history.after(history.since)];
  let since = history.since;
  let bytes = 0;
  for (const change of all.toReversed()) {
    const size = sizeOf(change);
    if (bytes + size > bytesMax) {
      since = change.revision;
      break;
    }
    bytes += size;
  }
  // A revision is saved with all its changes, or not at all.
  const changes = all.filter(({ revision }) => revision > since);
  return { saved: { name: history.name, since, revision: history.revision, changes }, bytes };
}

/** The size in memory or in the file, whichever is greater. In the file a character can take six bytes. */
function sizeOf(change: KeptChange): number {
  return Math.max(bytesOf(change), utf8Length(JSON.stringify(change)) + 1);
}
