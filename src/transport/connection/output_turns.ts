/**
 * Spreads large output over several turns of the event loop. The output is written in chunks, with a limit on
 * the bytes per turn.
 *
 * Why: Deno seldom polls for new input while sockets accept output. With 40 clients that read large answers,
 * other clients would wait for seconds.
 * @module
 */

/** Maximum bytes written per turn of the event loop. Writing them takes a few milliseconds. */
const TURN_BYTES_MAX = 512 * 1024;

/** Decides when each connection sends its next chunk of output. */
export class OutputTurns {
  readonly #nextTurn: (wake: () => void) => void;
  /** Invariant: if this queue is not empty, another turn is scheduled. */
  readonly #waiting: { readonly bytes: number; readonly send: () => void }[] = [];
  #turnBytes = 0;

  /** `nextTurn` calls `wake` in a later turn of the event loop, after Deno has polled for input. */
  constructor(nextTurn: (wake: () => void) => void) {
    this.#nextTurn = nextTurn;
  }

  /**
   * Calls `send` when a chunk of this size may be sent: immediately, or in a later turn of the event loop.
   */
  next(bytes: number, send: () => void): void {
    if (this.#waiting.length === 0 && this.#turnBytes < TURN_BYTES_MAX) {
      this.#turnBytes += bytes;
      return send();
    }
    if (this.#waiting.push({ bytes, send }) === 1) this.#nextTurn(() => this.#onTurn());
  }

  #onTurn(): void {
    this.#turnBytes = 0;
    const due: (() => void)[] = [];
    while (this.#waiting.length > 0 && this.#turnBytes < TURN_BYTES_MAX) {
      const { bytes, send } = this.#waiting.shift()!;
      this.#turnBytes += bytes;
      due.push(send);
    }
    if (this.#waiting.length > 0) this.#nextTurn(() => this.#onTurn());
    for (const send of due) send();
  }
}
