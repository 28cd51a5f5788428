/** Listens to abort signals. @module */

/** All calls with one signal share a listener. Why: Node warns of more than ten. */
const LISTENERS = new WeakMap<AbortSignal, Set<() => void>>();

/** Calls `run` when the signal is aborted, or at once if it is. Returns a function that cancels this. */
export function onAbort(signal: AbortSignal | undefined, run: () => void): () => void {
  if (signal?.aborted) run();
  if (signal === undefined || signal.aborted) return () => {};
  const listeners = LISTENERS.get(signal) ?? listenTo(signal);
  listeners.add(run);
  return () => void listeners.delete(run);
}

function listenTo(signal: AbortSignal): Set<() => void> {
  const listeners = new Set<() => void>();
  LISTENERS.set(signal, listeners);
  signal.addEventListener("abort", () => {
    for (const run of listeners) run();
    listeners.clear();
  }, { once: true });
  return listeners;
}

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
    const stopListening = onAbort(signal, () => resolve(undefined));
    outcome.then(resolve, reject).finally(stopListening);
  });
}
