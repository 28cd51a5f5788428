/** Watches keys for applications, and yields the changes from `client/watch.ts` one at a time. @module */
import type { Change } from "../../protocol/reply.ts";
import type { WireKey } from "../../protocol/request.ts";
import { onAbort } from "../abort.ts";
import { watchKeys, type WatchPorts } from "../watch.ts";
import type { Calls } from "./calls.ts";
import { QuartetError } from "./quartet_error.ts";

/** The keys to watch. */
export interface WatchOptions {
  /** One key. */
  readonly key?: WireKey;
  /** All keys that start with this text. Without `key` and `prefix`, all keys are watched. */
  readonly prefix?: string;
  /**
   * "0" begins with the current state, as if each key had just changed. Without `after`, the watch begins
   * with the next change. A cursor from `onProgress` continues an earlier watch.
   */
  readonly after?: string;
  /** With `false`, a write is not reported if it leaves an expiring key with the value that was reported last. */
  readonly renewals?: boolean;
  /** Ends the watch. */
  readonly signal?: AbortSignal;
  /**
   * Called before the watch reports the current state: at the start with `after: "0"`, and whenever changes
   * may have been missed. The application should then discard all cached keys.
   */
  readonly onReset?: () => void;
  /** Called after the application has handled a batch of changes, and every few seconds without changes. */
  readonly onProgress?: (progress: WatchProgress) => void;
  /** Called when no replica can serve the watch. The watch keeps trying, then calls `onProgress` again. */
  readonly onFailure?: (error: QuartetError) => void;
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
): AsyncGenerator<Change, void, void> {
  const { onFailure, signal, key, prefix, after } = options;
  const end = new AbortController();
  for (const each of [signal, calls.draining]) onAbort(end.signal, onAbort(each, () => end.abort()));
  // The watch has its own coordinator. Why: in an eventual keyspace, a watch must start over whenever its
  // coordinator changes.
  const { ask, ...ports } = watchPorts(calls.apart());
  const batches = watchKeys({
    ask: (request) => ask(request).finally(() => calls.isClosed && end.abort()),
    ...ports,
    onFailure: (failure) => onFailure?.(new QuartetError(failure)),
  }, { keyspace, key, prefix, after, signal: end.signal });
  const first = calls.draining.aborted ? calls.beforeRefusal().then(() => batches.next()) : batches.next();
  const changes = changesOf(batches, first, options, end);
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

async function* changesOf(
  batches: ReturnType<typeof watchKeys>,
  first: ReturnType<typeof batches.next>,
  { onReset, onProgress, renewals = true }: WatchOptions,
  end: AbortController,
): AsyncGenerator<Change, void, void> {
  const expiring = new Map<WireKey, string>();
  try {
    let next = await first;
    for (; !next.done; next = await batches.next()) {
      if (next.value.isReset) {
        expiring.clear();
        onReset?.();
      }
      yield* next.value.changes.filter((change) => renewals || isNews(change, expiring));
      onProgress?.({ next: next.value.next, ...(next.value.isStale && { maybe_stale: true }) });
    }
    if (next.value !== undefined) throw new QuartetError(next.value);
  } finally {
    end.abort();
    await batches.return(undefined);
  }
}

/** Whether a change is more than a renewal. Keeps the values of the keys that expire in `expiring`. */
function isNews({ key, value, version, siblings }: Change, expiring: Map<WireKey, string>): boolean {
  const before = expiring.get(key);
  expiring.delete(key);
  if (value === undefined || version?.expires_ms === undefined || siblings !== undefined) return true;
  expiring.set(key, value);
  return value !== before;
}
