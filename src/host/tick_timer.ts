/**
 * The timer of a replica's ticks. If the work of each tick lasts until the next one is due, the event loop is never idle,
 * and leaves its sockets unread. Such a tick waits until they have been polled.
 * @module
 */
import { pollSockets } from "./time_slice.ts";

/** After this time without work, the event loop has been idle. */
const IDLE_MS = 1;

export class TickTimer {
  #hasInput = false;
  #workedMs = -Infinity;

  /** Called for input from a socket. */
  onInput(): void {
    this.#hasInput = true;
  }

  onTurnEnded(): void {
    if (!this.#hasInput) this.#workedMs = performance.now();
  }

  /** Starts a timer, and returns the function that cancels it. */
  after(delayMs: number, tick: () => void): () => void {
    let isCancelled = false;
    const timer = setTimeout(async () => {
      if (!this.#hasInput && performance.now() - this.#workedMs < IDLE_MS) await pollSockets();
      this.#hasInput = false;
      if (!isCancelled) tick();
    }, delayMs);
    return () => {
      isCancelled = true;
      clearTimeout(timer);
    };
  }
}
