/** Waits for a promise, but stops waiting when a signal is aborted. @module */

/**
 * Waits for the outcome. Resolves to undefined if the signal is aborted first. Avoids `Promise.race`. Why: a
 * race would keep each outcome in memory for as long as the signal exists.
 */
export function unlessAborted<T>(
  outcome: Promise<T>,
  signal: AbortSignal | undefined,
): Promise<T | undefined> {
  if (signal === undefined) return outcome;
  return new Promise((resolve, reject) => {
    const onAbort = (): void => resolve(undefined);
    if (signal.aborted) onAbort();
    signal.addEventListener("abort", onAbort, { once: true });
    outcome.then(resolve, reject).finally(() => signal.removeEventListener("abort", onAbort));
  });
}
