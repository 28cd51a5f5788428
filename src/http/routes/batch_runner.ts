/**
 * Runs the requests of HTTP batches in rounds, so that other clients are served between rounds. Within a
 * round, requests for the same key run in order, and all other requests run concurrently.
 * @module
 */
import { HTTP_BATCH_CHARS_MAX, HTTP_BATCHED_MAX } from "../../protocol/limits.ts";
import type { Reservation } from "../server/exchange.ts";

/** Maximum number of requests in a round: a few milliseconds of work. */
const ROUND_COUNT_MAX = 128;
/** Limit on the expected total length of the answers in one round. A single answer may be longer. */
const ROUND_CHARS_MAX = 512 * 1024;
/** Assumed length of an answer in the first round. */
const FIRST_CHARS = 32 * 1024;

/** Limits the total length of the answers to the gets of one batch, and reserves the memory for them. */
export class BatchRoom {
  /** The expected length of each answer in the next round. */
  expectedChars = FIRST_CHARS;
  readonly #reservation: Reservation | undefined;
  #chars = 0;
  #isFull = false;
  #droppedChars = 0;

  constructor(reservation: Reservation | undefined) {
    this.#reservation = reservation;
  }

  /** Whether an answer has exceeded the limit, or the client has gone. If so, the batch starts no more gets. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** The length of the longest answer that was dropped for lack of memory since the last `wait`. */
  get droppedChars(): number {
    return this.#droppedChars;
  }

  /**
   * Makes room for the answer to a get. `full`: the answer would exceed the limit, which the first answer may.
   * `later`: there is no memory, and the get must run again after `wait`.
   */
  take(chars: number): "taken" | "full" | "later" {
    const total = this.#chars + chars;
    if (total > HTTP_BATCH_CHARS_MAX && this.#chars > 0) {
      this.#isFull = true;
      return "full";
    }
    if (this.#reservation?.tryRaise(total) === false && !this.#isFull) return this.postpone(chars);
    this.#chars = total;
    return "taken";
  }

  /** Records that the answer to a get was dropped, so that the get must run again after `wait`. */
  postpone(chars: number): "later" {
    this.#droppedChars = Math.max(this.#droppedChars, chars);
    return "later";
  }

  /** Waits for all the memory that the batch may need, so that batches finish one by one and do not grow together. */
  async wait(): Promise<void> {
    const outcome = await this.#reservation!.raise(Math.max(HTTP_BATCH_CHARS_MAX, this.#droppedChars));
    this.#droppedChars = 0;
    if (outcome === "released") this.#isFull = true;
  }
}

/** Runs all batches of one replica. */
export class BatchRunner {
  #inFlightCount = 0;
  /** Resolves when the next round may begin. */
  #nextTurn: Promise<void> = Promise.resolve();

  /**
   * Runs the requests of one batch, and returns the answers in order. `keyOf`: the name of a request's key. `answer`
   * returns undefined for a get that must run again because `BatchRoom` said `later`.
   */
  async run<Request>(
    requests: readonly Request[],
    { keyOf, answer, reservation, hasOnlyWrites }: {
      keyOf(request: Request): string;
      answer(request: Request, room: BatchRoom): Promise<string | undefined>;
      /** Whether the answers are known to be short, so that the first round can have the full size. */
      readonly hasOnlyWrites?: boolean;
      readonly reservation?: Reservation | undefined;
    },
  ): Promise<string[]> {
    const room = new BatchRoom(reservation);
    const answers: string[] = new Array(requests.length);
    const unanswered = [...requests.keys()];
    if (hasOnlyWrites) room.expectedChars = 1;
    while (unanswered.length > 0) {
      // Run a single write at once, as a PUT would run. Otherwise the turns would limit the rate of such writes.
      const isSingleWrite = hasOnlyWrites && requests.length === 1;
      if (!isSingleWrite) await this.#turn();
      const fitting = Math.floor(ROUND_CHARS_MAX / room.expectedChars);
      const count = Math.max(1, Math.min(ROUND_COUNT_MAX, fitting, HTTP_BATCHED_MAX - this.#inFlightCount));
      const round = unanswered.splice(0, count);
      await this.#runRound(Map.groupBy(round, (index) => keyOf(requests[index]!)), async (index) => {
        const text = await answer(requests[index]!, room);
        if (text !== undefined) answers[index] = text;
        return text !== undefined;
      });
      room.expectedChars = Math.max(room.droppedChars, ...round.map((index) => answers[index]?.length ?? 0));
      const postponed = round.filter((index) => answers[index] === undefined);
      unanswered.unshift(...postponed);
      if (postponed.length > 0) await room.wait();
    }
    return answers;
  }

  /**
   * Waits so that at most one round starts per turn of the event loop. Why: a replica with many batches must
   * still read the requests of other clients.
   */
  async #turn(): Promise<void> {
    const turn = this.#nextTurn;
    this.#nextTurn = turn.then(() => new Promise((resolve) => setTimeout(resolve)));
    await turn;
  }

  /** Runs the requests of each key in order, until `run` returns false for one. */
  async #runRound(
    byKey: ReadonlyMap<string, readonly number[]>,
    run: (index: number) => Promise<boolean>,
  ): Promise<void> {
    this.#inFlightCount += byKey.size;
    try {
      await Promise.all([...byKey.values()].map(async (indexes) => {
        for (const index of indexes) if (!await run(index)) return;
      }));
    } finally {
      this.#inFlightCount -= byKey.size;
    }
  }
}
