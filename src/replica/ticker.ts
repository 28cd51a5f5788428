/**
 * Decides when a replica gets its ticks: at short intervals while it works, and otherwise at its next deadline. A
 * resting replica also gets one at the end of each turn, so the events of that turn do not wait.
 * @module
 */

/** The longest rest. Work that has no deadline of its own, such as the next comparison, is at most this late. */
export const REST_MS_MAX = 250;

export interface TickerOptions {
  readonly tickMs: number;
  nowMs(): number;
  /** Starts a timer, and returns the function that cancels it. */
  after(delayMs: number, run: () => void): () => void;
  /** Feeds one tick to the replica. The store counts its time in ticks, and needs `count` of them. */
  tick(count: number): void;
  /** See `Replica.restMs`. */
  restMs(): number;
}

export class Ticker {
  readonly #options: TickerOptions;
  #cancel = (): void => {};
  #tickedMs = 0;
  #hasTicked = false;
  #isResting = false;
  #isStopped = false;

  constructor(options: TickerOptions) {
    this.#options = options;
  }

  /** Ticks now, and from then on. */
  readonly tick = (): void => {
    const { tickMs, nowMs, tick } = this.#options;
    const restedMs = this.#isResting ? Math.min(nowMs() - this.#tickedMs, REST_MS_MAX + tickMs) : tickMs;
    this.#tickedMs = nowMs();
    this.#hasTicked = true;
    this.#isResting = false;
    this.#arm(tickMs);
    tick(Math.round(restedMs / tickMs));
  };

  /** Ends a turn with `flush`. */
  endTurn(flush: () => void): void {
    if (this.#isResting) this.tick();
    flush();
    if (!this.#hasTicked || this.#isStopped) return;
    this.#hasTicked = false;
    const { tickMs, restMs } = this.#options;
    const count = Math.ceil(Math.min(restMs(), REST_MS_MAX) / tickMs);
    this.#isResting = count > 1;
    if (this.#isResting) this.#arm(count * tickMs);
  }

  stop(): void {
    this.#isStopped = true;
    this.#isResting = false;
    this.#cancel();
  }

  #arm(delayMs: number): void {
    this.#cancel();
    this.#cancel = this.#options.after(delayMs, this.tick);
  }
}
