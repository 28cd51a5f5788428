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
  /** When the timer fires; `Infinity` if there is none. */
  #timerMs = Infinity;
  #restEndMs = 0;
  #tickedMs = 0;
  #hasTicked = false;
  #isResting = false;
  #isStopped = false;

  constructor(options: TickerOptions) {
    this.#options = options;
  }

  /** Ticks now, and from then on. */
  start(): void {
    this.#onTimer();
  }

  /** Ends a turn with `flush`. */
  endTurn(flush: () => void): void {
    if (this.#isResting && !this.#hasTicked) this.#tick();
    flush();
    if (!this.#hasTicked) return;
    this.#hasTicked = false;
    this.#plan();
  }

  stop(): void {
    this.#isStopped = true;
    this.#isResting = false;
    this.#cancel();
  }

  readonly #onTimer = (): void => {
    this.#timerMs = Infinity;
    const leftMs = this.#restEndMs - this.#options.nowMs();
    if (leftMs > 0) return this.#arm(leftMs);
    this.#tick();
    // The tick of a paused replica starts no turn.
    this.#plan();
  };

  #tick(): void {
    const { tickMs, nowMs, tick } = this.#options;
    const before = Math.floor(this.#tickedMs / tickMs);
    this.#tickedMs = nowMs();
    this.#hasTicked = true;
    const passed = Math.floor(this.#tickedMs / tickMs) - before;
    tick(this.#isResting ? Math.min(passed, Math.ceil(REST_MS_MAX / tickMs) + 1) : 1);
  }

  #plan(): void {
    if (this.#isStopped) return;
    const restMs = Math.max(0, Math.min(this.#options.restMs(), REST_MS_MAX));
    this.#isResting = restMs > 0;
    this.#restEndMs = this.#tickedMs + restMs;
    // Most events only extend the rest. The timer then stays, because replacing it costs an extra turn.
    if (this.#timerMs > this.#options.nowMs() + restMs + this.#options.tickMs) this.#arm(restMs);
  }

  #arm(restMs: number): void {
    const { tickMs, nowMs, after } = this.#options;
    const delayMs = tickMs * Math.max(1, Math.ceil(restMs / tickMs));
    this.#cancel();
    this.#timerMs = nowMs() + delayMs;
    this.#cancel = after(delayMs, this.#onTimer);
  }
}
