/**
 * Makes one Ctrl-C count once. A terminal signals every process of its group, and launchers such as `deno task` and the
 * command of the npm package also pass the signal on.
 * @module
 */

/** A SIGINT within this time of the last one that counted is its echo. */
export const ECHO_MS = 300;

/** Returns a listener for SIGINT that ignores echoes. */
export function withoutEchoes(clock: { now(): number }, onInterrupt: () => void): () => void {
  let countedMs = -Infinity;
  return () => {
    if (clock.now() - countedMs < ECHO_MS) return;
    onInterrupt();
    countedMs = clock.now();
  };
}
