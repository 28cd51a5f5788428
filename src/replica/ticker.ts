/**
 * Decides when a replica gets its ticks. A busy replica is ticked at short intervals. An idle replica *rests*: its
 * next tick is put off until its next deadline. If an event arrives during a rest, the replica is ticked at the end
 * of that turn, so that the work which the event starts does not wait for the deadline.
 * @module
 */

/**
 * The longest time between two ticks of an idle replica. Work without a deadline of its own, such as the next
 * anti-entropy pass, is delayed by at most this time.
 */
export const REST_MS_MAX = 250;

export interface TickerOptions {
  readonly tickMs: number;
  nowMs(): number;
  /** Starts a timer, and returns the function that cancels it. */
  after(delayMs: number, run: () => void): () => void;
  /**
   * Feeds one tick to the replica. `count` is the number of tick intervals that have passed, which may be more than 1
   * if the replica was idle. The store measures time in ticks, so it must get `count` ticks.
   */
  tick(count: number): void;
  /** How long the replica can go without a tick; see `Replica.restMs`. */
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

  /** Ticks now, and schedules the next tick. */
  readonly tick = (): void => {
    const { tickMs, nowMs, tick } = this.#options;
    const restedMs = this.#isResting ? Math.min(nowMs() - this.#tickedMs, REST_MS_MAX + tickMs) : tickMs;
    this.#tickedMs = nowMs();
    this.#hasTicked = true;
    this.#isResting = false;
    this.#arm(tickMs);
    tick(Math.round(restedMs / tickMs));
  };

  /**
   * Ends a turn of the event loop: ticks the replica if its tick was put off, calls `flush`, and puts off the next tick
   * if the replica is idle.
   */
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
