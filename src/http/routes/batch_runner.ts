/**
 * Runs the requests of HTTP batches in rounds. The requests of a round have different keys, and run concurrently. So
 * the requests for one key run in order.
 * @module
 */
import { HTTP_BATCH_CHARS_MAX, HTTP_BATCHED_MAX } from "../../protocol/limits.ts";
import type { Reservation } from "../server/exchange.ts";

/** For this long, all batches together may start requests. Then they wait until other clients have had their turn. */
const SLICE_MS = 2;
/** Limit on the expected total length of the answers in one round. A single answer may be longer. */
const ROUND_CHARS_MAX = 512 * 1024;
/** The assumed length of the answer to a get, until some are known. */
export const UNKNOWN_ANSWER_CHARS = 32 * 1024;

/** Limits the total length of the answers to the gets of one batch, and reserves the memory for them. */
export class BatchRoom {
  /** The expected length of each answer in the present round. */
  expectedChars: number;
  #nextExpectedChars = 1;
  readonly #reservation: Reservation | undefined;
  #chars = 0;
  #isFull = false;
  #droppedChars = 0;

  constructor(reservation: Reservation | undefined, expectedChars: number) {
    this.expectedChars = expectedChars;
    this.#reservation = reservation;
  }

  /** Whether an answer has exceeded the limit, or the client has gone. If so, the batch starts no more gets. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** Records that the answers in the next round may be this long. */
  expect(chars: number): void {
    this.#nextExpectedChars = Math.max(this.#nextExpectedChars, chars);
  }

  /**
   * Makes room for the answer to a get. `full`: the answer would exceed the limit, which the first answer may.
   * `later`: there is no memory, and the get must run again in a later round.
   */
  take(chars: number): "taken" | "full" | "later" {
    const total = this.#chars + chars;
    if (total > HTTP_BATCH_CHARS_MAX && this.#chars > 0) {
      this.#isFull = true;
      return "full";
    }
    if (this.#reservation?.tryRaise(total) === false && !this.#isFull) {
      this.postpone(chars);
      return "later";
    }
    this.#chars = total;
    return "taken";
  }

  /** Records that the answer to a get was dropped for lack of memory. */
  postpone(chars: number): void {
    this.#droppedChars = Math.max(this.#droppedChars, chars);
    this.expect(chars);
  }

  /**
   * Prepares the next round. If an answer was dropped, waits for all the memory that the batch may need, so that batches
   * finish one by one and do not grow together.
   */
  async endRound(): Promise<void> {
    this.expectedChars = this.#nextExpectedChars;
    this.#nextExpectedChars = 1;
    if (this.#droppedChars === 0) return;
    const outcome = await this.#reservation!.raise(Math.max(HTTP_BATCH_CHARS_MAX, this.#droppedChars));
    this.#droppedChars = 0;
    if (outcome === "released") this.#isFull = true;
  }
}

/** The requests of one batch, which are known by their indexes. */
export interface BatchWork {
  /** The answers so far. A request that has none after its round runs again. */
  readonly bodies: readonly (string | undefined)[];
  /** Sends one request to the replica in each step, and yields the end of that request. May leave out the last ones. */
  start(round: readonly number[]): Iterable<Promise<void>>;
}

interface Slice {
  readonly beganMs: number;
  readonly timer: ReturnType<typeof setTimeout>;
  readonly end: PromiseWithResolvers<void>;
}

/** Runs all batches of one replica. */
export class BatchRunner {
  #inFlightCount = 0;
  #batchCount = 0;
  /** The present slice of time. It ends with a timer, so that the event loop reads the requests of other clients. */
  #slice: Slice | undefined;

  /** Runs a batch until each request has its answer. `keys` has the name of each request's key. */
  async run(work: BatchWork, keys: readonly string[], room: BatchRoom): Promise<void> {
    this.#batchCount++;
    try {
      await this.#runRounds(work, keys, room);
    } finally {
      this.#batchCount--;
      if (this.#batchCount === 0) this.#endSlice();
    }
  }

  async #runRounds(work: BatchWork, keys: readonly string[], room: BatchRoom): Promise<void> {
    // Start a single request at once, as if it had come without a batch. That saves the timer of a slice.
    const isSliced = keys.length > 1;
    let unanswered = keys.map((_, index) => index);
    while (unanswered.length > 0) {
      while (isSliced && !this.#hasTime()) await this.#slice!.end.promise;
      const fitting = Math.floor(ROUND_CHARS_MAX / room.expectedChars);
      const count = Math.max(1, Math.min(fitting, HTTP_BATCHED_MAX - this.#inFlightCount));
      const round = firstOfEachKey(unanswered.slice(0, count), keys);
      this.#inFlightCount += round.length;
      try {
        const running: Promise<void>[] = [];
        for (const ended of work.start(round)) {
          // Handle a rejection only below. Until then it must not count as unhandled, which would stop the replica.
          ended.catch(() => {});
          running.push(ended);
          while (isSliced && !this.#hasTime()) await this.#slice!.end.promise;
        }
        await Promise.all(running);
      } finally {
        this.#inFlightCount -= round.length;
      }
      await room.endRound();
      unanswered = unanswered.filter((index) => work.bodies[index] === undefined);
    }
  }

  /** Whether the present slice has time left. Begins a slice if there is none. */
  #hasTime(): boolean {
    const nowMs = performance.now();
    this.#slice ??= {
      beganMs: nowMs,
      timer: setTimeout(() => this.#endSlice()),
      end: Promise.withResolvers(),
    };
    return nowMs - this.#slice.beganMs < SLICE_MS;
  }

  #endSlice(): void {
    clearTimeout(this.#slice?.timer);
    this.#slice?.end.resolve();
    this.#slice = undefined;
  }
}

function firstOfEachKey(indexes: readonly number[], keys: readonly string[]): number[] {
  const seen = new Set<string>();
  return indexes.filter((index) => {
    const { size } = seen;
    return seen.add(keys[index]!).size > size;
  });
}
