/**
 * Makes one Ctrl-C count once. A terminal signals every process of its group, and launchers such as `deno task` and the
 * command of the npm package also pass the signal on.
 * @module
 */

/**
 * A SIGINT that arrives within this time after the last handled SIGINT is an echo: a duplicate from the same
 * Ctrl-C.
 */
export const ECHO_MS = 300;

/** Returns a listener for SIGINT that calls `onInterrupt`, but ignores duplicates within `ECHO_MS`. */
export function withoutEchoes(clock: { now(): number }, onInterrupt: () => void): () => void {
  let countedMs = -Infinity;
  return () => {
    if (clock.now() - countedMs < ECHO_MS) return;
    onInterrupt();
    countedMs = clock.now();
  };
}
