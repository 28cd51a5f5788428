/**
 * Checks the streams of calls (`outage.ts`) of a program that has set `fail_fast`. In a lasting outage, the library
 * must refuse the calls at once. After a freeze (a long pause of the program), the library must not refuse calls
 * because of an outage that has ended meanwhile.
 * @module
 */
import type { BrokenPromise, Standstill } from "./call.ts";
import { isServable, type Outage, report, type StreamCall, type StreamOutcome } from "./outage.ts";

const REFUSAL = "not sent (fail_fast)";

/** The longest time that a refusal "at once" may take: one tick of the library's timer. */
const AT_ONCE_MS = 30;

/**
 * Extra time that the library gets before it must refuse calls. It covers the time in which the replicas detect that
 * their peers are gone, and the pauses between the library's probes (reads with which it confirms an outage).
 */
const SLACK_MS = 2000;

/** After the faults, replicas have started and elected a leader within this time. */
const RECOVERY_MS = 3000;

/** A program has certainly noticed a freeze of this length. */
const FREEZE_MS_MIN = 1000;

export interface TimeLimits {
  /** The replicas' setting `request_timeout_ms`. */
  readonly requestTimeoutMs: number;
  /** The time that the client gives to one attempt. The default time limit of a call is twice this time. */
  readonly attemptMs: number;
  /** The time limit of a call that sets no limit of its own. */
  readonly callMs: number;
}

export interface FailFastOutcome extends StreamOutcome {
  /** The freezes of the program, in order. */
  readonly freezes: readonly Standstill[];
}

/**
 * The time after the first call of an outage from which calls must be refused at once.
 *
 * The library begins to refuse only after calls have failed for the default time limit, or for `timeout_ms` if that is
 * longer. The client also gets the time for two probes, because a replica may take its whole `request_timeout_ms` to
 * answer each probe.
 */
export function failFastDueMs({ requestTimeoutMs, attemptMs, callMs }: TimeLimits): number {
  return Math.max(callMs, 2 * attemptMs) + 2 * Math.max(requestTimeoutMs, attemptMs) + SLACK_MS;
}

/**
 * Reports calls that were not refused at once although the outage had lasted for `failFastDueMs`, counted from the
 * stream's first call in the outage. Reports nothing if the stream paused for `SLACK_MS` or more between two calls.
 */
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

/**
 * Reports calls that were refused after a freeze that ended when the cluster had already recovered. Such a refusal can
 * only be based on what the client knew before the freeze.
 */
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
