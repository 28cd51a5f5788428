/** Waits for turns of the microtask queue, so that the callers of finished requests can run. @module */

/** Used to schedule microtasks, because on Node `then` costs a fraction of `queueMicrotask`. */
const RESOLVED = Promise.resolve();

/** Calls `fn` after this many turns of the microtask queue, but at least one. */
export function afterTurns(count: number, fn: () => void): void {
  void RESOLVED.then(count > 1 ? () => afterTurns(count - 1, fn) : fn);
}
