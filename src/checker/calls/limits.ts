/** Checks that each call ends within its time limit, and an aborted call at once. @module */
import { accuse, type BrokenPromise, type Call, endOf, isWriting } from "./call.ts";

/** The library checks its deadlines on a timer, and gives a waiting answer one more tick. */
export const TICK_MS = 30;
export const TICK_COUNT = 2;

/** A longer standstill of the program is a freeze. The library measures it with its timer, and may add a tick. */
const FREEZE_MS = 300;
const FREEZES_MAX = 5;

const AT_ONCE_MS = 1;

export function judgeLimits(calls: readonly Call[]): BrokenPromise[] {
  return calls.flatMap((call) => {
    const { limitMs, abortedMs = Infinity } = call;
    const afterAbortMs = endOf(call) - abortedMs;
    if (afterAbortMs > AT_ONCE_MS) {
      return accuse("abort_ignored", call, `but it ended ${afterAbortMs.toFixed(0)} ms after its abort`);
    }
    const beginMs = beginOf(call, calls);
    if (endOf(call) <= noticedMs(call, beginMs + limitMs + excusedMs(call)) + AT_ONCE_MS) return [];
    const tookMs = endOf(call) - beginMs;
    return accuse("late", call, `but it took ${tookMs.toFixed(0)} ms with a limit of ${limitMs} ms`);
  });
}

/** The default limit leaves out the longest freezes, and no others. `timeout_ms` counts real time. */
function excusedMs({ hasDefaultLimit, standstills }: Call): number {
  if (!hasDefaultLimit) return 0;
  const freezesMs = standstills.map(({ beginMs, endMs }) => endMs - beginMs + TICK_MS).filter((ms) =>
    ms > FREEZE_MS
  );
  return freezesMs.sort((a, b) => b - a).slice(0, FREEZES_MAX).reduce((sum, ms) => sum + ms, 0);
}

/** When the library has noticed a deadline at the latest. A tick that is due during a standstill comes at its end. */
function noticedMs({ standstills }: Call, deadlineMs: number): number {
  let atMs = deadlineMs;
  for (let tick = 0; tick < TICK_COUNT; tick++) {
    atMs += TICK_MS;
    atMs = standstills.find(({ beginMs, endMs }) => beginMs <= atMs && atMs < endMs)?.endMs ?? atMs;
  }
  return atMs;
}

/** Until a call is sent, its limit begins again whenever a call ahead of it is answered. */
function beginOf(call: Call, calls: readonly Call[]): number {
  const { op, invokedMs } = call.operation;
  // The requests of equal calls cannot be told apart, so `sentMs` may belong to an earlier one. Puts are never equal.
  const isAmbiguous = call.hasSteps || (call.isQueued && op !== "put");
  // The library sends the next call before the program learns that the last one has ended.
  const releasedMs = Math.min(isAmbiguous ? Infinity : call.sentMs, endOf(call)) + AT_ONCE_MS;
  const answeredMs = calls.filter((other) => isAhead(other, call) && isAnswered(other)).map(endOf);
  return Math.max(invokedMs, ...answeredMs.filter((ms) => ms <= releasedMs));
}

/** A queued call waits for any call of its keyspace, and a write for the earlier writes of its key. */
function isAhead(other: Call, call: Call): boolean {
  if (other === call || other.program !== call.program || other.keyspace !== call.keyspace) return false;
  const { key, invokedMs } = call.operation;
  const isEarlierOfKey = other.operation.key === key && other.operation.invokedMs < invokedMs;
  return call.isQueued || (isEarlierOfKey && isWriting(other) && isWriting(call));
}

/** A call with steps may fail although its first request was answered. */
function isAnswered({ operation, hasSteps = false }: Call): boolean {
  return hasSteps || operation.outcome === "ok" || operation.code === "conflict";
}
