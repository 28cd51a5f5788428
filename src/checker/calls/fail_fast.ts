/**
 * Checks the streams of a program with `fail_fast`. In a lasting outage its calls are refused at once, and after a freeze
 * they are not refused because of an outage that is over.
 * @module
 */
import type { BrokenPromise, Standstill } from "./call.ts";
import { isServable, type Outage, report, type StreamCall, type StreamOutcome } from "./outage.ts";

const REFUSAL = "not sent (fail_fast)";

/** A refused call ends within a tick of the library. */
const AT_ONCE_MS = 30;

/** Enough for the replicas to miss each other, and for the pauses between a client's probes. */
const SLACK_MS = 2000;

/** After the faults, replicas have started and elected a leader within this time. */
const RECOVERY_MS = 3000;

/** A program has certainly noticed a freeze of this length. */
const FREEZE_MS_MIN = 1000;

export interface TimeLimits {
  /** The setting of the replicas. */
  readonly requestTimeoutMs: number;
  /** The time that the client gives to one attempt. Its default limit is twice that. */
  readonly attemptMs: number;
  /** The limit of a call that has none of its own. */
  readonly callMs: number;
}

export interface FailFastOutcome extends StreamOutcome {
  /** The freezes of the program, in order. */
  readonly freezes: readonly Standstill[];
}

/**
 * For how long calls may fail slowly. They must have failed for the default limit, or for a longer `timeout_ms`. The client
 * also gets the time for two probes, which a replica may hold for its whole `request_timeout_ms`.
 */
export function failFastDueMs({ requestTimeoutMs, attemptMs, callMs }: TimeLimits): number {
  return Math.max(callMs, 2 * attemptMs) + 2 * Math.max(requestTimeoutMs, attemptMs) + SLACK_MS;
}

/** The time counts from the first call of the outage, and only while the stream makes calls often. */
export function judgeRefusals(stream: FailFastOutcome, outage: Outage, limits: TimeLimits): BrokenPromise[] {
  const { beginMs, endMs, sides } = outage;
  const isOutOfReach = sides.every((side) => side.length === 0);
  if (!isOutOfReach && !stream.needsLeader) return [];
  const calls = stream.calls.filter((call) =>
    call.invokedMs >= beginMs && call.invokedMs + AT_ONCE_MS < endMs && !isServable(call, sides)
  );
  const isSteady = calls.slice(1).every((call, index) => call.invokedMs - calls[index]!.invokedMs < SLACK_MS);
  if (calls.length === 0 || !isSteady) return [];
  const dueMs = calls[0]!.invokedMs + failFastDueMs(limits);
  const slow = calls.filter((call) =>
    call.invokedMs >= dueMs && (!isRefused(call) || call.endedMs - call.invokedMs > AT_ONCE_MS)
  );
  return report("not_refused", stream, slow, "were not refused at once, in spite of fail_fast");
}

/** If a freeze ends when the cluster has recovered, any later refusal rests on what the client knew before. */
export function judgeRefusalsAfterFreezes(stream: FailFastOutcome, faultsEndMs: number): BrokenPromise[] {
  const freeze = stream.freezes.find(({ beginMs, endMs }) =>
    endMs - beginMs >= FREEZE_MS_MIN && endMs >= faultsEndMs + RECOVERY_MS
  );
  if (freeze === undefined) return [];
  const refused = stream.calls.filter((call) => call.invokedMs >= freeze.endMs && isRefused(call));
  return report("stale_refusal", stream, refused, "were refused after a freeze, when the outage was over");
}

function isRefused({ error }: StreamCall): boolean {
  return error?.startsWith(REFUSAL) === true;
}
