/** Deletes all keys of a range, one by one, for the library, HTTP and the command line. @module */
import { counted } from "../base/counted.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { type Failure, isDefinite } from "../protocol/failure.ts";
import { show, wrongField } from "../protocol/fields.ts";
import { type Level, requiredCount } from "../protocol/level.ts";
import type { Receipt } from "../protocol/reply.ts";
import type { WireKey } from "../protocol/request.ts";
import { encodeSession } from "../protocol/tokens.ts";
import { AHEAD_BYTES_MAX, existingKeys, type KeyRange } from "./existing_keys.ts";
import { orThrow, QuartetError } from "./library/quartet_error.ts";
import { type Range, type RangePage, rangePage, type SendScan } from "./ranges.ts";

export interface Deleter {
  readonly send: SendScan;
  /** Deletes a key with all its siblings. Throws `QuartetError`, as `send` may. */
  delete(key: WireKey, options: { readonly level?: Level; readonly session?: string }): Promise<Receipt>;
  /** How many deletes may be started together now. */
  concurrency?(): number;
  /**
   * When this signal is aborted, the deletes in flight finish, no more are started, and the signal's reason is
   * thrown.
   */
  readonly stop?: AbortSignal;
  onProgress?(deleted: number): void;
}

/** How many keys are known to be deleted, and why the work has ended early. */
export interface Deletion {
  readonly deleted: number;
  /** Definite if no key was deleted, and none will be. */
  readonly failure?: Failure;
}

const CONCURRENCY = 256;

/** Like `deleteRange`, but refuses a prefix that would select all keys. */
export async function deletePrefix(
  deleter: Deleter,
  range: Pick<Range, "keyspace" | "prefix" | "level">,
): Promise<Deletion> {
  if (typeof range.prefix !== "string" || range.prefix === "") {
    return { deleted: 0, failure: wrongField("prefix", range.prefix, "text that is not empty") };
  }
  return await deleteRange(deleter, range);
}

/**
 * Deletes every key of the range that exists at the start, and perhaps some keys that are written meanwhile. Stops at
 * the first failure.
 *
 * Without a level, uses the default level of the keyspace, but at least a majority. Without a prefix or a bound,
 * empties the keyspace.
 */
export async function deleteRange(deleter: Deleter, range: KeyRange): Promise<Deletion> {
  const message = boundOutsidePrefix(range);
  if (message !== undefined) return { deleted: 0, failure: { code: "malformed_request", message } };
  let deleted = 0;
  let mayHaveDeleted = false;
  try {
    for await (const { keys, level } of portions(deleter, { ...range, keys_only: true })) {
      deleter.stop?.throwIfAborted();
      // Refuse a number as the upper bound of text keys. The listing compares the bound as text, so `before: 5` would
      // delete the key "10".
      if (typeof range.before === "number" && typeof keys[0] === "string") {
        throw new QuartetError(wrongField("before", range.before, "text, like the keys of this keyspace"));
      }
      const results = await Promise.all(keys.map((key) => deleteKey(deleter, key, level)));
      const failures = results.flatMap((failure) => failure ?? []);
      deleted += keys.length - failures.length;
      mayHaveDeleted = deleted > 0 || !failures.every(isDefinite);
      deleter.onProgress?.(deleted);
      if (failures.length > 0) throw new QuartetError(failures[0]!);
    }
    return { deleted };
  } catch (error) {
    if (!(error instanceof QuartetError)) throw error;
    return { deleted, failure: { ...error.failure, definite: !mayHaveDeleted } };
  }
}

/** The reason to refuse a delete, if one of its bounds lies outside its prefix. */
export function boundOutsidePrefix(
  { prefix, after, before }: Pick<Range, "prefix" | "after" | "before">,
): string | undefined {
  if (prefix === undefined) return undefined;
  const bound = [after, before].find((each) => each !== undefined && !String(each).startsWith(prefix));
  if (bound === undefined) return undefined;
  return `the bound ${show(bound)} does not start with the prefix ${
    show(prefix)
  }, so it would select all keys of the ` +
    `prefix or none; a bound is a whole key, such as ${show(prefix + bound)}`;
}

/** The number of deleted keys, or a failure that says whether the work is half done. */
export function deletedCount(
  { deleted, failure }: Deletion,
  selection: "prefix" | "range" = "prefix",
): Result<number, Failure> {
  if (failure === undefined) return ok(deleted);
  if (isDefinite(failure)) return fail(failure);
  const message = `${failure.message}. The work is incomplete, with at least ${counted(deleted, "key")} ` +
    `deleted; remove the cause, and delete the ${selection} again`;
  return fail({ code: failure.code, message, definite: false });
}

async function* portions(deleter: Deleter, range: Range): AsyncGenerator<{ keys: WireKey[]; level: Level }> {
  const first = await firstPage(deleter.send, range);
  const { level } = first;
  const concurrency = (): number => deleter.concurrency?.() ?? CONCURRENCY;
  // A deletion that gets only a share of the usual concurrency also gets only that share of the memory for reading
  // ahead.
  const aheadBytes = (): number => AHEAD_BYTES_MAX * concurrency() / CONCURRENCY;
  for await (const keys of existingKeys(deleter.send, { ...range, level }, { first, aheadBytes })) {
    while (keys.length > 0) yield { keys: keys.splice(0, concurrency()), level };
  }
}

/**
 * Reads the first page, and thereby chooses the level of the deletion. The page shows the keyspace's default level.
 * If the range names no level and the default is below a majority, the page is read again at `QUORUM`, or at
 * `LINEARIZABLE` if the keyspace is strong and so refuses `QUORUM`.
 */
async function firstPage(send: SendScan, range: Range): Promise<RangePage> {
  const page = orThrow(await rangePage(send, range));
  const isLow = page.level === "ONE" ||
    requiredCount(page.level, page.copies) < requiredCount("QUORUM", page.copies);
  if (range.level !== undefined || !isLow) return page;
  const quorum = await rangePage(send, { ...range, level: "QUORUM" });
  const isStrong = !quorum.ok && quorum.failure.code === "malformed_request";
  return orThrow(isStrong ? await rangePage(send, { ...range, level: "LINEARIZABLE" }) : quorum);
}

async function deleteKey(deleter: Deleter, key: WireKey, level: Level): Promise<Failure | undefined> {
  try {
    const { superseded_by: later } = await deleter.delete(key, { level });
    // The delete has lost to a version from a clock that is ahead. Delete again, in a session that has seen that
    // version, which gives the second delete a later stamp.
    if (later) {
      await deleter.delete(key, { level, session: encodeSession({ stamp: later.stamp, vector: {} }) });
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof QuartetError)) throw error;
    return { ...error.failure, message: `key ${show(key)}: ${error.message}` };
  }
}
