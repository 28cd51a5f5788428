/** Tells a chain of work when it has kept the event loop from running for too long. An overdue timer shows that. @module */
import { setImmediate } from "node:timers";

const TIMER_MS = 2;

/** Work may go on for this long after the timer was set. */
const SLICE_MS = 8;

/** While timers come in time, one is set only this often, because each wakes the process. */
const CALM_MS = 15;

/**
 * An event loop that is never idle polls its sockets only in every 61st turn. So many empty turns take less time than
 * the shortest timer, for which the writes of clients would have to wait.
 */
const TURNS_PER_POLL = 64;

/** Resolves when the event loop has looked for input. */
export async function pollSockets(): Promise<void> {
  for (let turn = 0; turn < TURNS_PER_POLL; turn++) await new Promise((resolve) => setImmediate(resolve));
}

export class TimeSlice {
  #timer: ReturnType<typeof setTimeout> | undefined;
  #beganMs = -Infinity;
  /** Whether the last timer came in time. A late one has not waited, so the loop may never have been idle. */
  #isCalm = true;

  /** Called before each piece of work. If it returns a promise, the work must wait for that. */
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
