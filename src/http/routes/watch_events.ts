/** Encodes the changes of a watch as events that clients can read line by line. @module */
import { Buffer } from "node:buffer";
import type { WatchBatch } from "../../client/watch.ts";
import { encodeCursor, FIRST_CURSOR, parseCursor, type Place } from "../../protocol/cursor.ts";
import type { NumberedChange } from "../../protocol/reply.ts";
import { hasShared, type JsonParts, jsonParts } from "../../transport/codec/shared_json.ts";
import { oneLine, sharedBytes } from "../server/event_stream.ts";

/**
 * Limit on the size of the changes in one event, unless a single group of changes is larger. By default, Go's
 * `bufio.Scanner` gives up at a line of 64 KiB.
 */
const CHANGES_BYTES_MAX = 60 * 1024;

/** Changes that belong in one event, as JSON with commas between them. */
interface Group {
  readonly revision: number | undefined;
  /** The cursor after the group, if that is one change of a range delete or of a batch. */
  readonly inside: Omit<Place, "revision"> | undefined;
  readonly parts: JsonParts[number][];
}

/**
 * The events for a batch that follows the cursor `after`. A large batch becomes several events. Each has a
 * cursor of its own, so that a client that resumes between them neither misses nor repeats a change.
 */
export function* batchEvents(
  batch: WatchBatch,
  after: string | undefined,
): Generator<string | JsonParts, void, undefined> {
  const isListing = batch.isReset || after === FIRST_CURSOR;
  let { isReset } = batch;
  let texts: JsonParts[] = [];
  let bytes = 0;
  let previous: Group | undefined;
  for (const group of groupsOf(batch.changes, { isListing })) {
    const { parts } = group;
    const size = parts.reduce((sum, part) => sum + byteLengthOf(part), 1);
    if (texts.length > 0 && bytes + size > CHANGES_BYTES_MAX) {
      // A client resumes from the cursor `next`. If this event ends in the middle of a listing of the current values,
      // send `FIRST_CURSOR`, which starts the listing again, because no cursor can point into a listing.
      const next = isListing ? FIRST_CURSOR : cursorBetween(previous!, group, batch.next);
      yield eventOf(texts, { ...batch, next, isReset });
      isReset = false;
      texts = [];
      bytes = 0;
    }
    texts.push(parts);
    bytes += size;
    previous = group;
  }
  yield eventOf(texts, { ...batch, isReset });
}

/** The cursor between two groups of a batch whose own cursor is `next`. */
function cursorBetween(previous: Group, group: Group, next: string): string {
  const { history, isStale } = parseCursor(next)!;
  const revision = group.revision!;
  const place = previous.revision === revision
    ? { revision, ...previous.inside }
    : { revision: revision - 1 };
  return encodeCursor({ ...place, history, isStale });
}

/**
 * Groups the changes that must stay in one event: those with the same revision (position in the keyspace's history),
 * such as the writes of a transaction. In a listing of the current values, each value is a group of its own, and so is
 * each change of a range delete or of a batch.
 */
function* groupsOf(
  changes: readonly NumberedChange[],
  { isListing }: { readonly isListing: boolean },
): Generator<Group, void, undefined> {
  let last: Group | undefined;
  for (const change of changes) {
    const { revision } = change;
    const parts = hasShared(change) ? jsonParts((hide) => jsonOf(hide(change))) : [jsonOf(change)];
    const inside = placeInEntry(change);
    const isAlone = inside !== undefined || (isListing && revision === undefined);
    if (last === undefined || isAlone || last.revision !== revision) {
      if (last !== undefined) yield last;
      last = { revision, inside, parts: [...parts] };
    } else last.parts.push(",", ...parts);
  }
  if (last !== undefined) yield last;
}

function placeInEntry({ key, of_range, position }: NumberedChange): Group["inside"] {
  if (of_range) return { key: String(key) };
  return position === undefined ? undefined : { position };
}

function jsonOf({ revision: _, of_range: __, position: ___, ...change }: NumberedChange): string {
  return oneLine(JSON.stringify(change));
}

function byteLengthOf(part: JsonParts[number]): number {
  return typeof part === "string" ? Buffer.byteLength(part) : sharedBytes(part).length;
}

function eventOf(
  changes: readonly JsonParts[],
  { next, isReset, isStale }: Omit<WatchBatch, "changes">,
): string | JsonParts {
  const type = changes.length === 0 && !isReset ? "event: progress\n" : "";
  const reset = isReset ? '"reset":true,' : "";
  const stale = isStale ? ',"maybe_stale":true' : "";
  const parts: JsonParts[number][] = [];
  let text = `${type}id: ${next}\ndata: {${reset}"changes":[`;
  for (const [at, group] of changes.entries()) {
    if (at > 0) text += ",";
    for (const part of group) {
      if (typeof part === "string") text += part;
      else {
        parts.push(text, part);
        text = "";
      }
    }
  }
  text += `],"next":${JSON.stringify(next)}${stale}}\n\n`;
  return parts.length === 0 ? text : [...parts, text];
}
