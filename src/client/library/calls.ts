/**
 * Retries for the client library. A call retries its request, possibly on other replicas, until the request
 * succeeds, a retry would be useless or unsafe, the call times out, or the call is aborted.
 *
 * Reads, and writes with `once`, are retried after any temporary failure. Other writes are retried only if
 * the failure is definite. Once an attempt may have taken effect, a later temporary failure does not make the
 * failure of the call definite.
 * @module
 */
import { fail, type Result } from "../../base/failure.ts";
import type { ErrorCode } from "../../protocol/error_codes.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import { largeWriteMs } from "../../protocol/limits.ts";
import type { Reply } from "../../protocol/reply.ts";
import { isWrite, type Request } from "../../protocol/request.ts";
import { onAbort } from "../abort.ts";
import type { Caller } from "../caller.ts";
import type { Outcome } from "../client.ts";
import type { Clock } from "../clock.ts";
import type { Steering } from "./steering.ts";

/** Limits of one call. */
export interface CallOptions {
  /** Maximum duration in milliseconds, including retries. In a scan it applies to each page. */
  readonly timeout_ms?: number;
  /** Aborts the call. A write that was already sent may still take effect. */
  readonly signal?: AbortSignal;
}

/** Time limits that apply to all calls. A watch waits for changes, and so may take longer. */
export interface CallLimits {
  /** Maximum duration of a call without `timeout_ms`. */
  readonly timeoutMs: number;
  /** Time limit of one attempt, if the request can be repeated and there is time for another attempt. */
  readonly attemptMs: number;
  /** Set if a definite failure of the first attempt ends the call, although another attempt may succeed. */
  readonly isRefusalFinal?: true;
  /** Set if the program has not chosen `timeoutMs`. A call then waits for as long as answers keep arriving. */
  readonly isElastic?: boolean;
  readonly steering?: Steering | undefined;
}

/** After these errors another attempt may succeed. */
const TEMPORARY: ReadonlySet<ErrorCode> = new Set([
  ...["unavailable", "no_leader", "overloaded", "disk_full", "memory_full", "clock_skew"] as const,
  ...["timeout", "connection_lost"] as const,
]);

/** Whether another attempt may succeed. */
export function isTemporary({ code, elsewhere }: Failure): boolean {
  return TEMPORARY.has(code) || elsewhere === true;
}

/** Whether an entry of a batch has failed temporarily. */
function hasTemporaryFailure(reply: Reply): boolean {
  if (reply.kind === "values") {
    return reply.values.some((each) => typeof each === "object" && each !== null && isTemporary(each));
  }
  return reply.kind === "answers" &&
    reply.answers.some((each) => typeof each === "object" && !each.ok && isTemporary(each.failure));
}

/** Errors caused by the request itself, which a retry would not change. See also `isDecision`. */
const DECISIONS: ReadonlySet<ErrorCode> = new Set([
  "conflict",
  "not_found",
  "malformed_request",
  "too_large",
]);

/**
 * Whether a failure also applies to earlier attempts. `too_large` without a coordinator reflects only the
 * limit of one replica.
 */
function isDecision({ code, coordinator }: Failure): boolean {
  return DECISIONS.has(code) && (code !== "too_large" || coordinator !== undefined);
}

/** Delays between attempts. The last delay applies to all further attempts. */
const PAUSES_MS = [5, 20, 50, 100, 250];

/** After a refused handshake, a shorter attempt could time out, and the timeout would hide the refusal. */
const AFTER_REFUSAL_MS_MIN = 500;

/** Maximum timeout of a call: twice the maximum `request_timeout_ms`, plus one second. */
export const TIMEOUT_MS_MAX = 1_201_000;

/** The failure of calls after `close`. */
export const CLOSED: Failure = { code: "unavailable", message: "this client is closed; connect again" };

/** The time limits and the abort signal of a call in progress. */
export interface Limits {
  readonly timeoutMs: number;
  readonly attemptMs: number;
  readonly endMs: number;
  readonly signal: AbortSignal | undefined;
  /**
   * Set if the request combines several calls. A combined request is usually not retried after `unavailable`,
   * because each call may succeed on its own, for example during an upgrade.
   */
  readonly isJoined?: true;
  /** See `CallLimits`. */
  readonly isElastic?: boolean;
  /** See `Terms`. */
  readonly readMs?: number;
}

/** A call whose outcome is not known yet. */
interface Call {
  readonly request: Request;
  readonly limits: Limits;
  /** Whether the request may be sent again after an attempt with an unknown outcome. */
  readonly isRepeatable: boolean;
  readonly resolve: (result: Result<Reply, Failure>) => void;
  attempts: number;
  leftMs: number;
  /** The first failure that was not definite. */
  unknown: Failure | undefined;
  /** See `Terms.seconds`. */
  openCount: number;
}

/** Sends the requests of the client library. */
export class Calls {
  readonly #caller: Caller;
  readonly #limits: CallLimits;
  readonly #closing: AbortController;
  readonly clock: Clock;

  constructor(caller: Caller, limits: CallLimits, closing: AbortController = new AbortController()) {
    this.#caller = caller;
    this.#limits = limits;
    this.#closing = closing;
    this.clock = caller.clock;
  }

  /** See `CallLimits`. */
  get attemptMs(): number {
    return this.#limits.attemptMs;
  }

  /**
   * Returns a new `Calls` that keeps its own coordinator as long as that coordinator answers. A failover in
   * the original `Calls` does not affect the new one. It begins with the member `first`, if that is known.
   */
  apart(first?: string): Calls {
    const caller = this.#caller.beside();
    if (first !== undefined) caller.turnToMember(first);
    return new Calls(caller, { ...this.#limits, steering: undefined }, this.#closing);
  }

  /** The replica that is tried first. */
  get coordinator(): string {
    return this.#caller.coordinator;
  }

  /** Sends later requests to another replica. */
  turnAway(): void {
    this.#caller.turnAway();
  }

  /** The time limit of a call. Throws `TypeError` if `timeout_ms` is invalid. */
  timeoutOf({ timeout_ms = this.#limits.timeoutMs }: CallOptions): number {
    if (timeout_ms > 0 && timeout_ms <= TIMEOUT_MS_MAX) return timeout_ms;
    throw new TypeError(`timeout_ms is ${timeout_ms}; allowed: above 0, up to ${TIMEOUT_MS_MAX}`);
  }

  /** Begins a call, which may send several requests. Throws `TypeError` if `timeout_ms` is invalid. */
  begin(options: CallOptions): Limits {
    const timeoutMs = this.timeoutOf(options);
    return {
      timeoutMs,
      attemptMs: this.attemptMs,
      endMs: this.clock.nowMs() + timeoutMs,
      signal: options.signal,
      isElastic: this.isElastic(options),
    };
  }

  /** See `CallLimits`. */
  isElastic({ timeout_ms }: CallOptions): boolean {
    return timeout_ms === undefined && this.#limits.isElastic === true;
  }

  /** The limits for another request of the same call: `timeoutMs` is the time that is left, at least 1 ms. */
  remainingOf(limits: Limits): Limits {
    return { ...limits, timeoutMs: Math.max(1, Math.round(limits.endMs - this.clock.nowMs())) };
  }

  /** Sends a request, and retries after temporary failures if a retry is safe and there is time. */
  send(request: Request, limits: Limits): Promise<Result<Reply, Failure>> {
    return new Promise((resolve) => this.start(request, limits, resolve));
  }

  /** Like `send`, but calls `resolve` once, possibly at once. A promise costs as much as several steps of a call. */
  start(request: Request, limits: Limits, resolve: Call["resolve"]): void {
    const isRepeatable = !isWrite(request) || "once" in request;
    const leftMs = limits.timeoutMs;
    this.#attempt({
      request,
      limits,
      isRepeatable,
      resolve,
      attempts: 0,
      leftMs,
      unknown: undefined,
      openCount: 0,
    });
  }

  #attempt(call: Call): void {
    const { request, limits: { signal }, leftMs } = call;
    const attemptMs = call.limits.attemptMs +
      (request.op === "put" && request.once ? largeWriteMs(request.value?.length ?? 0) : 0);
    if (this.isClosed) return giveUp(call, CLOSED);
    if (signal?.aborted) return giveUp(call, aborted(signal));
    // If there is no time for two attempts, one attempt gets all the remaining time. Why: a longer attempt is
    // more likely to succeed.
    const limitMs = call.isRepeatable && leftMs >= 2 * attemptMs ? attemptMs : leftMs;
    if (signal === undefined) {
      return this.#send(call, limitMs, (outcome) => this.#onOutcome(call, outcome));
    }
    const stopListening = onAbort(signal, () => call.resolve(fail(aborted(signal, request))));
    this.#send(call, limitMs, (outcome) => {
      stopListening();
      if (!signal.aborted) this.#onOutcome(call, outcome);
    });
  }

  #send(call: Call, timeoutMs: number, done: (outcome: Outcome) => void): void {
    const { request, limits, leftMs } = call;
    const stretch = (limits.isElastic ? TIMEOUT_MS_MAX : leftMs) / timeoutMs;
    const { steering } = this.#limits;
    if (steering === undefined) this.#caller.send(request, timeoutMs, done, stretch);
    else steering.send(request, { timeoutMs, stretch, readMs: limits.readMs, seconds: call }, done);
  }

  #onOutcome(call: Call, { result, replica }: Outcome): void {
    if (result.ok && hasTemporaryFailure(result.value)) this.#caller.turnAway(replica);
    if (result.ok || isDecision(result.failure)) return call.resolve(result);
    const { failure } = result;
    if (!isDefinite(failure)) call.unknown ??= failure;
    if (call.unknown === undefined && this.#limits.isRefusalFinal) return call.resolve(result);
    const pauseMs = PAUSES_MS[Math.min(call.attempts++, PAUSES_MS.length - 1)]!;
    call.leftMs = Math.round(call.limits.endMs - this.clock.nowMs() - pauseMs);
    if (this.isClosed) return giveUp(call, CLOSED);
    const neededMs = TEMPORARY.has(failure.code) ? 0 : AFTER_REFUSAL_MS_MIN;
    const isOver = !isTemporary(failure) || call.leftMs <= neededMs ||
      call.unknown !== undefined && !call.isRepeatable ||
      call.limits.isJoined === true && call.unknown === undefined && failure.code === "unavailable";
    // The client switches coordinators even after the last attempt. Why: later calls must not wait for the
    // same replica again.
    if (isTemporary(failure)) this.#caller.turnAway(replica);
    if (isOver) return giveUp(call, failure);
    this.clock.after(pauseMs, () => this.#attempt(call));
  }

  /** Whether all calls fail, because `close` was called. */
  get isClosed(): boolean {
    return this.closed.aborted;
  }

  /** Aborted by `close`. */
  get closed(): AbortSignal {
    return this.#closing.signal;
  }

  /** Ends all calls and closes all connections. */
  close(): void {
    this.#closing.abort();
    this.#limits.steering?.close();
    this.#caller.close();
  }
}

/** Ends a call with its last failure, unless another of its requests may have happened. */
function giveUp({ unknown, openCount, resolve }: Call, last: Failure): void {
  const message =
    "a second replica was asked too, and has not answered; the write may have happened, or may still happen";
  resolve(fail(unknown ?? (openCount > 0 ? { code: "timeout", message } : last)));
}

/** The failure of a call that was aborted. `sent` is its request, if that is in flight. */
export function aborted(signal: AbortSignal, sent?: Request): Failure {
  const isUnknown = sent !== undefined && isWrite(sent);
  return {
    code: "timeout",
    message: `the call was aborted (${signal.reason})` +
      (isUnknown ? `; the ${sent.op} may have happened, or may still happen` : ""),
    definite: !isUnknown,
  };
}
