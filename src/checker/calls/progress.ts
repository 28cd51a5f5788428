/** Checks that calls are not held up by a replica or a write that they do not need. @module */
import {
  accuse,
  type BrokenPromise,
  byProgram,
  type Call,
  describeCall,
  endOf,
  isAcknowledged,
  isWriting,
} from "./call.ts";

/**
 * A program must switch to another replica before this many consecutive calls have failed at a replica that reaches no
 * majority.
 */
const CUT_OFF_CALLS_MAX = 3;

/**
 * Calls with a shorter time limit than this do not count towards `CUT_OFF_CALLS_MAX`, because they may end before the
 * library has tried another connection.
 */
const LIMIT_MS_MIN = 1000;

/**
 * A write counts as held back if the library still had not handed it to a connection this long after a later write of
 * the same program and keyspace had succeeded.
 */
const HELD_MS_MAX = 300;

/** A write with an unknown outcome may hold back later writes of its key for this long after its end. */
const UNKNOWN_MS_MAX = 10_000;

export function judgeProgress(calls: readonly Call[]): BrokenPromise[] {
  return [...byProgram(calls)].flatMap((own) => [
    ...callsAtCutOffReplica(own),
    ...own.flatMap((call) => waitForOtherKeyspace(call, own)),
  ]);
}

function callsAtCutOffReplica(own: readonly Call[]): BrokenPromise[] {
  let row: Call[] = [];
  for (const call of own) {
    const last = row.at(-1);
    if (call.cutOff === undefined || call.cutOff !== last?.cutOff) row = [];
    const isRefused = ["unavailable", "no_leader"].includes(call.operation.code ?? "");
    const isNext = row.length === 0 || call.operation.invokedMs > endOf(last!);
    if (call.cutOff !== undefined && isRefused && isNext && call.limitMs >= LIMIT_MS_MIN) row.push(call);
    if (row.length < CUT_OFF_CALLS_MAX) continue;
    const problem = `as ${row.length - 1} calls before it, while the balancer had a replica with a majority`;
    return [accuse("cut_off", call, problem, ...row.slice(0, -1))];
  }
  return [];
}

function waitForOtherKeyspace(call: Call, own: readonly Call[]): BrokenPromise[] {
  const { keyspace, operation: { key, invokedMs } } = call;
  const heldUntilMs = Math.min(call.releasedMs, endOf(call));
  if (!isWriting(call) || call.isQueued || heldUntilMs - invokedMs - call.pausedMs <= HELD_MS_MAX) return [];
  const open = own.filter((other) => other.operation.key === key && mayHoldBack(other, invokedMs));
  // Look for a write that wrongly holds this call back because it has the same key in another keyspace. Blame only a
  // write that could still do so `HELD_MS_MAX` after this call began. If there is none, the call has waited for
  // something else, such as the registration of its client.
  const stuck = open.find((other) => mayHoldBack(other, invokedMs + HELD_MS_MAX));
  if (stuck === undefined || open.some((other) => other.keyspace === keyspace)) return [];
  const passing = own.find((other) =>
    other.keyspace === keyspace && isAcknowledged(other) && other.operation.invokedMs > invokedMs &&
    endOf(other) + HELD_MS_MAX + call.pausedMs < heldUntilMs
  );
  if (passing === undefined) return [];
  const problem = `but it waited for a write in keyspace ${stuck.keyspace}: ${describeCall(stuck)}`;
  return [accuse("other_keyspace", call, problem, passing)];
}

function mayHoldBack(call: Call, atMs: number): boolean {
  const untilMs = endOf(call) + (call.operation.outcome === "info" ? UNKNOWN_MS_MAX : 0);
  return isWriting(call) && call.operation.invokedMs < atMs && atMs < untilMs;
}
