/** How servers schedule their periodic work. @module */

/** Calls `run` about every `intervalMs`. Returns the function that stops this. */
export type Repeat = (intervalMs: number, run: () => void) => () => void;

export const repeatByTimer: Repeat = (intervalMs, run) => {
  const timer = setInterval(run, intervalMs);
  return () => clearInterval(timer);
};
