/** Listens to abort signals. @module */

/**
 * The single listener that all `onAbort` calls for a signal share. Why: Node warns if a signal has more than
 * ten listeners.
 */
class Listener {
  readonly runs = new Set<() => void>();

  handleEvent(): void {
    for (const run of this.runs) run();
  }
}

const LISTENERS = new WeakMap<AbortSignal, Listener>();

/**
 * Calls `run` when the signal is aborted, or at once if it is aborted already. Returns a function that stops
 * listening.
 */
export function onAbort(signal: AbortSignal | undefined, run: () => void): () => void {
  if (signal?.aborted) run();
  if (signal === undefined || signal.aborted) return () => {};
  const listener = LISTENERS.get(signal) ?? new Listener();
  if (listener.runs.size === 0) {
    LISTENERS.set(signal, listener);
    signal.addEventListener("abort", listener, { once: true });
  }
  listener.runs.add(run);
  return () => {
    if (listener.runs.delete(run) && listener.runs.size === 0) signal.removeEventListener("abort", listener);
  };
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
    outcome.then((value) => {
      stopListening();
      resolve(value);
    }, (error) => {
      stopListening();
      reject(error);
    });
  });
}
