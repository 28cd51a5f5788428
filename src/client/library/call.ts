/**
 * One call of a program, from the moment when it is made until it ends. The call owns its deadline, its signal and what
 * its attempts have shown. Every way of ending goes through `finish`.
 *
 * The present holder of the call checks its deadline with `leftMs`: the queue while the call waits, and `Client`
 * while it is in flight. The time limit starts again if the call has only been waiting for other calls, and one of
 * those is answered (`restart`). The default limit also starts again after large answers (`extend`).
 * @module
 */
import { assert } from "../../base/assert.ts";
import { fail, type Result } from "../../base/failure.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import type { Level } from "../../protocol/level.ts";
import { largeWriteMs } from "../../protocol/limits.ts";
import type { OnceWindow } from "../../protocol/once_window.ts";
import type { Reply } from "../../protocol/reply.ts";
import { isWrite, type Request } from "../../protocol/request.ts";
import type { VersionName } from "../../protocol/version_name.ts";
import { onAbort } from "../../base/abort.ts";
import type { Clock } from "../clock.ts";
import type { Route } from "./coordinator.ts";
import type { KnownKeyspace } from "./keyspaces.ts";
import { type Circumstances, type Duration, TimeLimit } from "./time_limit.ts";
import type { Deadline } from "./write_stamps.ts";

/** Options that limit how long one call may take. */
export interface CallOptions {
  /** The maximum duration of the call in milliseconds, including retries. In a scan, the limit applies to each page. */
  readonly timeout_ms?: number;
  /** Aborts the call. A write that was already sent may still take effect. */
  readonly signal?: AbortSignal;
}

/** The limits of a call, with the client's defaults filled in. */
export interface Limits extends Duration {
  /** The time limit of one attempt, if the request can be repeated and there is time for another attempt. */
  readonly attemptMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Set if a definite failure ends the call, although a later attempt may succeed. */
  readonly isRefusalFinal?: boolean;
  /**
   * The time limit of the update that this call is a part of, if any. The call has only the time that the earlier
   * parts have left.
   */
  readonly shared?: TimeLimit;
}

/** What a batch returns for one key. */
export interface Found {
  readonly kind: "found";
  readonly value: string | undefined;
  readonly version: VersionName | undefined;
}

/** The answer to a range delete in an eventual keyspace. Nothing was sent, so the caller must list and delete the keys. */
export interface Eventual {
  readonly kind: "eventual";
}

export type Answer = Result<Reply | Found | Eventual, Failure>;

/**
 * How much of the answer the caller of a get needs: the value, the value and its version, or the whole answer with
 * its receipt. A get that shares a `get_many` is answered with a `Found`.
 */
export type Need = "value" | "version" | "answer";

export type CallState =
  /** Waits for room in its queue's window, which limits the calls in flight (`window.ts`). */
  | "queued"
  /**
   * Is in a lane (a list of calls that are gathered to share requests), and will be sent in a moment, unless another
   * write of its key is in the way.
   */
  | "ready"
  /** Waits for another write of its key. */
  | "held"
  /** Is part of the next request. */
  | "batched"
  /**
   * Waits for a connection, for the client's registration or a seal in a strong keyspace, for a reading of the
   * replicas' clock, or for a leader.
   */
  | "preparing"
  | "sent"
  /** Waits before its next attempt. */
  | "backoff"
  /** Is between two of its steps, such as the get and the put of `expire`. */
  | "paused"
  | "ended";

/** The valid transitions. */
function mayFollow(from: CallState, to: CallState): boolean {
  switch (to) {
    case "ready":
      return from !== "ready" && from !== "batched" && from !== "ended";
    case "batched":
      return from !== "batched" && from !== "sent" && from !== "paused" && from !== "ended";
    case "sent":
    case "preparing":
      return from === "batched";
    case "ended":
    case "paused":
      return from !== "ended" && from !== to;
    case "held":
      return from === "ready";
    case "queued":
      return from === "held" || from === "backoff";
    case "backoff":
      return from === "preparing" || from === "sent";
  }
}

/** One attempt of one or several calls. */
export interface Execution {
  readonly calls: readonly Call[];
  readonly request: Request;
  readonly route: Route;
  readonly isWrite: boolean;
  readonly isRepeatable: boolean;
  readonly sentMs: number;
  readonly timeoutMs: number;
  readonly deadline: Deadline | undefined;
  /**
   * Whether the client knows if the write has happened. Set after a definite failure, or after the success of a request
   * for a single call, even if the call was aborted before. The success of a batch does not set it, because some writes
   * of the batch may still have failed.
   */
  readonly outcome: { isKnown: boolean };
}

/**
 * A node in the linked list of the open writes of one key; see `key_order.ts`. One list serves all keyspaces, because
 * a call may refer to the default keyspace with or without its name.
 */
export interface KeyPosition {
  readonly call: Call;
  readonly key: string;
  readonly keyspace: KnownKeyspace;
  before: KeyPosition | undefined;
  after: KeyPosition | undefined;
}

/**
 * A write to a strong keyspace, with the sequence number by which the keyspace detects a repetition. Every attempt
 * sends the same request, for the same calls.
 */
export interface NumberedWrite {
  readonly window: OnceWindow;
  readonly sequence: number;
  readonly request: Request;
  readonly calls: readonly Call[];
  /** How many of the calls may still send this write. */
  openCount: number;
}

/** The queue of a call. */
export interface CallOwner extends Circumstances {
  /** Makes a call ready to be sent, for its next attempt or its next step. */
  resume(call: Call): void;
  /**
   * Called when the cluster has refused an attempt, for example as `unavailable`. Takes the call out of the window of
   * calls in flight until its next attempt.
   */
  onRefused(nowMs: number, call: Call): void;
  /** Restarts the time limit of a queued call from the time at which a call ahead of it was last answered. */
  refresh(call: Call): void;
  /** Lets a write that is "held" behind another write of its key try again to be sent. Does nothing for other calls. */
  release(call: Call): void;
  /**
   * Called just before the program gets the answer. For a call with steps, called again without an answer after the
   * last step.
   */
  onFinished(nowMs: number, call: Call, answer: Answer | undefined): void;
}

/** Maximum timeout of a call: twice the maximum `request_timeout_ms`, plus one second. */
export const TIMEOUT_MS_MAX = 1_201_000;

/** The failure of calls after `close`. */
export const CLOSED: Failure = { code: "unavailable", message: "this client is closed; connect again" };

const OPEN_HEDGE: Failure = {
  code: "timeout",
  message:
    "a second replica was asked too, and has not answered; the write may have happened, or may still happen",
};

export class Call {
  readonly owner: CallOwner;
  readonly limits: Limits;
  /** The request of the present step. */
  request: Request;
  isWrite: boolean;
  need: Need = "answer";
  /** The client's default level. It applies to a write to an eventual keyspace that names no level of its own. */
  defaultLevel: Level | undefined;
  /** Whether the call may send further requests after this one; see `continueWith`. */
  hasSteps = false;
  /** Whether the call is a delete that will read its siblings first, if the keyspace has any. */
  readsSiblings = false;
  /** Whether the call bypasses the window (the limit on calls in flight), as a watch does. */
  isUrgent = false;

  /** When the call, or its latest step, was answered. */
  answeredMs = -Infinity;
  /** When the call was last admitted to the window of calls in flight; infinite if it never was. */
  enteredMs = Infinity;
  /** How long the call has waited before it was first admitted to that window. */
  queuedMs = 0;
  /**
   * The length of the call's values, as counted towards the limit on data in flight (`window.ts`); undefined while the
   * call does not count towards that limit.
   */
  windowChars: number | undefined;
  /** The call's node in the list of writes of each of its keys; see `key_order.ts`. */
  positions: readonly KeyPosition[] | undefined;
  /** The latest attempt. */
  execution: Execution | undefined;
  /** For a write to a strong keyspace: its request and sequence number, which every attempt reuses. */
  numbered: NumberedWrite | undefined;

  failedCount = 0;
  /**
   * Whether the cluster has refused an attempt, for example as `unavailable`. The retries of such a call have a
   * separate limit on calls in flight; see `send_queue.ts`.
   */
  wasRefused = false;
  /** The failure of the latest attempt. */
  lastFailure: Failure | undefined;
  /** The first failure that was not definite. If this is set, the write may have happened. */
  unknown: Failure | undefined;
  /**
   * How many copies of this write were also sent to other replicas (hedged), and have not been refused. Any of them may
   * still take effect.
   */
  openHedgeCount = 0;
  /** Whether the call must be sent in a request of its own, because of its contents or after a failure. */
  isAlone = true;
  /**
   * Whether a later write of the same key may have happened, so that sending this write again would undo the later
   * write.
   */
  isOvertaken = false;
  /**
   * Whether the next attempt of a read keeps the level that the program asked for. After a switch of the coordinator,
   * the client otherwise raises the level, so that the read sees the client's recent writes (`own_writes.ts`).
   */
  isWithoutAddition = false;
  /**
   * Whether this get has already failed at the former coordinator. After a switch, a get goes there if the client has
   * written its key through that replica, and no majority has acknowledged the write (`own_writes.ts`).
   */
  hasAskedFormer = false;

  #state: CallState = "queued";
  readonly #limit: TimeLimit;
  /**
   * When the call began to wait in its queue. Answers to other calls before this time do not restart its time limit.
   */
  #beganMs = Infinity;
  #done: (answer: Answer) => void;
  #stopListening: (() => void) | undefined;

  constructor(owner: CallOwner, request: Request, limits: Limits, done: (answer: Answer) => void) {
    this.limits = limits;
    this.request = request;
    this.isWrite = isWrite(request);
    this.owner = owner;
    this.#limit = limits.shared ?? new TimeLimit(limits);
    this.#limit.passTo(this);
    this.#done = done;
  }

  get state(): CallState {
    return this.#state;
  }

  /** Since when the call has waited for the cluster. */
  get startMs(): number {
    return Math.max(this.#beganMs, this.#limit.startMs);
  }

  /** Whether the program waits for an answer. */
  get isOpen(): boolean {
    return this.#state !== "ended" && this.#state !== "paused";
  }

  /** Whether the request may be sent again after an attempt with an unknown outcome. */
  get isRepeatable(): boolean {
    return !this.isWrite || this.numbered !== undefined;
  }

  /**
   * Whether no attempt has failed yet, and the call is not urgent (`isUrgent`). While such a call is "queued" or
   * "held", it waits only for other calls of this client, so their answers restart its time limit.
   */
  get isUntried(): boolean {
    return this.failedCount === 0 && !this.isUrgent;
  }

  get isElastic(): boolean {
    return this.limits.isElastic === true;
  }

  get mayHaveHappened(): boolean {
    return this.unknown !== undefined || this.openHedgeCount > 0;
  }

  moveTo(state: CallState): void {
    assert(mayFollow(this.#state, state), "a call has made a change of state that is not allowed");
    this.#state = state;
  }

  /** Ends the call when its signal is aborted, possibly at once. */
  listen(clock: Pick<Clock, "nowMs">): void {
    const { signal } = this.limits;
    if (signal === undefined) return;
    this.#stopListening = onAbort(signal, () => {
      if (this.#state === "sent" && this.isWrite) this.unknown = aborted(signal, this.request);
      this.giveUp(clock.nowMs(), aborted(signal));
    });
  }

  /**
   * The time limit of the next attempt. If the request cannot be repeated, or if there is no time for two attempts,
   * the attempt gets all the time that is left, because a longer attempt is more likely to succeed.
   */
  attemptMs(nowMs: number, isRepeatable: boolean = this.isRepeatable): number {
    const { request, limits } = this;
    const leftMs = Math.max(1, Math.round(this.leftMs(nowMs)));
    const usualMs = limits.attemptMs + (request.op === "put" ? largeWriteMs(request.value?.length ?? 0) : 0);
    return isRepeatable && leftMs >= 2 * usualMs ? usualMs : leftMs;
  }

  /** The time since the call began to wait in its queue. */
  ageMs(nowMs: number): number {
    return nowMs - this.#beganMs;
  }

  /** The time until the deadline. */
  leftMs(nowMs: number): number {
    return this.#limit.leftMs(nowMs, this.owner);
  }

  /** Starts the time limit, unless the limit is shared with earlier parts of an update, and so is already running. */
  begin(nowMs: number): void {
    this.#beganMs = nowMs;
    if (!this.#limit.hasStarted) this.#limit.restart(nowMs);
  }

  /** Restarts the time limit from `startMs`, unless the call began or its limit last started after that time. */
  restart(startMs: number, limitMs?: number): void {
    if (startMs > this.#beganMs) this.#limit.restart(startMs, limitMs);
  }

  /** If the call is queued, restarts its time limit from the latest answer to a call ahead of it. */
  refresh(): void {
    this.owner.refresh(this);
  }

  /** Restarts the time limit as `restart` does, unless the program has chosen the limit itself. */
  extend(startMs: number, limitMs?: number): void {
    if (this.limits.isElastic) this.restart(startMs, limitMs);
  }

  /**
   * Called while this write waits for an earlier write of its key. If the earlier write's time limit has restarted,
   * restarts this write's limit too, unless an attempt of this write has already failed.
   */
  waitFor(earlier: Call): void {
    if (this.isUntried) this.#limit.follow(earlier.#limit, this.#beganMs);
  }

  /** Notes the failure of an attempt. */
  onFailure(failure: Failure): void {
    this.failedCount++;
    this.lastFailure = failure;
    if (!isDefinite(failure)) this.unknown ??= failure;
  }

  /**
   * Ends the call with the failure `last`. If an earlier attempt may have taken effect, reports an unknown outcome
   * instead.
   */
  giveUp(nowMs: number, last: Failure): void {
    this.finish(nowMs, fail(this.unknown ?? (this.openHedgeCount > 0 ? OPEN_HEDGE : last)));
  }

  /** Gives the program its answer. Does nothing if the call has already been answered. */
  finish(nowMs: number, answer: Answer): void {
    if (!this.isOpen) return;
    this.moveTo(this.hasSteps ? "paused" : "ended");
    this.#stopListening?.();
    this.owner.onFinished(nowMs, this, answer);
    this.dropNumber();
    this.#done(answer);
  }

  /** Makes the call send its next attempt alone, after its batch has failed without any effect. */
  splitOff(): void {
    this.isAlone = true;
    this.unknown = undefined;
    this.openHedgeCount = 0;
    this.dropNumber();
  }

  /**
   * Called when this call will not be sent under its sequence number again. The calls of a batch share one number,
   * which is marked as finished when the last of them has dropped it.
   */
  dropNumber(): void {
    const { numbered } = this;
    this.numbered = undefined;
    if (numbered !== undefined && --numbered.openCount === 0) numbered.window.end(numbered.sequence);
  }

  /**
   * Begins the next step of the call with this request. The step gets only the time that the earlier steps have left.
   */
  continueWith(request: Request, done: (answer: Answer) => void, clock: Pick<Clock, "nowMs">): void {
    this.request = request;
    this.isWrite = isWrite(request);
    this.#done = done;
    this.isAlone = true;
    this.execution = undefined;
    this.failedCount = 0;
    this.lastFailure = undefined;
    this.isOvertaken = false;
    this.isWithoutAddition = false;
    this.unknown = undefined;
    this.openHedgeCount = 0;
    this.owner.resume(this);
    this.listen(clock);
  }

  /** Ends a call after its last step. */
  endSteps(nowMs: number): void {
    this.moveTo("ended");
    this.owner.onFinished(nowMs, this, undefined);
  }
}

/** The failure of a call that was aborted. `write` is its request, if that is a write in flight. */
export function aborted(signal: AbortSignal, write?: Request): Failure {
  const risk = write === undefined ? "" : `; the ${write.op} may have happened, or may still happen`;
  return { code: "timeout", message: `the call was aborted (${signal.reason})${risk}`, definite: !write };
}
