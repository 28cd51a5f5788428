/**
 * Lists and deletes the keys of a range, for the library, HTTP and the command line, where a `delete_range` request
 * cannot. In a strong keyspace below `BULK_FORMAT` many keys share a transaction. In an eventual one each key has its own delete, and the sender joins those that start together
 * (`library/joining.ts`).
 * @module
 */
import { utf8Length } from "../base/bytes.ts";
import { counted } from "../base/counted.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { type Failure, isDefinite } from "../protocol/failure.ts";
import { show, wrongField } from "../protocol/fields.ts";
import { type Level, requiredCount } from "../protocol/level.ts";
import { TRANSACTION_PARTS_MAX } from "../protocol/limits.ts";
import { boundOutsidePrefix } from "../protocol/range_bounds.ts";
import type { Receipt } from "../protocol/reply.ts";
import type { WireKey } from "../protocol/request.ts";
import { encodeSession } from "../protocol/tokens.ts";
import { AHEAD_BYTES_MAX, existingKeys, type KeyRange } from "./existing_keys.ts";
import { orThrow, QuartetError } from "./library/quartet_error.ts";
import { type Range, type RangePage, rangePage, restOf, type SendScan } from "./ranges.ts";

export interface Deleter {
  readonly send: SendScan;
  /** Deletes a key with all its siblings. Throws `QuartetError`, as `send` may. */
  delete(key: WireKey, options: { readonly level?: Level; readonly session?: string }): Promise<Receipt>;
  /** Runs deletes as one transaction. Throws `QuartetError`. If absent, each key has its own request. */
  transact?(then: readonly { readonly op: "delete"; readonly key: WireKey }[]): Promise<unknown>;
  /** Repeats a delete or a transaction while it fails temporarily. */
  persist?<T>(attempt: () => Promise<T>): Promise<T>;
  /** How many deletes of single keys may be started together now. */
  concurrency?(): number;
  /**
   * When this signal is aborted, the deletes in flight finish, no more are started, and the signal's reason is
   * thrown.
   */
  readonly stop?: AbortSignal;
  onProgress?(deleted: number): void;
  /**
   * If set, only a part of a long range is deleted, from its greatest key down, so that a writer of ascending keys
   * cannot prolong the work of all parts. Called after each page with the key before which the rest of the range lies, if there is a rest.
   */
  onPart?(last: WireKey | undefined): void;
}

/** How many keys are known to be deleted, and why the work has ended early. */
export interface Deletion {
  readonly deleted: number;
  /** Definite if no key was deleted, and none will be. */
  readonly failure?: Failure;
}

const CONCURRENCY = 256;

/** A key costs less in a shared request, so this many times as many keys may be deleted together. */
const JOINED_TIMES = 4;

/** The most pages in a part of a range; see `Deleter.onPart`. */
const PART_PAGES_MAX = 64;

/** The keys of one transaction take at most this many bytes as JSON, so that it fits into any `line_bytes_max`. */
const TRANSACTION_BYTES_MAX = 32 * 1024;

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
    const listed = { ...range, keys_only: true, ...deleter.onPart && { reverse: true as const } } as const;
    const first = await firstPage(deleter.send, listed);
    const deletes = new KeyDeletes(deleter, first.level);
    for await (const keys of portions(deleter, { ...listed, level: first.level }, { first, deletes })) {
      deleter.stop?.throwIfAborted();
      // Refuse a number as the upper bound of text keys. The listing compares the bound as text, so `before: 5` would
      // delete the key "10".
      if (typeof range.before === "number" && typeof keys[0] === "string") {
        throw new QuartetError(wrongField("before", range.before, "text, like the keys of this keyspace"));
      }
      const failures = await deletes.run(keys);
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

/** Yields the keys that are deleted together. */
async function* portions(
  deleter: Deleter,
  range: Range,
  { first, deletes }: { readonly first: RangePage; readonly deletes: KeyDeletes },
): AsyncGenerator<WireKey[]> {
  const concurrency = (): number => deleter.concurrency?.() ?? CONCURRENCY;
  // A deletion that gets only a share of the usual concurrency also gets only that share of the memory for reading
  // ahead.
  const aheadBytes = (): number => AHEAD_BYTES_MAX * concurrency() / CONCURRENCY;
  const pages = deleter.onPart
    ? pagesOfPart(deleter, range, first)
    : existingKeys(deleter.send, range, { first, aheadBytes });
  for await (const keys of pages) {
    while (keys.length > 0) yield keys.splice(0, concurrency() * deletes.times);
  }
}

/** Yields the keys of each page. Requires: the caller has deleted them before it asks for more. */
async function* pagesOfPart(deleter: Deleter, range: Range, first: RangePage): AsyncGenerator<WireKey[]> {
  let page = first;
  for (let count = 1;; count++) {
    yield page.entries.map(({ key }) => key);
    deleter.onPart!(page.more ? page.last : undefined);
    if (!page.more || count === PART_PAGES_MAX) return;
    page = orThrow(await rangePage(deleter.send, restOf(range, page.last)));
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

/** Deletes keys with as few requests as the keyspace accepts. */
class KeyDeletes {
  /** The most keys in one request. It falls when a transaction is refused. */
  #keysMax: number;
  /** Whether the last receipt had no context and no session, and so shows that the deletes can be joined. */
  #isPlain = false;
  readonly #deleter: Deleter;
  readonly #level: Level;

  constructor(deleter: Deleter, level: Level) {
    this.#deleter = deleter;
    this.#level = level;
    // Only a strong keyspace accepts the level `LINEARIZABLE`.
    const canJoin = level === "LINEARIZABLE" && deleter.transact !== undefined;
    this.#keysMax = canJoin ? TRANSACTION_PARTS_MAX : 1;
  }

  /** By how much to multiply the number of keys that are deleted together. */
  get times(): number {
    return this.#isPlain ? JOINED_TIMES : Math.min(JOINED_TIMES, this.#keysMax);
  }

  /** Sends all requests at once. Resolves to one failure for each key that is not known to be deleted. */
  async run(keys: readonly WireKey[]): Promise<Failure[]> {
    return (await Promise.all(partsOf(keys, this.#keysMax).map((part) => this.#runPart(part)))).flat();
  }

  async #runPart(keys: readonly WireKey[]): Promise<Failure[]> {
    const attempt = (): Promise<boolean> => keys.length === 1 ? this.#delete(keys[0]!) : this.#transact(keys);
    try {
      const isDeleted = await (this.#deleter.persist?.(attempt) ?? attempt());
      return isDeleted ? [] : await this.run(keys);
    } catch (error) {
      if (!(error instanceof QuartetError)) throw error;
      const others = keys.length === 1 ? "" : ` and ${keys.length - 1} more`;
      const failure = { ...error.failure, message: `key ${show(keys[0])}${others}: ${error.message}` };
      return keys.map(() => failure);
    }
  }

  async #delete(key: WireKey): Promise<true> {
    const level = this.#level;
    const { superseded_by: later, context, session } = await this.#deleter.delete(key, { level });
    this.#isPlain = level !== "LINEARIZABLE" && context === undefined && session === undefined;
    // The delete has lost to a version from a clock that is ahead. Delete again, in a session that has seen that
    // version, which gives the second delete a later stamp.
    if (later) {
      await this.#deleter.delete(key, { level, session: encodeSession({ stamp: later.stamp, vector: {} }) });
    }
    return true;
  }

  /** Resolves to false, and lowers `keysMax`, if the transaction does not fit into `value_bytes_max`. */
  async #transact(keys: readonly WireKey[]): Promise<boolean> {
    try {
      await this.#deleter.transact!(keys.map((key) => ({ op: "delete", key })));
      return true;
    } catch (error) {
      if (!(error instanceof QuartetError) || !isDefinite(error.failure)) throw error;
      if (error.code !== "too_large") throw error;
      this.#keysMax = Math.min(this.#keysMax, Math.ceil(keys.length / 2));
      return false;
    }
  }
}

/** Splits keys into the lists that share a request. */
function partsOf(keys: readonly WireKey[], keysMax: number): WireKey[][] {
  if (keysMax === 1) return keys.map((key) => [key]);
  const parts: WireKey[][] = [];
  let bytes = 0;
  for (const key of keys) {
    const keyBytes = utf8Length(JSON.stringify(key));
    const part = parts.at(-1);
    if (part !== undefined && part.length < keysMax && bytes + keyBytes <= TRANSACTION_BYTES_MAX) {
      part.push(key);
      bytes += keyBytes;
    } else {
      parts.push([key]);
      bytes = keyBytes;
    }
  }
  return parts;
}
