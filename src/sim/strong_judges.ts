/** Judges a strong keyspace of a scenario, in which values may expire and gets at `ONE` may be stale. @module */
import { judgeSessions } from "../checker/causal/sessions.ts";
import type { History, Operation } from "../checker/history/history.ts";
import { judgeLinearizability } from "../checker/register/linearizability.ts";
import type { Judgement, JudgeName } from "../checker/verdict.ts";
import { Expiries } from "./calls/expiries.ts";
import { untilLoss } from "./clients/carried_sessions.ts";
import { CLIENT_STRIDE, requestOf, withOwnClients } from "./clients/record.ts";
import { isRole } from "./faults/roles.ts";
import { mayExpire, type Scenario, type Step } from "./scenario/scenario.ts";

/** The facts that the checkers of a strong keyspace need, but that its history does not record. */
export interface StrongLoad {
  /** The steps of the keyspace, which have the levels and the TTLs. */
  readonly steps: readonly Step[];
  /** By how many milliseconds a value may expire before its TTL is over. */
  readonly earlyMsMax: number;
  /** See `Lifetimes.drift`. */
  readonly drift?: number;
}

/**
 * Takes the `StrongLoad` of a keyspace from a scenario. `skewMaxMs` is the highest `clock_skew_max_ms` of the
 * run.
 */
export function strongLoadOf(scenario: Scenario, keyspace: string, skewMaxMs: number): StrongLoad {
  return {
    steps: scenario.steps.filter((step) => step.keyspace === keyspace),
    earlyMsMax: mayMostClocksBeWrong(scenario, skewMaxMs) ? Infinity : skewMaxMs,
  };
}

/**
 * Selects the checkers for a strong keyspace. Sessions are checked only if there are gets at `ONE`, because
 * linearizability implies the session guarantees for all other operations.
 */
export function strongJudgesOf({ clients, steps }: Scenario, keyspace: string): JudgeName[] {
  const hasGetsAtOne = steps.some((step) => step.keyspace === keyspace && isGetAtOne(step));
  return clients.sessions && hasGetsAtOne ? ["linearizability", "sessions"] : ["linearizability"];
}

function isGetAtOne({ op, level }: Step): boolean {
  return op === "get" && level === "ONE";
}

/**
 * Removes the gets at `ONE` from a history, because such a get may miss any write, even a write that is on
 * every disk.
 */
export function withoutGetsAtOne(history: History, load: StrongLoad): History {
  const getsAtOne = Map.groupBy(load.steps.filter(isGetAtOne), ({ key }) => String(key));
  // Look up the level in the client's steps. An operation records only how many replicas its level required, and that
  // number is also 1 for a linearizable get in a keyspace with a single copy.
  const isAtOne = ({ op, key, required, client }: Operation): boolean =>
    op === "get" && required === 1 &&
    (getsAtOne.get(key) ?? []).some((step) => step.client % CLIENT_STRIDE === client % CLIENT_STRIDE);
  return { ...history, operations: history.operations.filter((each) => !isAtOne(each)) };
}

/**
 * Checks that all operations except the gets at `ONE` are linearizable. As in `SimCluster.verdict`, each expiry
 * is modelled as a delete with an unknown outcome. A violation may name these deletes, so the result includes a
 * history that contains them.
 */
export function judgeStrongOrder(
  history: History,
  load: StrongLoad,
): Judgement & { readonly history?: History } {
  const { operations } = withoutGetsAtOne(history, load);
  const deletes = [...withOwnClients(expiriesOf(operations, load).deletes()).values()];
  const judgement = judgeLinearizability({ operations: [...operations, ...deletes] });
  if (deletes.length === 0) return judgement;
  return { ...judgement, history: { ...history, operations: [...history.operations, ...deletes] } };
}

/** Checks that no get, even at `ONE`, returns an older version than its session has written or read. */
export function judgeStrongSessions(history: History, load: StrongLoad): Judgement {
  const expiries = expiriesOf(history.operations, load);
  const mayShowExpiry = ({ op, key, value, endedMs }: Operation): boolean =>
    op === "get" && value === undefined && expiries.expiredAt(key, endedMs).length > 0;
  return judgeSessions({ operations: untilLoss(history).operations.filter((each) => !mayShowExpiry(each)) });
}

/**
 * Computes when each put may have expired. A history has no TTLs, so each put is matched with its step by key
 * and value. If several steps match, the shortest TTL counts.
 */
function expiriesOf(
  operations: readonly Operation[],
  { steps, earlyMsMax, drift = 0 }: StrongLoad,
): Expiries {
  const expiring = Map.groupBy(steps.filter(mayExpire), ({ key }) => String(key));
  const due = operations.filter(({ op, outcome }) => op !== "get" && outcome !== "fail").flatMap((put) => {
    const fitting = (expiring.get(put.key) ?? []).filter((step) => {
      const request = requestOf(step);
      return request.op === "put" && request.value === put.value;
    });
    if (fitting.length === 0) return [];
    const ttlMs = Math.min(...fitting.map((step) => step.ttlMs));
    const dueMs = (put.invokedMs + (ttlMs - earlyMsMax)) / (1 + drift);
    return { put, dueMs: Math.max(put.invokedMs, dueMs) };
  });
  return new Expiries(operations, due, new Set());
}

/**
 * How fast drift moves the clocks apart from each other or from true time, in milliseconds per millisecond.
 * Returns 0 if at least half of the clocks stay right, because values then may not expire any earlier than
 * without drift.
 */
export function driftOf(scenario: Scenario, skewMaxMs: number): number {
  const clocks = scenario.clocks.map((clock) =>
    clock.driftPpm === 0 ? clock : { ...clock, skewMs: Infinity }
  );
  if (!mayMostClocksBeWrong({ ...scenario, clocks }, skewMaxMs)) return 0;
  const rates = [0, ...clocks.map(({ driftPpm }) => driftPpm / 1_000_000)];
  return Math.max(...rates) - Math.min(...rates);
}

/**
 * Whether more than half of the clocks may be wrong. A clock is right if it is within half of `skewMaxMs` of
 * true time, so that two right clocks differ by at most `skewMaxMs`. Each role in a fault counts as a further
 * replica, because a role may mean another replica each time.
 */
export function mayMostClocksBeWrong({ cluster, clocks, faults }: Scenario, skewMaxMs: number): boolean {
  const isWrong = ({ skewMs }: { readonly skewMs: number }): boolean => 2 * Math.abs(skewMs) > skewMaxMs;
  const wrong = [
    ...clocks.filter(isWrong).map(({ replica }) => replica),
    ...faults.filter(isWrong).flatMap(({ replicas }) => replicas),
  ];
  if (wrong.includes("some") || (wrong.includes("minority") && wrong.length > 1)) return true;
  const named = new Set(wrong.filter((name) => !isRole(name)));
  return 2 * (named.size + wrong.filter(isRole).length) > cluster.replicas;
}
