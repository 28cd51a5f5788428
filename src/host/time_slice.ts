/**
 * Tells a chain of work when it has kept the event loop from running for too long. The evidence is a timer that is
 * overdue. Waiting for such a timer takes only the time of the other events, so the thread is never idle for it.
 * @module
 */

const TIMER_MS = 2;

/** Work may go on for this long after the timer was set. */
const SLICE_MS = 5;

/** While timers come in time, one is set only this often, because each wakes the process. */
const CALM_MS = 15;

export class TimeSlice {
  #timer: ReturnType<typeof setTimeout> | undefined;
  #beganMs = -Infinity;
  #resume: (() => void) | undefined;

  /** Called before each piece of work. If it returns a promise, the work must wait for that before it calls again. */
  yieldIfDue(): Promise<void> | undefined {
    const nowMs = performance.now();
    if (this.#timer !== undefined) {
      return nowMs - this.#beganMs < SLICE_MS ? undefined : new Promise((resolve) => this.#resume = resolve);
    }
    if (nowMs - this.#beganMs >= CALM_MS) {
      this.#beganMs = nowMs;
      this.#timer = setTimeout(() => this.end(), TIMER_MS);
    }
    return undefined;
  }

  /** Stops the timer, and lets waiting work go on. */
  end(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#resume === undefined) return;
    this.#resume();
    this.#resume = undefined;
    // The chain probably goes on, so its next slice begins at once.
    this.#beganMs = -Infinity;
  }
}
