/**
 * Watches keys by sending one `watch` request after another; the caller provides the transport. The watch
 * retries after most failures, on another replica if possible, and reads the current state if changes may
 * have been missed.
 *
 * ```ts
 * const known = new Map();
 * for await (const { changes, isReset } of watchKeys(ports, { prefix: "user:", after: "0" })) {
 *   if (isReset) known.clear();
 *   for (const { key, value } of changes) value === undefined ? known.delete(key) : known.set(key, value);
 * }
 * ```
 *
 * The cursor is taken before the state is read. Why: a change in between is then reported again, and not
 * lost.
 * @module
 */
import type { Result } from "../base/failure.ts";
import { mark } from "../base/mark.ts";
import { parseCursor } from "../protocol/cursor.ts";
import { ERRORS } from "../protocol/error_codes.ts";
import type { Failure } from "../protocol/failure.ts";
import { WATCH_MS_DEFAULT } from "../protocol/limits.ts";
import type { Change, Changes, Reply } from "../protocol/reply.ts";
import type { Request, WireKey } from "../protocol/request.ts";
import { unlessAborted } from "./abort.ts";
import { type Answer, answerTo } from "./ask.ts";
import { scanPages } from "./pages.ts";

/** The keys to watch, and the cursor to begin with. */
export interface WatchOptions {
  readonly keyspace?: string | undefined;
  /** One key. */
  readonly key?: WireKey | undefined;
  /** All keys that start with this text. Without `key` and `prefix`, all keys are watched. */
  readonly prefix?: string | undefined;
  /**
   * Continues after this cursor; "0" begins with the current state. Without `after`, the watch begins with
   * the next change.
   */
  readonly after?: string | undefined;
  /** The usual time between two batches if there are no changes; the replica has a default. */
  readonly waitMs?: number | undefined;
  /** Ends the watch. */
  readonly signal?: AbortSignal | undefined;
}

/** A batch of changes, in order. A batch may be empty, for example after a period without changes. */
export interface WatchBatch {
  readonly changes: readonly Change[];
  /** The cursor to pass as `after` to resume the watch. */
  readonly next: string;
  /**
   * Whether a listing of the current state starts with this batch, because the watch began with "0" or may
   * have missed changes. If so, discard all cached keys before applying the batch.
   */
  readonly isReset: boolean;
  /**
   * Whether the replica may lack the latest changes, because the replica knows no leader of a strong keyspace,
   * has lost most other replicas, or has a full disk.
   */
  readonly isStale: boolean;
}

/** The services that a watch needs. */
export interface WatchPorts {
  /** Sends a request to a replica, and stays with that replica while the replica answers. Never rejects. */
  ask(request: Request): Promise<Result<Reply, Failure>>;
  pause(ms: number): Promise<void>;
  /** A monotonic clock. With it, a watch pauses after a replica has ended it early to make room. */
  nowMs?(): number;
  /** Sends the next request to another replica, because the current replica has failed. */
  turnAway?(): void;
  /** Called when the replica may lack changes that another one has. */
  onStale?(): void;
  /** Called at the first failure that another attempt may fix, and not again until a request succeeds. */
  onFailure?(failure: Failure): void;
}

const PAUSE_MS_MIN = 100;
const PAUSE_MS_MAX = 2000;

/** Watches until the signal is aborted, or until a failure that a retry cannot fix, which is returned. */
export async function* watchKeys(
  ports: WatchPorts,
  options: WatchOptions,
): AsyncGenerator<WatchBatch, Failure | undefined, undefined> {
  const { keyspace, key, prefix, waitMs, signal } = options;
  const asker = new Asker(ports, signal);
  const watch = { op: "watch", keyspace, key, prefix } as const;
  let { after } = options;
  for (;;) {
    const sentMs = ports.nowMs?.() ?? 0;
    const result = await asker.ask({ ...watch, after, wait_ms: waitMs });
    if (result === undefined) return undefined;
    if (result.ok) {
      const { changes, next, maybe_stale } = result.value.changes;
      const waitedMs = (ports.nowMs?.() ?? Infinity) - sentMs;
      const isDisplaced = waitedMs < (waitMs ?? WATCH_MS_DEFAULT) / 2 &&
        !hasNews(result.value.changes, after);
      after = next;
      if (maybe_stale) ports.onStale?.();
      yield { changes, next, isReset: false, isStale: maybe_stale === true };
      // Asking again at once would displace the next watch, and so on without end.
      if (isDisplaced) await unlessAborted(ports.pause(PAUSE_MS_MAX), signal);
    } else if (result.failure.code !== "compacted") return result.failure;
    else {
      mark("watch: the current state read, because changes were missed");
      let end = yield* readState(asker, options);
      while (typeof end === "object" && end.code === "compacted") end = yield* readState(asker, options);
      if (typeof end !== "string") return end;
      after = end;
    }
  }
}

/** Whether an answer has a reason to come early: the first cursor, changes, or a change of `maybe_stale`. */
function hasNews({ changes, maybe_stale }: Changes, after: string | undefined): boolean {
  return after === undefined || changes.length > 0 || parseCursor(after)?.isStale !== (maybe_stale === true);
}

/**
 * Yields the current state. Returns the cursor to continue from, a failure, or undefined after an abort. After
 * `compacted`, the state must be read again from its beginning.
 */
async function* readState(
  asker: Asker,
  { keyspace, key, prefix }: WatchOptions,
): AsyncGenerator<WatchBatch, Failure | string | undefined, undefined> {
  const begun = await asker.ask({ op: "watch", keyspace, key, prefix });
  if (!begun?.ok) return begun?.failure;
  let cursor = begun.value.changes.next;
  let isStale = begun.value.changes.maybe_stale === true;
  let isReset = true;
  let isNumber = typeof key === "number";
  const scan = (
    range: { prefix?: string; after?: WireKey; limit?: number },
  ): Promise<Answer<"scan"> | undefined> =>
    asker.ask({ op: "scan", keyspace, ...range, level: "ONE", watch: cursor });
  const pages = scanPages(async (after) => {
    if (key === undefined) return await scan({ prefix, after });
    if (!isNumber) {
      const page = await scan({ prefix: String(key), limit: 1 });
      if (page?.ok !== false || page.failure.code !== "malformed_request") return page;
      // The key may be a byte key that was given as text.
      isNumber = true;
    }
    return await scan({ after: Number(key) === 0 ? undefined : Number(key) - 1, limit: 1 });
  });
  for await (const page of pages) {
    if (!page.ok) return page.failure;
    const { entries, more } = page.value;
    const isWhole = key !== undefined || !more;
    yield {
      changes: entries.filter((entry) => key === undefined || entry.key === (isNumber ? Number(key) : key)),
      // The cursor stays "0" until the last page. Why: a watch that resumes from an earlier page needs the
      // whole state again.
      next: isWhole ? cursor : "0",
      isReset,
      isStale,
    };
    if (isWhole) return cursor;
    isReset = false;
    // Changes are read between pages. Why: the replica may not keep all changes until the whole state is
    // read. The next page is at least as new as these changes, because that page is read with the cursor
    // after them.
    const passed = await asker.ask({ op: "watch", keyspace, prefix, after: cursor, wait_ms: 0 });
    if (!passed?.ok) return passed?.failure;
    const { changes, next, maybe_stale } = passed.value.changes;
    cursor = next;
    isStale = maybe_stale === true;
    if (changes.length > 0) yield { changes, next: "0", isReset, isStale };
  }
}

/** Repeats a request until an answer arrives or the request cannot succeed. */
class Asker {
  readonly #ports: WatchPorts;
  readonly #signal: AbortSignal | undefined;
  #pauseMs = 0;

  constructor(ports: WatchPorts, signal: AbortSignal | undefined) {
    this.#ports = ports;
    this.#signal = signal;
  }

  /** Resolves to the answer or to a failure that a retry cannot fix; undefined if the signal was aborted. */
  async ask<Op extends "scan" | "watch">(
    request: Request & { readonly op: Op },
  ): Promise<Answer<Op> | undefined> {
    while (this.#signal?.aborted !== true) {
      const result = await unlessAborted(this.#ports.ask(request), this.#signal);
      if (result === undefined) return undefined;
      if (result.ok) this.#pauseMs = 0;
      if (result.ok || isFinal(result.failure)) return answerTo<Op>(request.op, result);
      if (this.#pauseMs === 0) this.#ports.onFailure?.(result.failure);
      this.#pauseMs = Math.min(PAUSE_MS_MAX, Math.max(PAUSE_MS_MIN, 2 * this.#pauseMs));
      this.#ports.turnAway?.();
      await unlessAborted(this.#ports.pause(this.#pauseMs), this.#signal);
    }
    return undefined;
  }
}

/** Whether another attempt is useless: the request was rejected, its cursor is too old, or there is a bug. */
function isFinal({ code, elsewhere }: Failure): boolean {
  return !elsewhere && (code === "compacted" || code === "internal" || [2, 8].includes(ERRORS[code].exit));
}
