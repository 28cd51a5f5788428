/**
 * The timer of a replica's ticks. If the work of each tick lasts until the next tick is due, the event loop is
 * never idle, and leaves its sockets unread. So a tick that directly follows other work first waits until the
 * sockets have been polled, unless input has arrived since the previous tick.
 * @module
 */
import { pollSockets } from "./time_slice.ts";

/**
 * If a tick is due at least this long after the replica last finished handling events, the event loop was idle in
 * between, and has polled its sockets.
 */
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
