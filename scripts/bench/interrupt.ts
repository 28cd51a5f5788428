/** Stops servers and removes their files after a signal. Ctrl-C does not reach the servers. @module */
import { EXIT_STOPPED, StopSignal } from "../../src/cli/text/stop_signal.ts";

const endings = new Set<() => Promise<void>>();

/** Returns an object that calls `end` once: on disposal, or when a signal arrives. */
export function disposable(end: () => Promise<void>): AsyncDisposable {
  let ended: Promise<void> | undefined;
  const endOnce = (): Promise<void> =>
    ended ??= end().finally(() => {
      endings.delete(endOnce);
      signal[Symbol.dispose]();
    });
  const signal = new StopSignal(endAll);
  endings.add(endOnce);
  return { [Symbol.asyncDispose]: endOnce };
}

async function endAll(): Promise<void> {
  // Repeats until no cleanup is left, and ignores errors. Why: more servers may start in the meantime, and
  // one failed cleanup must not stop the others.
  while (endings.size > 0) await Promise.allSettled([...endings].map((end) => end()));
  Deno.exit(EXIT_STOPPED);
}
