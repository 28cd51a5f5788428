/**
 * Shares the replica's single thread among its clients. This module knows neither connections nor requests.
 *
 * The bytes of answers per turn of the event loop are limited, and clients with small answers are served
 * first. Why: Deno seldom polls for new input while other work is pending. A client with a small request
 * would otherwise wait for all large answers to other clients.
 * @module
 */
import type { ErrorCode } from "../../protocol/error_codes.ts";
import { SMALL_VALUE_BYTES } from "../../protocol/limits.ts";
import { OutputTurns } from "./output_turns.ts";

/**
 * Maximum bytes of answers per turn of the event loop, which is a few milliseconds of work. Further requests
 * wait for the next turn.
 */
const TURN_BYTES_MAX = 512 * 1024;
/** Cost of a request in addition to its answer, expressed in bytes. */
const REQUEST_BYTES = 512;
/** While only one client sends requests, a cost of up to this many bytes does not count towards `TURN_BYTES_MAX`. */
const SHORT_BYTES = 1024;
/**
 * Limit on the total expected size of the answers to requests in flight, counting only large answers (those above
 * `SMALL_VALUE_BYTES`).
 */
const LARGE_BYTES_MAX = 1024 * 1024;
/** Initial limit on the requests in flight from new clients, whose answer sizes are not known yet. */
const FRESH_MAX = 2;
/** Assumed size of the answer to a client's first request. */
const FRESH_BYTES = 64 * 1024;

/**
 * The expected size in bytes of the next answer to a client. Undefined only for a new client that has not had
 * an answer yet.
 */
export type Expected = number | undefined;

/** A waiting client. `begin` starts one request, and returns false if the client has no more requests. */
interface Waiting {
  readonly expected: Expected;
  begin(expected: Expected): boolean;
}

/**
 * Decides which request starts next. Each client queues one request at a time, so that all clients take
 * turns.
 */
export class AnswerTurns {
  /** Schedules the remaining chunks of large answers. */
  readonly output: OutputTurns;
  readonly #nextTurn: (wake: () => void) => void;
  readonly #small: Waiting[] = [];
  /** Waiting clients that have not had an answer yet. */
  readonly #fresh: Waiting[] = [];
  readonly #large: Waiting[] = [];
  #turnBytes = 0;
  /** The first client that called `enter` in this turn of the event loop, and whether other clients compete with it. */
  #client: Waiting["begin"] | undefined;
  #isShared = false;
  /**
   * Expected bytes of the large answers in flight. `sweep` resets the total after a time without answers.
   */
  #largeBytes = 0;
  /**
   * The number of requests in flight from new clients, and the limit on that number. The limit grows when
   * such a request gets a small answer, and is reset by a large answer.
   */
  #freshCount = 0;
  #freshMax = FRESH_MAX;
  /** Whether a large request, and whether a request of a new client, was answered since the last `sweep`. */
  #hasLargeProgress = false;
  #hasFreshProgress = false;
  #isArmed = false;

  /** `nextTurn` calls `wake` in a later turn of the event loop, after Deno has polled for input. */
  constructor(nextTurn: (wake: () => void) => void) {
    this.#nextTurn = nextTurn;
    this.output = new OutputTurns(nextTurn);
  }

  /**
   * Whether a request may start now. If not, `begin` is called later. Each distinct `begin` function counts
   * as one client. Requires: `end` is called for each request that started.
   */
  enter(expected: Expected, begin: (expected: Expected) => boolean): boolean {
    this.#client ??= begin;
    if (begin !== this.#client) this.#isShared = true;
    const queue = this.#queueFor(expected);
    if (queue.length === 0 && this.#turnBytes < TURN_BYTES_MAX && this.#hasRoomFor(expected)) {
      this.#onBegin(expected);
      return true;
    }
    queue.push({ expected, begin });
    this.#arm(this.#isWaitedFor);
    return false;
  }

  /**
   * Counts `requestCount` more requests towards this turn's limit, for a costly request that has just started, such
   * as a batch. Does nothing while only one client sends requests.
   */
  charge(requestCount: number): void {
    if (this.#isShared) this.#spend(requestCount * REQUEST_BYTES);
  }

  /**
   * Records the answer to a request. `expected` is the value that was passed to `enter`. A caller that calls `end`
   * early, as for a watch, passes 0 when it calls `end` again with the real answer.
   */
  end(expected: Expected, answerBytes: number): void {
    this.#spend(Math.max(0, answerBytes - foreseenBytes(expected)));
    if (expected === undefined) {
      this.#freshCount--;
      this.#freshMax = isLargeAnswer(answerBytes) ? FRESH_MAX : this.#freshMax + 1;
      this.#hasFreshProgress = true;
    } else if (isLargeAnswer(expected)) {
      this.#largeBytes = Math.max(0, this.#largeBytes - expected);
      this.#hasLargeProgress = true;
    } else return;
    this.#arm(this.#isWaitedFor);
  }

  /**
   * Called periodically. Lets more large requests, or more requests of new clients, start if none of that
   * kind was answered since the last call. Why: requests that wait for an unresponsive peer cost this replica
   * nothing.
   */
  sweep(): void {
    if (!this.#hasLargeProgress) this.#largeBytes = 0;
    // If no new client is waiting, allow `FRESH_MAX` requests of new clients beyond those in flight, which by now are
    // probably waiting for other replicas and cost little. If new clients are waiting and none was answered since the
    // last call, double the limit.
    if (this.#fresh.length === 0) this.#freshMax = FRESH_MAX + this.#freshCount;
    else if (!this.#hasFreshProgress) this.#freshMax = 2 * Math.max(this.#freshMax, this.#freshCount);
    this.#hasLargeProgress = this.#hasFreshProgress = false;
    this.#arm(this.#isWaitedFor);
  }

  #queueFor(expected: Expected): Waiting[] {
    if (expected === undefined) return this.#fresh;
    return isLargeAnswer(expected) ? this.#large : this.#small;
  }

  #hasRoomFor(expected: Expected): boolean {
    if (expected === undefined) return this.#hasFreshRoom;
    return !isLargeAnswer(expected) || this.#hasRoom;
  }

  get #hasRoom(): boolean {
    return this.#largeBytes < LARGE_BYTES_MAX;
  }

  get #hasFreshRoom(): boolean {
    return this.#freshCount < this.#freshMax;
  }

  get #isWaitedFor(): boolean {
    const mayStartFresh = this.#fresh.length > 0 && this.#hasFreshRoom;
    const mayStartLarge = this.#large.length > 0 && this.#hasRoom;
    return this.#small.length > 0 || mayStartFresh || mayStartLarge;
  }

  #onBegin(expected: Expected): void {
    // Charges the expected size of the answer in advance. Why: many answers may become ready in the same
    // turn.
    this.#spend(REQUEST_BYTES + foreseenBytes(expected));
    if (expected === undefined) this.#freshCount++;
    else if (isLargeAnswer(expected)) this.#largeBytes += expected;
  }

  #spend(bytes: number): void {
    // While there is only one client, do not count small costs. Otherwise they would add up to the limit, and waiting
    // for the next turn takes a timer, which costs as much as ten small requests.
    if (!this.#isShared && bytes <= SHORT_BYTES) return;
    this.#turnBytes += bytes;
    // Schedule the next turn, which resets `#turnBytes`, once half of the limit is used. That turn then usually begins
    // before any request has to wait.
    this.#arm(this.#turnBytes > TURN_BYTES_MAX / 2);
  }

  #arm(isNeeded: boolean): void {
    if (this.#isArmed || !isNeeded) return;
    this.#isArmed = true;
    this.#nextTurn(() => this.#onTurn());
  }

  #onTurn(): void {
    this.#turnBytes = 0;
    this.#client = undefined;
    this.#isShared = this.#small.length > 0;
    while (this.#small.length > 0 && this.#turnBytes < TURN_BYTES_MAX) this.#begin(this.#small.shift()!);
    // Starts at least one large request or one request of a new client, if the limits allow. Why: many small
    // requests must not starve a large request.
    do {
      // Among new clients, start the one that arrived last. Otherwise a client would wait behind a whole burst of
      // earlier new clients, whose answers may be large.
      const next = (this.#hasFreshRoom ? this.#fresh.pop() : undefined) ??
        (this.#hasRoom ? this.#large.shift() : undefined);
      if (next === undefined) break;
      this.#begin(next);
    } while (this.#turnBytes < TURN_BYTES_MAX);
    this.#isArmed = false;
    this.#arm(this.#isWaitedFor);
  }

  #begin({ expected, begin }: Waiting): void {
    this.#onBegin(expected);
    if (!begin(expected)) this.end(expected, 0);
  }
}

/**
 * Updates the expected answer size after an answer or a failure. After a large answer, the estimate falls gradually.
 * After `overloaded`, the client is expected to need large answers, because most byte limits that cause this error
 * exempt small values.
 */
export function expectedAfter(expected: Expected, answerBytes: number, failure?: ErrorCode): Expected {
  if (failure === "overloaded") return Math.max(SMALL_VALUE_BYTES + 1, expected ?? 0);
  return failure === undefined ? Math.max(answerBytes, (expected ?? 0) >> 1) : expected ?? 0;
}

function foreseenBytes(expected: Expected): number {
  if (expected === undefined) return FRESH_BYTES;
  return isLargeAnswer(expected) ? expected : 0;
}

function isLargeAnswer(expected: Expected): expected is number {
  return expected !== undefined && expected > SMALL_VALUE_BYTES;
}
