/**
 * Checks the calls of programs during a lasting outage. If the reachable replicas can serve a call, failing calls of
 * other keys must not delay it. If they cannot serve a call, the call must end within its time limit even while other
 * calls succeed, and its error must name the true cause.
 * @module
 */
import type { BrokenPromise } from "./call.ts";
import { TICK_COUNT, TICK_MS } from "./limits.ts";

/**
 * Replicas and clients have noticed an outage after this time, which is a second more than a call's default time limit.
 */
const NOTICED_MS = 6000;

/** With a long `request_timeout_ms`, noticing an outage takes twice that timeout plus this time. */
const NOTICED_EXTRA_MS = 2000;

/**
 * The longest `request_timeout_ms` (its default) with which `judgeCauses` checks error codes. With a longer setting,
 * the client may give up an attempt before the replica refuses it, and so never get the error code of the replica.
 */
const REFUSAL_MS_MAX = 2000;

/**
 * The time within which a call must end if the reachable replicas can serve it. The time is enough to be refused by
 * some replicas and to try the others, but not to wait for a timeout.
 */
const PROMPT_MS = 500;

/** A period of an outage in which no fault begins or ends. */
export interface Outage {
  readonly beginMs: number;
  readonly endMs: number;
  readonly requestTimeoutMs: number;
  /** The running replicas, in groups whose members reach each other. Programs reach all groups. */
  readonly sides: readonly (readonly string[])[];
}

export interface StreamCall {
  /** The key of a put. */
  readonly writtenKey?: string | undefined;
  /** The replicas of the call's key. The call needs answers from `requiredCount` of them. */
  readonly holders: readonly string[];
  readonly requiredCount: number;
  readonly invokedMs: number;
  /** Infinity while the call is in progress. */
  endedMs: number;
  error?: string;
  code?: string;
}

/** The outcome of a stream, which is a series of calls of one kind that a program has begun at a steady rate. */
export interface StreamOutcome {
  readonly keyspace: string;
  /**
   * A description, such as "gets at ONE of client 1". Streams with the same keyspace and name share a queue in the
   * client library.
   */
  readonly name: string;
  readonly limitMs: number;
  /** Whether the calls need the majority of a strong keyspace. */
  readonly needsLeader?: boolean;
  readonly calls: readonly StreamCall[];
}

export function judgeStreams(streams: readonly StreamOutcome[], outage: Outage): BrokenPromise[] {
  const servable = streams.flatMap(({ calls }) => calls).filter((call) => isServable(call, outage.sides));
  // Demand prompt answers only if one side of the partition can serve all servable calls. A client uses one coordinator
  // at a time, so calls that need different sides have to wait for each other.
  const isOneSideEnough = outage.sides.some((side) => servable.every((call) => isServable(call, [side])));
  // Until this time, a call that a replica has refused may still succeed when the library retries it. Each such success
  // restarts the time limits of the other refused calls (see `answersInQueueOf`).
  const retriedUntilMs = isOneSideEnough ? noticedMsOf(outage) : outage.endMs;
  return streams.flatMap((stream) => [
    ...isOneSideEnough ? judgeServable(stream, outage) : [],
    ...judgeUnservable(stream, outage, answersInQueueOf(stream, streams, retriedUntilMs)),
    ...judgeCauses(stream, outage),
  ]);
}

function noticedMsOf({ beginMs, requestTimeoutMs }: Outage): number {
  return beginMs + Math.max(NOTICED_MS, 2 * requestTimeoutMs + NOTICED_EXTRA_MS);
}

/**
 * The times before `untilMs` at which calls succeeded that share a queue with `stream`, in ascending order. These times
 * matter because, when a call succeeds after being refused at first, the library restarts the time limits of all other
 * refused calls in the queue, even of calls that began earlier.
 */
function answersInQueueOf(
  stream: StreamOutcome,
  streams: readonly StreamOutcome[],
  untilMs: number,
): number[] {
  return streams.filter(({ keyspace, name }) => keyspace === stream.keyspace && name === stream.name)
    .flatMap(({ calls }) => calls)
    .filter(({ error, endedMs }) => error === undefined && endedMs < untilMs)
    .map(({ endedMs }) => endedMs).sort((a, b) => a - b);
}

function judgeServable(stream: StreamOutcome, outage: Outage): BrokenPromise[] {
  const { endMs, sides } = outage;
  const noticedMs = noticedMsOf(outage);
  // Exempt a put that overlaps a failed put of the same key from before the outage was noticed. The library makes it
  // wait for that earlier put, which may be stuck at a frozen replica.
  const stuck = stream.calls.filter(({ writtenKey, invokedMs, error }) =>
    writtenKey && error && invokedMs < noticedMs
  );
  const isHeld = ({ writtenKey, invokedMs }: StreamCall): boolean =>
    stuck.some((earlier) => earlier.writtenKey === writtenKey && earlier.endedMs > invokedMs);
  const calls = stream.calls.filter((call) =>
    isServable(call, sides) && call.invokedMs >= noticedMs && !isHeld(call)
  );
  const failed = calls.filter(({ error, endedMs }) => error !== undefined && endedMs < endMs);
  const delayed = calls.filter(({ invokedMs, endedMs }) => Math.min(endedMs, endMs) - invokedMs > PROMPT_MS);
  return [
    ...report("failed", stream, failed, "failed although they could be served"),
    ...report("delayed", stream, delayed, "were delayed although they could be served"),
  ];
}

function judgeUnservable(
  stream: StreamOutcome,
  { beginMs, endMs, sides }: Outage,
  restartsMs: readonly number[],
): BrokenPromise[] {
  const late: StreamCall[] = [];
  const allowedMs = stream.limitMs + TICK_COUNT * TICK_MS;
  // Count each call's limit from the last answer to an earlier call of the stream. The call may have been queued behind
  // those calls, and each of their answers restarts its limit.
  let answeredMs = -Infinity;
  for (const call of stream.calls) {
    const { invokedMs, endedMs, error } = call;
    if (error === undefined && endedMs < endMs) answeredMs = Math.max(answeredMs, endedMs);
    if (invokedMs < beginMs || isServable(call, sides)) continue;
    let deadlineMs = Math.max(invokedMs, answeredMs) + allowedMs;
    for (const atMs of restartsMs) {
      if (atMs <= deadlineMs) deadlineMs = Math.max(deadlineMs, atMs + allowedMs);
    }
    if (Math.min(endedMs, endMs) > deadlineMs) late.push(call);
  }
  return report("late", stream, late, `exceeded their limit of ${stream.limitMs} ms`);
}

/**
 * Reports calls that need a leader and end with anything but `no_leader`, once the replicas have had time to notice
 * that they have no majority.
 */
function judgeCauses(
  stream: StreamOutcome,
  { beginMs, endMs, requestTimeoutMs, sides }: Outage,
): BrokenPromise[] {
  const isRefusedInTime = sides.length > 0 && requestTimeoutMs <= REFUSAL_MS_MAX;
  if (!stream.needsLeader || !isRefusedInTime) return [];
  const calls = stream.calls.filter((call) => call.invokedMs >= beginMs && !isServable(call, sides));
  const wrong = calls.filter(({ invokedMs, endedMs, code }) =>
    invokedMs >= calls[0]!.invokedMs + NOTICED_MS && endedMs < endMs && code !== "no_leader"
  );
  return report("wrong_cause", stream, wrong, "did not fail with no_leader");
}

export function isServable({ holders, requiredCount }: StreamCall, sides: Outage["sides"]): boolean {
  return sides.some((side) => holders.filter((id) => side.includes(id)).length >= requiredCount);
}

/** Reports the calls of a stream as one broken promise, if there are any. */
export function report(
  kind: string,
  { keyspace, name }: StreamOutcome,
  calls: readonly StreamCall[],
  problem: string,
): BrokenPromise[] {
  if (calls.length === 0) return [];
  const { invokedMs, endedMs, error = "ok" } = calls[0]!;
  const first = `the first began at ${invokedMs.toFixed(0)} ms and took ${
    (endedMs - invokedMs).toFixed(0)
  } ms`;
  const sentence =
    `in keyspace ${keyspace} during an outage, ${calls.length} ${name} ${problem}; ${first}: ${error}`;
  return [{ kind, sentence, keyspace, operations: [] }];
}
