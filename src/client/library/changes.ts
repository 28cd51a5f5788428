/** Watches keys for applications, and yields the changes from `client/watch.ts` one at a time. @module */
import { FIRST_CURSOR } from "../../protocol/cursor.ts";
import type { Change, NumberedChange } from "../../protocol/reply.ts";
import type { WireKey } from "../../protocol/request.ts";
import { onAbort } from "../../base/abort.ts";
import { warnOnceOf } from "../warning.ts";
import { cursorsOf, watchKeys, type WatchPorts } from "../watch.ts";
import type { Calls } from "./calls.ts";
import { QuartetError } from "./quartet_error.ts";
import { type IsEventual, WatchBuffer } from "./watch_buffer.ts";
import { isTemporary } from "./retry_policy.ts";
import { leaderProbe } from "./keyspaces.ts";

/** The keys to watch. No callback is awaited, so an async one must catch its own errors. */
export interface WatchOptions {
  /** One key. */
  readonly key?: WireKey;
  /** All keys that start with this text. Without `key` and `prefix`, all keys are watched. */
  readonly prefix?: string;
  /**
   * "0" begins with the current state, as if each key had just changed. Without `after`, the watch begins
   * with the next change. The cursor of a change, or one from `onProgress`, continues an earlier watch.
   * In the second argument of `watch`, a value that is no cursor causes a warning, and counts as "0". One that means
   * no position or a time, such as `null`, "", "now" or a `Date`, counts as absent.
   */
  readonly after?: string;
  /** With `false`, a write is not reported if it leaves an expiring key with the value that was reported last. */
  readonly renewals?: boolean;
  /** Ends the watch, which then yields nothing more. */
  readonly signal?: AbortSignal;
  /**
   * Called before the watch reports the current state: at the start with `after: "0"`, and whenever changes
   * may have been missed. The application should then discard all cached keys. The watch does not wait for a
   * returned promise, and warns of it once.
   */
  readonly onReset?: () => void;
  /**
   * Called when the loop has taken a whole batch of changes and asks for more, and every few seconds without changes. If
   * `signal` or `close` cuts a batch of a strong keyspace, and the loop asks for another change, a last call covers the
   * whole writes and transactions before the last change taken. Save its cursor only once the changes taken are done.
   */
  readonly onProgress?: (progress: WatchProgress) => void;
  /** Called when no replica can serve the watch. The watch keeps trying, then calls `onProgress` again. */
  readonly onFailure?: (error: QuartetError) => void;
}

/** A change that a watch yields. */
export interface WatchChange extends Change {
  /**
   * Save this once the change and all earlier ones are done, and pass it as `after` to resume. Several changes may share
   * a cursor, and then come again. It is not enumerable, so `{ ...change }` and `JSON.stringify` leave it out.
   * A watch always sets it; it is optional so that such a copy has the same type.
   */
  readonly cursor?: string;
}

/** The position of a watch. */
export interface WatchProgress {
  /** The cursor after all changes so far. Pass it as `after` to resume the watch, also in another process. */
  readonly next: string;
  /** Set if changes may come late, because the replica has lost the leader or most others, or has a full disk. */
  readonly maybe_stale?: true;
}

/**
 * Starts a watch immediately. This function is not a generator. Why: a generator does not run until its first
 * `next` call.
 */
export function watchChanges(
  calls: Calls,
  keyspace: string | undefined,
  options: WatchOptions,
): AsyncGenerator<WatchChange, void, void> {
  const { onFailure, signal, key, prefix, after } = options;
  const end = new AbortController();
  for (const each of [signal, calls.draining, calls.closed]) {
    onAbort(
      end.signal,
      onAbort(each, () => end.abort()),
    );
  }
  const buffer = new WatchBuffer(calls, () => modeFinder(calls, keyspace));
  onAbort(end.signal, () => buffer.discard());
  // The watch has its own coordinator. Why: in an eventual keyspace, a watch must start over whenever its
  // coordinator changes.
  const batches = watchKeys({
    ...watchPorts(calls.apart()),
    wantsRevisions: true,
    needsAnswerNow: () => buffer.isRefreshing,
    hasRoomForPage: () => buffer.hasRoomForPage(),
    onFailure: (failure) => buffer.isEmpty ? onFailure?.(new QuartetError(failure)) : buffer.add({ failure }),
  }, { keyspace, key, prefix, after, signal: end.signal });
  const reading = end.signal.aborted ? calls.beforeRefusal() : readInto(buffer, batches);
  // The program gets the error after the changes that came before it.
  reading.catch(() => {});
  const isCut = (): boolean => signal?.aborted === true || calls.isCutOff;
  const changes = changesOf({ buffer, reading, end, isCut }, options);
  // A generator takes `return` and `throw` only between two changes, so the wait for the next one is ended first.
  const { return: finish, throw: interrupt } = changes;
  changes.return = (value) => (end.abort(), finish.call(changes, value));
  changes.throw = (error) => (end.abort(), interrupt.call(changes, error));
  return changes;
}

/** Lets a watch send its requests through `calls`. */
export function watchPorts(calls: Calls): WatchPorts {
  return {
    ask: async (request) => (await calls.send(request)).result,
    onStale: () => calls.leaveCoordinator(),
    nowMs: () => calls.clock.nowMs(),
    pause: (ms) => new Promise((resolve) => calls.clock.after(ms, resolve)),
  };
}

/**
 * The answers to a watch do not say whether its keyspace is eventual. So the first call of the returned function sends a
 * read that only a strong keyspace accepts. Until its answer, the function returns false.
 */
function modeFinder(calls: Calls, keyspace: string | undefined): IsEventual {
  let state: "unknown" | "asked" | "eventual" = "unknown";
  return (key) => {
    if (state !== "unknown") return state === "eventual";
    state = "asked";
    calls.apart().send(leaderProbe(keyspace, key)).then(({ result }) => {
      if (result.ok) return;
      if (result.failure.code === "malformed_request") state = "eventual";
      else if (isTemporary(result.failure)) state = "unknown";
    });
    return false;
  };
}

/** Reads until the watch ends. Throws `QuartetError` if it cannot go on. */
async function readInto(buffer: WatchBuffer, batches: ReturnType<typeof watchKeys>): Promise<void> {
  try {
    let next = await batches.next();
    for (; !next.done; next = await batches.next()) {
      buffer.add(next.value);
      await buffer.room();
    }
    if (next.value !== undefined) throw new QuartetError(next.value);
  } finally {
    buffer.end();
  }
}

interface RunningWatch {
  readonly buffer: WatchBuffer;
  readonly reading: Promise<void>;
  /** Once this is aborted, no further batch begins. */
  readonly end: AbortController;
  /** Whether even the rest of a batch must not be yielded. */
  isCut(): boolean;
}

async function* changesOf(
  { buffer, reading, end, isCut }: RunningWatch,
  { after, onReset, onProgress, onFailure, renewals = true }: WatchOptions,
): AsyncGenerator<WatchChange, void, void> {
  const expiring = new Map<WireKey, string>();
  let batchStart = after ?? FIRST_CURSOR;
  try {
    for (;; buffer.removeFirst()) {
      const item = await buffer.first();
      // A program that has ended its watch gets no error from it.
      if (end.signal.aborted) return await reading.catch(() => {});
      if (item === undefined) return await reading;
      if ("failure" in item) {
        onFailure?.(new QuartetError(item.failure));
        continue;
      }
      if (item.isReset) {
        if (onReset === undefined && batchStart === after && after !== FIRST_CURSOR) warnOfLostCursor();
        expiring.clear();
        batchStart = FIRST_CURSOR;
        warnOfAsyncReset(onReset?.());
      }
      const changes: readonly NumberedChange[] = item.changes;
      const cursors = cursorsOf(item);
      // A loop that is left gets no progress, even after a cut: it may have earlier changes in a queue of its own.
      let handledCount = 0;
      for (const { revision: _, ...change } of changes) {
        if (renewals || isNews(change, expiring)) {
          if (isCut()) break;
          buffer.onTaken();
          yield withCursor(change, cursors[handledCount] ?? batchStart);
          // The cut may also have ended the work on this change. A batch that was taken to its end always gets its cursor.
          if (isCut() && handledCount + 1 < changes.length) break;
        }
        handledCount++;
      }
      const next = handledCount === changes.length ? item.next : cursors[handledCount - 1];
      if (next !== undefined) onProgress?.({ next, ...(item.isStale && { maybe_stale: true }) });
      if (handledCount < changes.length) return;
      batchStart = item.next;
    }
  } finally {
    end.abort();
  }
}

/** The cursor is not enumerable, so that a change compares and serializes alike in whichever batch it came. */
function withCursor(change: Change, cursor: string): WatchChange {
  const property = { value: cursor, writable: true, configurable: true };
  return Object.defineProperty(change, "cursor", property);
}

function warnOfLostCursor(): void {
  warnOnceOf(
    "lost cursor",
    "a watch cannot resume from its cursor, so it repeats all current values, and does not report the deletes that it " +
      'has missed; pass onReset to handle that: see "Resume a watch" in `quartet help watches`',
  );
}

/** Awaiting the result of `onReset` would stall a program whose promise waits for the next changes. */
function warnOfAsyncReset(result: unknown): void {
  if (typeof (result as Partial<PromiseLike<unknown>> | undefined)?.then !== "function") return;
  warnOnceOf(
    "async onReset",
    "a watch does not await the promise that onReset returns, so it may erase values that arrive meanwhile; " +
      'await it in your loop instead of returning it: see "Keep a copy in another store" in `quartet help watches`',
  );
}

/** Whether a change is more than a renewal. Keeps the values of the keys that expire in `expiring`. */
function isNews({ key, value, version, siblings }: Change, expiring: Map<WireKey, string>): boolean {
  const before = expiring.get(key);
  expiring.delete(key);
  if (value === undefined || version?.expires_ms === undefined || siblings !== undefined) return true;
  expiring.set(key, value);
  return value !== before;
}
