/** Tells a leader whether a member, or its own disk, keeps up with the log. @module */

/**
 * Checks that members keep up: by the end of each interval, a member must reach the index that was committed
 * when the interval began.
 */
export class CatchUpCheck {
  readonly #intervalMs: number;
  #atMs = -Infinity;
  #index = 0;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** Starts a new interval when the current one is over. True if the leader's own disk did not keep up. */
  tick(nowMs: number, { commit, saved }: { readonly commit: number; readonly saved: number }): boolean {
    if (nowMs - this.#atMs < this.#intervalMs) return false;
    const isLate = saved < this.#index;
    this.#atMs = nowMs;
    this.#index = commit;
    return isLate;
  }

  /** Whether a log with this last index has caught up. Requires: `tick` was called. */
  isCaughtUp(index: number): boolean {
    return index >= this.#index;
  }
}
