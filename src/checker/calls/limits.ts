/** Checks that each call ends within its time limit, and an aborted call at once. @module */
import { accuse, type BrokenPromise, type Call, endOf } from "./call.ts";

/** The library checks its deadlines on a timer, and gives a waiting answer one more tick. */
const TICKS_MS = 60;

const AT_ONCE_MS = 1;

export function judgeLimits(calls: readonly Call[]): BrokenPromise[] {
  return calls.flatMap((call) => {
    const { operation, limitMs, pausedMs, abortedMs = Infinity, isQueued } = call;
    const afterAbortMs = endOf(call) - abortedMs;
    if (afterAbortMs > AT_ONCE_MS) {
      return accuse("abort_ignored", call, `but it ended ${afterAbortMs.toFixed(0)} ms after its abort`);
    }
    const tookMs = endOf(call) - operation.invokedMs - pausedMs;
    if (isQueued || tookMs <= limitMs + TICKS_MS) return [];
    return accuse("late", call, `but it took ${tookMs.toFixed(0)} ms with a limit of ${limitMs} ms`);
  });
}
