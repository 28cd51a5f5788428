/**
 * Runs the requests of HTTP batches in rounds, so that other clients are served between rounds. Within a
 * round, requests for the same key run in order, and all other requests run concurrently.
 * @module
 */
import { HTTP_BATCH_CHARS_MAX, HTTP_BATCHED_MAX, HTTP_BATCHES_CHARS_MAX } from "../../protocol/limits.ts";

/** Maximum number of requests in a round: a few milliseconds of work. */
const ROUND_COUNT_MAX = 128;
/** Limit on the expected total length of the answers in one round. A single answer may be longer. */
const ROUND_CHARS_MAX = 512 * 1024;
/** Assumed length of an answer in the first round. */
const FIRST_CHARS = 32 * 1024;

/** Limits the total length of the answers to gets, for one batch and for all running batches. */
export class BatchRoom {
  readonly #held: { chars: number };
  #chars = 0;
  #isFull = false;

  /** `held`: the total length of the answers to gets, for all running batches. */
  constructor(held: { chars: number }) {
    this.#held = held;
  }

  /** Whether an answer has exceeded a limit. If so, the batch starts no more gets. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /**
   * Reserves space for the answer to a get; false if the answer would exceed a limit. The first answer always
   * fits.
   */
  take(chars: number): boolean {
    const isTooMuch = this.#chars + chars > HTTP_BATCH_CHARS_MAX ||
      this.#held.chars + chars > HTTP_BATCHES_CHARS_MAX;
    if (isTooMuch && this.#chars > 0) {
      this.#isFull = true;
      return false;
    }
    this.#chars += chars;
    this.#held.chars += chars;
    return true;
  }

  /** Releases the reserved space when the batch has ended. */
  end(): void {
    this.#held.chars -= this.#chars;
  }
}

/** Runs all batches of one replica. */
export class BatchRunner {
  readonly #held = { chars: 0 };
  #inFlightCount = 0;
  /** Resolves when the next round may begin. */
  #nextTurn: Promise<void> = Promise.resolve();

  /** Runs the requests of one batch. `keyOf`: the name of a request's key. Returns the answers in order. */
  async run<Request>(
    requests: readonly Request[],
    { keyOf, answer }: {
      keyOf(request: Request): string;
      answer(request: Request, room: BatchRoom): Promise<string>;
    },
  ): Promise<string[]> {
    const room = new BatchRoom(this.#held);
    const answers: string[] = [];
    let longest = FIRST_CHARS;
    try {
      while (answers.length < requests.length) {
        await this.#turn();
        const fitting = Math.floor(ROUND_CHARS_MAX / longest);
        const count = Math.max(1, Math.min(ROUND_COUNT_MAX, fitting, HTTP_BATCHED_MAX - this.#inFlightCount));
        const round = requests.slice(answers.length, answers.length + count);
        const texts = await this.#runRound(round, keyOf, (request) => answer(request, room));
        longest = Math.max(...texts.map(({ length }) => length));
        answers.push(...texts);
      }
      return answers;
    } finally {
      room.end();
    }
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

  async #runRound<Request>(
    round: readonly Request[],
    keyOf: (request: Request) => string,
    answer: (request: Request) => Promise<string>,
  ): Promise<string[]> {
    const texts: string[] = [];
    const byKey = Map.groupBy(round.keys(), (index) => keyOf(round[index]!));
    this.#inFlightCount += byKey.size;
    try {
      await Promise.all([...byKey.values()].map(async (indexes) => {
        for (const index of indexes) texts[index] = await answer(round[index]!);
      }));
    } finally {
      this.#inFlightCount -= byKey.size;
    }
    return texts;
  }
}
