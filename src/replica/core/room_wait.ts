/** Exponential backoff for transfers to a replica that is out of disk space or memory. @module */

const FIRST_PAUSE_MS = 1000;
const PAUSE_MS_MAX = 10 * 60_000;

/**
 * A lower cap on the backoff, for work that the removal of tombstones depends on. That work is retried more often,
 * because removing tombstones may free the space that the replica lacks.
 */
export const TOMBSTONE_PAUSE_MS_MAX = 30_000;

/**
 * Doubles the pause with each failure while a replica is full, and ends the pause as soon as the replica has room. A
 * full replica is still retried now and then, because the remaining data may fit into its disk reserve.
 */
export class RoomWait {
  readonly #isFull: () => boolean;
  #pauseMs = 0;
  #untilMs = -Infinity;

  constructor(isFull: () => boolean) {
    this.#isFull = isFull;
  }

  isWaiting(nowMs: number): boolean {
    if (this.#pauseMs > 0 && !this.#isFull()) this.reset();
    return nowMs < this.#untilMs;
  }

  /**
   * Starts the next pause if the replica is full. Failures during a pause are ignored, so that pages that were in
   * flight together double the pause only once.
   */
  onFailure(nowMs: number, pauseMsMax: number = PAUSE_MS_MAX): void {
    if (this.isWaiting(nowMs) || !this.#isFull()) return;
    this.#pauseMs = Math.min(pauseMsMax, Math.max(FIRST_PAUSE_MS, 2 * this.#pauseMs));
    this.#untilMs = nowMs + this.#pauseMs;
  }

  reset(): void {
    this.#pauseMs = 0;
    this.#untilMs = -Infinity;
  }
}
