/**
 * The cursor of a watch: an opaque string that marks where the watch resumes. Wire format: only append.
 *
 * ```
 * cursor   revision "." history [ "~" ]   "~": the watcher knows that changes may be late
 *        | "0"                            begins with the current state
 * history  16 hex digits                  identifies the numbering of the revisions
 * ```
 * In a strong keyspace a revision is the index of a log entry, so a cursor is usually valid on any replica.
 * In an eventual keyspace each replica counts its own changes, and begins a new history after a restart or
 * after possibly missing changes.
 * @module
 */

/** A parsed cursor. */
export interface Cursor {
  readonly revision: number;
  /** Identifies the history to which the revision number belongs. */
  readonly history: string;
  readonly isStale: boolean;
}

/** A watch from this cursor fails with `compacted`, which makes the client start from the current state. */
export const FIRST_CURSOR = "0";

export function encodeCursor({ revision, history, isStale }: Cursor): string {
  return `${revision}.${history}${isStale ? "~" : ""}`;
}

/** Parses a cursor; undefined if the text is invalid or equals `FIRST_CURSOR`. */
export function parseCursor(text: string): Cursor | undefined {
  const [, digits, history = "", mark] = /^(\d{1,16})\.([0-9a-f]{16})(~?)$/.exec(text) ?? [];
  const revision = Number(digits);
  return Number.isSafeInteger(revision) ? { revision, history, isStale: mark === "~" } : undefined;
}
