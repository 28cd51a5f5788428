/** The pause before a transfer to a full replica is repeated. @module */

const FIRST_PAUSE_MS = 1000;
const PAUSE_MS_MAX = 10 * 60_000;

/** The longest pause of work that the removal of tombstones needs, because that removal may make the room. */
export const TOMBSTONE_PAUSE_MS_MAX = 30_000;

/**
 * Doubles the pause with each failure while a replica is full, and ends it as soon as that replica has room. A full
 * replica is still tried now and then, because its reserve may take what is left to send.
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

  /** An attempt has failed. The failures of several pages that were in flight together count once. */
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
