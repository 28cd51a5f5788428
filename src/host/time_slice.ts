/**
 * Makes a long chain of work yield when it has blocked the event loop for too long. To detect this, `TimeSlice`
 * sets a short timer: if the timer is overdue, the event loop has not run.
 * @module
 */
import { setImmediate } from "node:timers";

const TIMER_MS = 2;

/** If the timer has not fired this long after it was set, the work must yield. */
const SLICE_MS = 8;

/**
 * While the timers fire on time, a new timer is set at most once in this interval, because each timer wakes the
 * process.
 */
const CALM_MS = 15;

/**
 * The number of empty turns of the event loop after which it has certainly polled its sockets: a loop that is
 * never idle polls them only in every 61st turn. A timer would force a poll too, but even the shortest timer
 * takes longer than these turns, and the writes of clients would have to wait for it.
 */
const TURNS_PER_POLL = 64;

/** Resolves when the event loop has polled its sockets for input. */
export async function pollSockets(): Promise<void> {
  for (let turn = 0; turn < TURNS_PER_POLL; turn++) await new Promise((resolve) => setImmediate(resolve));
}

export class TimeSlice {
  #timer: ReturnType<typeof setTimeout> | undefined;
  #beganMs = -Infinity;
  /**
   * Whether the last timer has fired on time. A timer that fires late does not count: it was due already, so
   * the event loop may have run it without ever being idle and polling its sockets.
   */
  #isCalm = true;

  /** Called before each piece of work. Returns a promise, which the caller must await, if the work must yield now. */
  yieldIfDue(): Promise<void> | undefined {
    const passedMs = performance.now() - this.#beganMs;
    if (!this.#isCalm) return passedMs < SLICE_MS ? undefined : this.#yield();
    if (passedMs >= CALM_MS) this.#begin();
    return undefined;
  }

  end(): void {
    clearTimeout(this.#timer);
  }

  #begin(): void {
    this.#beganMs = performance.now();
    this.#isCalm = false;
    this.#timer = setTimeout(() => this.#isCalm = performance.now() - this.#beganMs < SLICE_MS, TIMER_MS);
  }

  async #yield(): Promise<void> {
    this.end();
    await pollSockets();
    this.#begin();
  }
}
