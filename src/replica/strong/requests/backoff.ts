/** When a forwarded request is tried again: after a timeout, or after a pause that follows a refusal. @module */

/** The shortest pause before a refused request is tried again. */
const PAUSE_MS_MIN = 50;

/** The first timeout is one fifth of the election timeout. */
const FIRST_TIMEOUTS = 5;

export function firstTimeoutMs(electionTimeoutMs: number): number {
  return electionTimeoutMs / FIRST_TIMEOUTS;
}

export class Backoff {
  #timeoutMs: number;
  #pauseMs = PAUSE_MS_MIN;
  #pausedUntilMs = 0;

  constructor(electionTimeoutMs: number) {
    this.#timeoutMs = firstTimeoutMs(electionTimeoutMs);
  }

  /** How long an attempt waits for its answer. */
  get timeoutMs(): number {
    return this.#timeoutMs;
  }

  doubleTimeout(maxMs: number): void {
    this.#timeoutMs = Math.min(2 * this.#timeoutMs, maxMs);
  }

  isPaused(nowMs: number): boolean {
    return this.#pausedUntilMs > nowMs;
  }

  pause(nowMs: number): void {
    this.#pausedUntilMs = nowMs + this.#pauseMs;
  }

  pauseBriefly(nowMs: number): void {
    this.#pausedUntilMs = nowMs + PAUSE_MS_MIN;
  }

  /** Makes the present pause, if there is one, end within `PAUSE_MS_MIN`. */
  shortenPause(nowMs: number): void {
    this.#pausedUntilMs = Math.min(this.#pausedUntilMs, nowMs + PAUSE_MS_MIN);
  }

  endPause(nowMs: number): void {
    this.#pausedUntilMs = nowMs;
  }

  doubleNextPause(maxMs: number): void {
    this.#pauseMs = Math.min(2 * this.#pauseMs, maxMs);
  }

  /**
   * Ends a pause that has grown, and resets its length. Pauses grow only while no leader is known, so there
   * is no reason to wait any longer.
   */
  onLeaderKnown(nowMs: number): void {
    if (this.#pauseMs <= PAUSE_MS_MIN) return;
    this.#pauseMs = PAUSE_MS_MIN;
    this.endPause(nowMs);
  }
}
