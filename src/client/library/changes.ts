/** Watches keys for applications, and yields the changes from `client/watch.ts` one at a time. @module */
import type { Change } from "../../protocol/reply.ts";
import type { WireKey } from "../../protocol/request.ts";
import { watchKeys } from "../watch.ts";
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
   * with the next change.
   */
  readonly after?: string;
  /** Ends the watch. */
  readonly signal?: AbortSignal;
  /**
   * Called before the watch reports the current state: at the start with `after: "0"`, and whenever changes
   * may have been missed. The application should then discard all cached keys.
   */
  readonly onReset?: () => void;
}

/**
 * Starts a watch immediately. This function is not a generator. Why: a generator does not run until its first
 * `next` call.
 */
export function watchChanges(
  calls: Calls,
  keyspace: string | undefined,
  { onReset, signal, ...options }: WatchOptions,
): AsyncGenerator<Change, void, void> {
  const end = new AbortController();
  if (signal?.aborted) end.abort();
  // Avoids `AbortSignal.any`. Why: Node 20.0 does not have it.
  signal?.addEventListener("abort", () => end.abort(), { signal: end.signal });
  // The watch has its own coordinator. Why: in an eventual keyspace, a watch must start over whenever its
  // coordinator changes.
  const own = calls.apart();
  const batches = watchKeys({
    ask: async (request) => {
      const result = await own.send(request, own.begin({}));
      if (calls.isClosed) end.abort();
      return result;
    },
    pause: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
  }, { keyspace, ...options, signal: end.signal });
  return changesOf(batches, batches.next(), { onReset, onEnd: () => end.abort() });
}

async function* changesOf(
  batches: ReturnType<typeof watchKeys>,
  first: ReturnType<typeof batches.next>,
  { onReset, onEnd }: { readonly onReset: (() => void) | undefined; readonly onEnd: () => void },
): AsyncGenerator<Change, void, void> {
  try {
    let next = await first;
    for (; !next.done; next = await batches.next()) {
      if (next.value.isReset) onReset?.();
      yield* next.value.changes;
    }
    if (next.value !== undefined) throw new QuartetError(next.value);
  } finally {
    onEnd();
    await batches.return(undefined);
  }
}
