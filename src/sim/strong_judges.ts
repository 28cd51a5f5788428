/** Judges a strong keyspace of a scenario, in which values may expire and gets at `ONE` may be stale. @module */
import { groupBy } from "../base/group_by.ts";
import { judgeSessions } from "../checker/causal/sessions.ts";
import type { History, Operation } from "../checker/history/history.ts";
import { judgeLinearizability } from "../checker/register/linearizability.ts";
import type { Judgement, JudgeName } from "../checker/verdict.ts";
import { Expiries } from "./calls/expiries.ts";
import { untilLoss } from "./clients/carried_sessions.ts";
import { CLIENT_STRIDE, requestOf, withOwnClients } from "./clients/record.ts";
import { isRole } from "./faults/roles.ts";
import type { Scenario, Step } from "./scenario/scenario.ts";

/** What the history of a strong keyspace does not record. */
export interface StrongLoad {
  /** The steps of the keyspace, which have the levels and the TTLs. */
  readonly steps: readonly Step[];
  /** How early a value may expire. */
  readonly earlyMsMax: number;
  /** See `Lifetimes.drift`. */
  readonly drift?: number;
}

/** `skewMaxMs` is the highest `clock_skew_max_ms` of the run. */
export function strongLoadOf(scenario: Scenario, keyspace: string, skewMaxMs: number): StrongLoad {
  return {
    steps: scenario.steps.filter((step) => step.keyspace === keyspace),
    earlyMsMax: mayMostClocksBeWrong(scenario, skewMaxMs) ? Infinity : skewMaxMs,
  };
}

/** Linearizability implies the guarantees of sessions, unless there are gets at `ONE`. */
export function strongJudgesOf({ clients, steps }: Scenario, keyspace: string): JudgeName[] {
  const hasGetsAtOne = steps.some((step) => step.keyspace === keyspace && isGetAtOne(step));
  return clients.sessions && hasGetsAtOne ? ["linearizability", "sessions"] : ["linearizability"];
}

function isGetAtOne({ op, level }: Step): boolean {
  return op === "get" && level === "ONE";
}

/** A get at `ONE` may miss any write, even one that is on every disk. */
export function withoutGetsAtOne(history: History, load: StrongLoad): History {
  const getsAtOne = groupBy(load.steps.filter(isGetAtOne), ({ key }) => String(key));
  // `required` alone does not tell the level: it is also 1 for a linearizable get of a single copy.
  const isAtOne = ({ op, key, required, client }: Operation): boolean =>
    op === "get" && required === 1 &&
    (getsAtOne.get(key) ?? []).some((step) => step.client % CLIENT_STRIDE === client % CLIENT_STRIDE);
  return { ...history, operations: history.operations.filter((each) => !isAtOne(each)) };
}

/**
 * Checks that all operations but the gets at `ONE` are linearizable. As in `SimCluster.verdict`, an expiry is a delete
 * that may have happened. A violation may name such deletes, so the result has a history with them.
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

/** Finds the step of each put by its key and value. If several steps fit, the shortest TTL counts. */
function expiriesOf(
  operations: readonly Operation[],
  { steps, earlyMsMax, drift = 0 }: StrongLoad,
): Expiries {
  const expiring = groupBy(steps.filter(({ ttlMs }) => ttlMs > 0), ({ key }) => String(key));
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
 * The skew that drift adds in each millisecond, among the clocks and true time. It is 0 if at least half of the clocks
 * stay right, because the guarantee then holds in full.
 */
export function driftOf(scenario: Scenario, skewMaxMs: number): number {
  const clocks = scenario.clocks.map((clock) =>
    clock.driftPpm === 0 ? clock : { ...clock, skewMs: Infinity }
  );
  if (!mayMostClocksBeWrong({ ...scenario, clocks }, skewMaxMs)) return 0;
  const rates = [0, ...clocks.map(({ driftPpm }) => driftPpm / 1_000_000)];
  return Math.max(...rates) - Math.min(...rates);
}

/** Two right clocks differ by at most `skewMaxMs`. Each use of a role may strike other replicas. */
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
