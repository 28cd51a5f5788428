/** Checks that each call ends within its time limit, and an aborted call at once. @module */
import { accuse, type BrokenPromise, type Call, endOf, isWriting } from "./call.ts";

/** The library checks its deadlines on a timer, and gives a waiting answer one more tick. */
const TICKS_MS = 60;

const AT_ONCE_MS = 1;

export function judgeLimits(calls: readonly Call[]): BrokenPromise[] {
  return calls.flatMap((call) => {
    const { limitMs, pausedMs, abortedMs = Infinity, isQueued } = call;
    const afterAbortMs = endOf(call) - abortedMs;
    if (afterAbortMs > AT_ONCE_MS) {
      return accuse("abort_ignored", call, `but it ended ${afterAbortMs.toFixed(0)} ms after its abort`);
    }
    const tookMs = endOf(call) - beginOf(call, calls) - pausedMs;
    if (isQueued || tookMs <= limitMs + TICKS_MS) return [];
    return accuse("late", call, `but it took ${tookMs.toFixed(0)} ms with a limit of ${limitMs} ms`);
  });
}

/** A write waits in the queue for earlier writes of its key. The default limit begins when the last of them is answered. */
function beginOf(call: Call, calls: readonly Call[]): number {
  const { program, keyspace, operation: { key, invokedMs }, sentMs } = call;
  if (!call.hasDefaultLimit || !isWriting(call)) return invokedMs;
  const answeredMs = calls.filter((other) =>
    other.program === program && other.keyspace === keyspace && other.operation.key === key &&
    isWriting(other) && other.operation.invokedMs < invokedMs && isAnswered(other)
  ).map(endOf);
  // The library sends the next write before the program learns that the last one has ended.
  // The requests of overlapping deletes cannot be told apart, so `sentMs` may belong to an earlier one.
  const releasedMs = Math.min(call.hasSteps ? Infinity : sentMs, endOf(call)) + AT_ONCE_MS;
  return Math.max(invokedMs, ...answeredMs.filter((ms) => ms <= releasedMs));
}

/** A call with steps may fail although its first request was answered. */
function isAnswered({ operation, hasSteps = false }: Call): boolean {
  return hasSteps || operation.outcome === "ok" || operation.code === "conflict";
}
