/** Waits for turns of the microtask queue, so that the callers of finished requests can run. @module */

/** Calls `fn` after this many turns of the microtask queue, but at least one. */
export function afterTurns(count: number, fn: () => void): void {
  queueMicrotask(() => count > 1 ? afterTurns(count - 1, fn) : fn());
}
