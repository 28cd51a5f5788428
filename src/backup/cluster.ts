/**
 * Access to a cluster for long jobs such as backups, which retry while replicas are down instead of failing at
 * once.
 * @module
 */
import { ok, type Result } from "../base/failure.ts";
import { isTemporary } from "../client/library/retry_policy.ts";
import { unlessAborted } from "../base/abort.ts";
import type { KvClient } from "../client/library/kv_client.ts";
import { orThrow, QuartetError } from "../client/library/quartet_error.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";

/** A real or a simulated cluster. */
export interface Cluster {
  /**
   * Sends a request once. After a temporary failure, the next request goes to another replica, unless `replica` is
   * given.
   */
  send(request: Request, replica?: string): Promise<Result<Reply, Failure>>;
  /** The replicas that answered when the job began. */
  readonly live: readonly string[];
  readonly client: KvClient;
  /** How long one request may keep failing. */
  readonly patienceMs: number;
  /**
   * Stops the job. Once the signal is aborted, nothing is retried. Reads, and work that has not begun, throw the
   * signal's reason.
   */
  readonly stop?: AbortSignal;
  /** The time of a monotonic clock. */
  nowMs(): number;
  /** The time of the replicas, which may differ from that of this machine. */
  wallMs(): number;
  pause(ms: number): Promise<void>;
  uniqueName(): string;
  /** Called before each retry. */
  onWait?(failure: Failure): void;
}

const PAUSE_MS = 100;

/** Repeats an action while it throws temporary failures. Requires: doing it twice does no harm. */
export async function persist<T>(
  cluster: Cluster,
  action: () => Promise<T>,
  patienceMs = cluster.patienceMs,
): Promise<T> {
  const endMs = cluster.nowMs() + patienceMs;
  for (;;) {
    try {
      return await action();
    } catch (error) {
      if (!isPassing(error) || cluster.nowMs() >= endMs) throw error;
      cluster.onWait?.(error.failure);
      await cluster.pause(PAUSE_MS);
      if (cluster.stop?.aborted) throw error;
    }
  }
}

/** Repeats a request while it fails temporarily. Throws `QuartetError` instead of returning a failure. */
export function sendPatiently(
  cluster: Cluster,
  request: Request,
  { replica, patienceMs }: { readonly replica?: string; readonly patienceMs?: number } = {},
): Promise<Result<Reply, never>> {
  return persist(cluster, async () => {
    cluster.stop?.throwIfAborted();
    const result = await unlessAborted(cluster.send(request, replica), cluster.stop);
    if (result === undefined) throw cluster.stop?.reason;
    return ok(orThrow(result));
  }, patienceMs);
}

/** Whether an error is a temporary failure, so that a retry may succeed. */
export function isPassing(error: unknown): error is QuartetError {
  return error instanceof QuartetError && isTemporary(error.failure);
}
