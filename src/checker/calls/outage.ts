/**
 * Checks the calls of programs during a lasting outage. A call that the reachable replicas can serve is not delayed by
 * failing calls of other keys. A call that they cannot serve ends within its limit, whatever other calls succeed, and
 * names the true cause.
 * @module
 */
import type { BrokenPromise } from "./call.ts";
import { TICK_COUNT, TICK_MS } from "./limits.ts";

/** Replicas and clients have noticed an outage after this time, which is a second more than the default limit. */
const NOTICED_MS = 6000;

/** If `request_timeout_ms` is raised, they need twice that time, and this much more. */
const NOTICED_EXTRA_MS = 2000;

/** With a longer `request_timeout_ms` than this default, an attempt may end before its refusal. */
const REFUSAL_MS_MAX = 2000;

/** Enough to be refused by some replicas and to try the others, but not to wait for a timeout. */
const PROMPT_MS = 500;

/** A time in which no fault begins or ends. */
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
  /** The replicas of its key, of which it needs `requiredCount`. */
  readonly holders: readonly string[];
  readonly requiredCount: number;
  readonly invokedMs: number;
  /** Infinity while the call is in progress. */
  endedMs: number;
  error?: string;
  code?: string;
}

/** What became of a stream: calls of one kind that a program has begun at a steady rate. */
export interface StreamOutcome {
  readonly keyspace: string;
  /** The stream in words, such as "gets at ONE of client 1". Streams of one keyspace and name share a queue. */
  readonly name: string;
  readonly limitMs: number;
  /** Whether the calls need the majority of a strong keyspace. */
  readonly needsLeader?: boolean;
  readonly calls: readonly StreamCall[];
}

export function judgeStreams(streams: readonly StreamOutcome[], outage: Outage): BrokenPromise[] {
  const servable = streams.flatMap(({ calls }) => calls).filter((call) => isServable(call, outage.sides));
  // A client has one coordinator at a time. If its keys lie on different sides of a partition, its calls take turns.
  const isOneSideEnough = outage.sides.some((side) => servable.every((call) => isServable(call, [side])));
  // Until this time, a call may be refused first and served later.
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
 * The times of the answers in the queue of a stream before `untilMs`, in order. The answer to a call that was
 * refused at first restarts the limits of the other refused calls, also of earlier ones.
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
  // A put waits for the earlier puts of its key, which may still be at a frozen replica.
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
  // A call may queue behind the earlier ones of its stream, and then their answers restart its limit.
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

/** Once a replica has had the time to say that the majority is gone, calls fail with that cause. */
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
