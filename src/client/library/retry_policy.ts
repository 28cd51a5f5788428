/**
 * Decides what follows a failed attempt. Reads are retried after any temporary failure, and so are writes to strong
 * keyspaces, whose sequence numbers keep them from being applied twice. Other writes are retried only as long as every
 * failure was definite.
 * @module
 */
import type { ErrorCode } from "../../protocol/error_codes.ts";
import type { Failure } from "../../protocol/failure.ts";

/** After these errors another attempt may succeed. */
const TEMPORARY: ReadonlySet<ErrorCode> = new Set([
  ...["unavailable", "no_leader", "overloaded", "disk_full", "memory_full", "clock_skew"] as const,
  ...["timeout", "connection_lost"] as const,
]);

/** Errors that the request itself causes, and that every attempt would get. */
const VERDICTS: ReadonlySet<ErrorCode> = new Set(["conflict", "not_found", "malformed_request", "too_large"]);

/** The pauses between attempts. The last one applies to all further attempts. */
const BACKOFF_MS = [5, 20, 50, 100, 250];
export const BACKOFF_MS_MAX = BACKOFF_MS.at(-1)!;

/**
 * After a refused handshake, a call is retried only if it has this much time left. A shorter attempt could time out,
 * and the call would then report that timeout instead of the refusal.
 */
const AFTER_REFUSAL_MS_MIN = 500;

/** A call whose latest attempt has failed. */
export interface Failed {
  readonly failure: Failure;
  /** The number of failed attempts, including this one. */
  readonly failedCount: number;
  readonly leftMs: number;
  /** Whether this attempt or an earlier one may have taken effect. */
  readonly isUnknown: boolean;
  readonly isRepeatable: boolean;
  /** Whether the failure may be caused by the other calls in the same request. */
  readonly isShared: boolean;
  /**
   * Whether the attempt was a read whose level the client had raised to see its own writes (`own_writes.ts`). The
   * backoff must then leave time for a read at the original level.
   */
  readonly isRaised?: boolean;
  readonly isRefusalFinal: boolean;
  readonly replicaCount: number;
}

export type Decision =
  /** The failure is the call's result, even if earlier attempts had an unknown outcome. */
  | { readonly kind: "answer" }
  | { readonly kind: "give_up" }
  /** The call is sent again at once, in a request of its own. */
  | { readonly kind: "split" }
  | { readonly kind: "retry"; readonly backoffMs: number };

export function decideRetry(failed: Failed): Decision {
  const { failure, failedCount, leftMs, isUnknown, isRepeatable, isShared } = failed;
  if (isVerdict(failure)) return { kind: isShared ? "split" : "answer" };
  if (!isTemporary(failure)) return { kind: isShared && !isUnknown ? "split" : "give_up" };
  if (isUnknown && !isRepeatable) return { kind: "give_up" };
  const mayAskAnother = failure.elsewhere === true && failedCount < failed.replicaCount;
  if (failed.isRefusalFinal && !isUnknown && !mayAskAnother) return { kind: "give_up" };
  // Retry without a pause if the replica was out of service, or if the write missed its deadline because the client
  // misjudged the replicas' clock. Waiting would help in neither case.
  const isImmediate = mayAskAnother || (isPastDeadline(failure) && failedCount <= failed.replicaCount);
  const usualMs = isImmediate ? 0 : BACKOFF_MS[Math.min(failedCount, BACKOFF_MS.length) - 1]!;
  const backoffMs = failed.isRaised ? Math.min(usualMs, Math.ceil(leftMs / 2)) : usualMs;
  const neededMs = TEMPORARY.has(failure.code) ? 0 : AFTER_REFUSAL_MS_MIN;
  return leftMs - backoffMs > neededMs ? { kind: "retry", backoffMs } : { kind: "give_up" };
}

/** Whether another attempt may succeed. */
export function isTemporary({ code, elsewhere }: Failure): boolean {
  return TEMPORARY.has(code) || elsewhere === true;
}

/** Whether a replica has refused a write because of its `deadline_stamp`. */
export function isPastDeadline(failure: Failure): boolean {
  return failure.clock_stamp !== undefined;
}

/** Whether a replica has refused a request because too few of its peers are live. */
export function lacksReplicas({ code, live = 0, required = 0 }: Failure): boolean {
  return (code === "unavailable" || code === "no_leader") && live < required;
}

/** Whether a temporary failure is a refusal that has nothing to do with load, unlike `overloaded` or `timeout`. */
export function isRefusal({ code }: Failure): boolean {
  return code === "unavailable" || code === "no_leader" || code === "disk_full" || code === "clock_skew";
}

/** Whether later calls should go to another replica. */
export function blamesReplica(failure: Failure): boolean {
  return isTemporary(failure) && !isPastDeadline(failure);
}

/**
 * Whether the request itself has caused this failure, so that every attempt would get it. A `too_large` that names no
 * coordinator does not count, because it reflects only the limit of one replica.
 */
function isVerdict({ code, coordinator }: Failure): boolean {
  return VERDICTS.has(code) && (code !== "too_large" || coordinator !== undefined);
}
