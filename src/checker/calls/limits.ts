/** Checks that each call ends within its time limit, and an aborted call at once. @module */
import { accuse, type BrokenPromise, type Call, endOf, isWriting } from "./call.ts";

/**
 * A call may end `TICK_COUNT` ticks after its deadline. The library checks its deadlines only once per tick, and then
 * waits one more tick for an answer that has arrived but is still unread.
 */
export const TICK_MS = 30;
export const TICK_COUNT = 2;

/**
 * A pause of the program that is longer than this counts as a freeze, and extends a call's default time limit (see
 * `excusedMs`). The library measures pauses with its timer, so it may overestimate a pause by one tick.
 */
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

/**
 * The time that does not count towards the call's limit. The default limit excludes the `FREEZES_MAX` longest freezes.
 * An explicit `timeout_ms` counts real time, and so excludes nothing.
 */
function excusedMs({ hasDefaultLimit, standstills }: Call): number {
  if (!hasDefaultLimit) return 0;
  const freezesMs = standstills.map(({ beginMs, endMs }) => endMs - beginMs + TICK_MS).filter((ms) =>
    ms > FREEZE_MS
  );
  return freezesMs.sort((a, b) => b - a).slice(0, FREEZES_MAX).reduce((sum, ms) => sum + ms, 0);
}

/**
 * The latest time at which the library notices that a deadline has passed. If a tick is due while the program is
 * paused, the tick runs at the end of the pause.
 */
function noticedMs({ standstills }: Call, deadlineMs: number): number {
  let atMs = deadlineMs;
  for (let tick = 0; tick < TICK_COUNT; tick++) {
    atMs += TICK_MS;
    atMs = standstills.find(({ beginMs, endMs }) => beginMs <= atMs && atMs < endMs)?.endMs ?? atMs;
  }
  return atMs;
}

/**
 * The time from which the call's limit counts. Until the call is sent, its limit restarts whenever a call ahead of it
 * is answered.
 */
function beginOf(call: Call, calls: readonly Call[]): number {
  const { op, invokedMs } = call.operation;
  // The simulator attributes a sent request to a call by its operation, key and value. So ignore `sentMs` if it may
  // come from the identical request of an earlier call. That cannot happen to a put, because each put has a unique
  // value.
  const followsTwin = (other: Call): boolean =>
    isAhead(other, call) && other.operation.op === op && endOf(other) > invokedMs;
  const mayHaveTwin = op !== "put" && (call.isQueued || calls.some(followsTwin));
  const isAmbiguous = call.hasSteps || mayHaveTwin;
  // Only answers that came before this call was sent restart its limit. Add `AT_ONCE_MS`, because the library sends the
  // next call just before the program learns that the previous call has ended.
  const releasedMs = Math.min(isAmbiguous ? Infinity : call.sentMs, endOf(call)) + AT_ONCE_MS;
  const answeredMs = calls.filter((other) => isAhead(other, call) && isAnswered(other)).map(endOf);
  return Math.max(invokedMs, ...answeredMs.filter((ms) => ms <= releasedMs));
}

/**
 * Whether `call` may have to wait for `other`. A queued call may wait for any call of its program in the same keyspace,
 * and a write waits for the program's earlier writes of the same key.
 */
function isAhead(other: Call, call: Call): boolean {
  if (other === call || other.program !== call.program || other.keyspace !== call.keyspace) return false;
  const { key, invokedMs } = call.operation;
  const isEarlierOfKey = other.operation.key === key && other.operation.invokedMs < invokedMs;
  return call.isQueued || (isEarlierOfKey && isWriting(other) && isWriting(call));
}

/**
 * Whether a replica may have answered a request of the call. A call of several requests always counts, because it may
 * fail after its first request was answered.
 */
function isAnswered({ operation, hasSteps = false }: Call): boolean {
  return hasSteps || operation.outcome === "ok" || operation.code === "conflict";
}
