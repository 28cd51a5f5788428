/** Encodes the changes of a watch as events that clients can read line by line. @module */
import { Buffer } from "node:buffer";
import type { WatchBatch } from "../../client/watch.ts";
import { encodeCursor, FIRST_CURSOR, parseCursor } from "../../protocol/cursor.ts";
import type { NumberedChange } from "../../protocol/reply.ts";
import { oneLine } from "../server/event_stream.ts";

/**
 * Limit on the size of the changes in one event, unless a single group of changes is larger. By default, Go's
 * `bufio.Scanner` gives up at a line of 64 KiB.
 */
const CHANGES_BYTES_MAX = 60 * 1024;

/** Changes that belong in one event, as JSON with commas between them. */
interface Group {
  readonly revision: number | undefined;
  text: string;
}

/**
 * The events for a batch that follows the cursor `after`. A large batch becomes several events. Each has a
 * cursor of its own, so that a client that resumes between them neither misses nor repeats a change.
 */
export function* batchEvents(
  batch: WatchBatch,
  after: string | undefined,
): Generator<string, void, undefined> {
  const isListing = batch.isReset || after === FIRST_CURSOR;
  let { isReset } = batch;
  let texts: string[] = [];
  let bytes = 0;
  for (const { revision, text } of groupsOf(batch.changes, { isListing })) {
    const size = Buffer.byteLength(text) + 1;
    if (texts.length > 0 && bytes + size > CHANGES_BYTES_MAX) {
      // A client resumes from the cursor `next`. If this event ends in the middle of a listing of the current values,
      // send `FIRST_CURSOR`, which starts the listing again, because no cursor can point into a listing.
      const next = isListing
        ? FIRST_CURSOR
        : encodeCursor({ ...parseCursor(batch.next)!, revision: revision! - 1 });
      yield eventOf(texts, { ...batch, next, isReset });
      isReset = false;
      texts = [];
      bytes = 0;
    }
    texts.push(text);
    bytes += size;
  }
  yield eventOf(texts, { ...batch, isReset });
}

/**
 * Groups the changes that must stay in one event: those with the same revision (position in the keyspace's history),
 * such as the writes of a transaction. If the watch was forwarded to another replica, its changes have no revisions,
 * and so form a single group. In a listing of the current values, each value is a group of its own.
 */
function groupsOf(
  changes: readonly NumberedChange[],
  { isListing }: { readonly isListing: boolean },
): Group[] {
  const groups: Group[] = [];
  for (const { revision, ...change } of changes) {
    const text = oneLine(JSON.stringify(change));
    const last = groups.at(-1);
    const isAlone = isListing && revision === undefined;
    if (last === undefined || isAlone || last.revision !== revision) groups.push({ revision, text });
    else last.text += `,${text}`;
  }
  return groups;
}

function eventOf(
  changes: readonly string[],
  { next, isReset, isStale }: Omit<WatchBatch, "changes">,
): string {
  const type = changes.length === 0 && !isReset ? "event: progress\n" : "";
  const reset = isReset ? '"reset":true,' : "";
  const stale = isStale ? ',"maybe_stale":true' : "";
  return `${type}id: ${next}\ndata: {${reset}"changes":[${changes.join()}],"next":${
    JSON.stringify(next)
  }${stale}}\n\n`;
}
