/**
 * Limits the calls that a client has in flight in one keyspace. Further calls wait, and begin in order.
 *
 * The limit grows while answers come quickly, and shrinks while they are slow. The time of a waiting call runs only
 * while no other call is answered. So a long queue makes no call fail, and a cluster that is down fails them all at once.
 * @module
 */
import { fail, type Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import { onAbort } from "../abort.ts";
import { afterTurns } from "../turns.ts";
import { aborted, type CallOptions, type Calls, isTemporary, type Limits } from "./calls.ts";
import type { Answer } from "./joined_calls.ts";

const CALLS_MIN = 64;
const CALLS_MAX = 2048;

/** The total length of the values in flight. A longer one is sent alone. */
const CHARS_MAX = 8 * 1024 * 1024;

/** An answer is slow if it has taken more than this part of the time for one attempt. */
const SLOW_PART = 1 / 4;

/** After this part of that time without any answer, the replica may have stopped. */
const STALLED_PART = 1 / 2;

/** After this time without calls, the limit begins again at its minimum, because the next calls may be heavier. */
const IDLE_MS = 1000;

const SWEEP_MS = 50;

type Whole = Result<Reply, Failure>;

/** Sends a call, and calls `done` once. */
export type Send = (limits: Limits, done: (answer: Answer) => void) => void;

interface Waiting {
  readonly chars: number;
  readonly timeoutMs: number;
  readonly isElastic: boolean;
  readonly signal: AbortSignal | undefined;
  readonly resolve: (answer: Answer) => void;
  /** Undefined once the call has begun or failed. */
  send: Send | undefined;
  stopListening: (() => void) | undefined;
  /** When the program first paused after it made the call. */
  sinceMs: number;
}

export class CallQueue {
  readonly #calls: Calls;
  /** The calls from `#first` on wait. Those from `#timed` on have no `sinceMs` yet. */
  #waiting: (Waiting | undefined)[] = [];
  #first = 0;
  #timed = 0;
  #count = 0;
  #chars = 0;
  #countMax = CALLS_MIN;
  #sentMs = -Infinity;
  #answeredMs = -Infinity;
  /** Whether the last call that was sent was a probe. */
  #hasProbed = false;
  /** No waiting call has a shorter time limit. */
  #shortestMs = Infinity;
  #isDue = false;
  #stopSweep: (() => void) | undefined;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** Calls `send` when it is the turn of this call, and `resolve` with its answer. `chars` is the length of its values. */
  start(options: CallOptions, chars: number, send: Send, resolve: Waiting["resolve"]): void {
    const { signal } = options;
    const timeoutMs = this.#calls.timeoutOf(options);
    const isElastic = this.#calls.isElastic(options);
    const call: Waiting = {
      chars,
      timeoutMs,
      isElastic,
      signal,
      resolve,
      send,
      stopListening: undefined,
      sinceMs: 0,
    };
    if (signal !== undefined) call.stopListening = onAbort(signal, () => end(call, aborted(signal)));
    this.#waiting.push(call);
    if (timeoutMs < this.#shortestMs) this.#shortestMs = timeoutMs;
    this.#beginSoon();
  }

  /** Like `start`, with promises. */
  run(options: CallOptions, send: (limits: Limits) => Promise<Whole>): Promise<Whole> {
    return new Promise((resolve) =>
      this.start(options, 0, (limits, done) => void send(limits).then(done), resolve as Waiting["resolve"])
    );
  }

  /** Not at once, because a program may take seconds to make its calls, and nothing is sent meanwhile. */
  #beginSoon(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    afterTurns(1, () => this.#begin());
  }

  #begin(): void {
    const { clock } = this.#calls;
    const nowMs = clock.nowMs();
    const waiting = this.#waiting;
    this.#isDue = false;
    while (this.#timed < waiting.length) waiting[this.#timed++]!.sinceMs = nowMs;
    if (this.#count === 0 && nowMs - this.#answeredMs > IDLE_MS) this.#countMax = CALLS_MIN;
    // Calls begin in groups, so that they can share requests.
    const group = Math.min(waiting.length - this.#first, this.#countMax / 4, CALLS_MIN);
    const hasRoom = this.#count + group <= this.#countMax;
    while (hasRoom && this.#first < this.#timed && this.#hasRoomFor(waiting[this.#first]!)) {
      const call = waiting[this.#first]!;
      waiting[this.#first++] = undefined;
      this.#send(call, nowMs);
    }
    if (2 * this.#first >= waiting.length) {
      this.#waiting = waiting.slice(this.#first);
      this.#timed -= this.#first;
      this.#first = 0;
    }
    if (this.#waiting.length > 0) this.#stopSweep ??= clock.after(SWEEP_MS, () => this.#sweep());
    else {
      this.#stopSweep?.();
      this.#stopSweep = undefined;
      this.#shortestMs = Infinity;
    }
  }

  #hasRoomFor({ send, chars }: Waiting): boolean {
    if (send === undefined || this.#count === 0) return true;
    return this.#count < this.#countMax && this.#chars + chars <= CHARS_MAX;
  }

  #send(call: Waiting, nowMs: number): void {
    const { send, chars, signal, isElastic, resolve } = call;
    if (send === undefined) return;
    const leftMs = this.#leftMs(call, nowMs);
    if (leftMs <= 0) return end(call, timedOut(call));
    call.send = undefined;
    call.stopListening?.();
    this.#sentMs = nowMs;
    this.#hasProbed = false;
    this.#count++;
    this.#chars += chars;
    const { attemptMs, clock } = this.#calls;
    send({ timeoutMs: leftMs, attemptMs, endMs: nowMs + leftMs, signal, isElastic }, (answer) => {
      this.#count--;
      this.#chars -= chars;
      if (answer.ok || !isTemporary(answer.failure)) this.#onAnswered(clock.nowMs(), nowMs);
      if (this.#first < this.#waiting.length) this.#beginSoon();
      resolve(answer);
    });
  }

  #onAnswered(nowMs: number, sentMs: number): void {
    this.#answeredMs = nowMs;
    const step = nowMs - sentMs > SLOW_PART * this.#calls.attemptMs ? -1 : 1;
    this.#countMax = Math.max(CALLS_MIN, Math.min(CALLS_MAX, this.#countMax + step));
  }

  /** A moment does not count, so that calls which begin together have equal limits, and can share a request. */
  #leftMs({ timeoutMs, sinceMs }: Waiting, nowMs: number): number {
    const waitedMs = nowMs - Math.max(sinceMs, this.#answeredMs);
    return waitedMs < SWEEP_MS ? timeoutMs : Math.round(timeoutMs - waitedMs);
  }

  /** Fails the waiting calls whose time is over. */
  #sweep(): void {
    const nowMs = this.#calls.clock.nowMs();
    this.#stopSweep = undefined;
    if (nowMs - this.#answeredMs >= this.#shortestMs) {
      this.#shortestMs = Infinity;
      for (const call of this.#waiting) {
        if (call?.send === undefined) continue;
        if (this.#leftMs(call, nowMs) <= 0) end(call, timedOut(call));
        else this.#shortestMs = Math.min(this.#shortestMs, call.timeoutMs);
      }
    }
    this.#probe(nowMs);
    this.#begin();
  }

  /** If the calls in flight get no answers, sends one more, to another replica. Its answer keeps the others waiting. */
  #probe(nowMs: number): void {
    if (nowMs - Math.max(this.#sentMs, this.#answeredMs) < STALLED_PART * this.#calls.attemptMs) return;
    const call = this.#waiting.find((each, at) => at < this.#timed && each?.send !== undefined);
    if (call === undefined) return;
    if (this.#answeredMs < this.#sentMs || !this.#hasProbed) this.#calls.turnAway();
    this.#send(call, nowMs);
    this.#hasProbed = true;
  }
}

function end(call: Waiting, failure: Failure): void {
  call.send = undefined;
  call.stopListening?.();
  call.resolve(fail(failure));
}

function timedOut({ timeoutMs }: Waiting): Failure {
  const message =
    `the call was not sent: for ${timeoutMs} ms the cluster has answered none of the calls before it`;
  return { code: "timeout", message, definite: true };
}
