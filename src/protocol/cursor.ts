/**
 * The cursor of a watch: an opaque string that marks where the watch resumes. Wire format: only append.
 *
 * ```
 * cursor   revision "." history [ inside ] [ "~" ]    "~": the watcher knows that changes may be late
 *        | "0"                                        begins with the current state
 * history  16 hex digits                              identifies the numbering of the revisions
 * inside   "." key in base64url                       the revision deletes a range, and is done up to this key
 *        | ".." position                              the revision is a batch, and so many of its changes are done
 * ```
 * In a strong keyspace a revision is the index of a log entry, so a cursor is usually valid on any replica.
 * In an eventual keyspace each replica counts its own changes, and begins a new history after a restart or
 * after possibly missing changes.
 * @module
 */
import { attempt } from "../base/attempt.ts";
import { decodeText, encodeText } from "../base/bytes.ts";

/** A parsed cursor. */
export interface Cursor {
  readonly revision: number;
  /** Identifies the history to which the revision number belongs. */
  readonly history: string;
  readonly isStale: boolean;
  /** Set inside a range delete: the deletes of greater keys are still to come. A byte key is in decimal. */
  readonly key?: string | undefined;
  /** Set inside a batch: the changes with greater positions are still to come. It counts those of all keys. */
  readonly position?: number | undefined;
}

/** Where a cursor points to in its history. */
export type Place = Pick<Cursor, "revision" | "key" | "position">;

/** A watch from this cursor fails with `compacted`, which makes the client start from the current state. */
export const FIRST_CURSOR = "0";

const BASE64URL = { alphabet: "base64url", omitPadding: true } as const;

export function encodeCursor({ revision, history, isStale, key, position }: Cursor): string {
  const inRange = key === undefined ? "" : `.${encodeText(key).toBase64(BASE64URL)}`;
  const inBatch = position === undefined ? "" : `..${position}`;
  return `${revision}.${history}${inRange}${inBatch}${isStale ? "~" : ""}`;
}

/** Parses a cursor; undefined if the text is invalid or equals `FIRST_CURSOR`. */
export function parseCursor(text: string): Cursor | undefined {
  const [, digits, history = "", key, position, mark] =
    /^(\d{1,16})\.([0-9a-f]{16})(?:\.([\w-]+)|\.\.(\d{1,9}))?(~?)$/.exec(text) ?? [];
  const revision = Number(digits);
  if (!Number.isSafeInteger(revision)) return undefined;
  const cursor = { revision, history, isStale: mark === "~" };
  if (position !== undefined) return { ...cursor, position: Number(position) };
  if (key === undefined) return cursor;
  return attempt(() => ({ ...cursor, key: decodeText(Uint8Array.fromBase64(key, BASE64URL)) }));
}

/** Whether some changes of a cursor's revision are still to come. */
export function isInsideEntry({ key, position }: Place): boolean {
  return key !== undefined || position !== undefined;
}

/** The last revision that lies wholly before a cursor. */
export function completedBy(place: Place): number {
  return isInsideEntry(place) ? place.revision - 1 : place.revision;
}
