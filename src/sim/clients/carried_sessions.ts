/**
 * Checks client sessions: the guarantees of each session, and causality across all sessions.
 *
 * A session may span several keyspaces, so the histories of the keyspaces are joined. An answer that was marked as
 * possibly stale may miss earlier writes without counting as a violation.
 * @module
 */
import { judgeCausality } from "../../checker/causal/causality.ts";
import { judgeSessions } from "../../checker/causal/sessions.ts";
import type { DiskLoss, History } from "../../checker/history/history.ts";
import type { Judgement } from "../../checker/verdict.ts";

/** The joined history, and its violations. */
export interface CarriedJudgement extends Judgement {
  /**
   * The checked history. A history that joins several keyspaces names no keyspace, and each key is prefixed
   * with its keyspace.
   */
  readonly history: History;
}

/** Joins the histories of a run, and checks them. Requires: there is at least one history. */
export function judgeCarriedSessions(histories: ReadonlyMap<string, History>): CarriedJudgement {
  const history = untilLoss(joined(histories));
  const { violations, isOverBudget } = judgeCausality(history);
  return { history, isOverBudget, violations: [...judgeSessions(history).violations, ...violations] };
}

function joined(histories: ReadonlyMap<string, History>): History {
  const [first, ...others] = [...histories.values()];
  if (others.length === 0) return first!;
  const { keyspace: _keyspace, holders: _holders, snapshots: _snapshots, ...rest } = first!;
  const operations = [...histories].flatMap(([keyspace, history]) =>
    history.operations.map((operation) => ({ ...operation, key: `${keyspace}/${operation.key}` }))
  );
  return {
    ...rest,
    copies: Math.max(...[...histories.values()].map(({ copies }) => copies)),
    operations: operations.sort((a, b) => a.invokedMs - b.invokedMs),
  };
}

/**
 * The history up to the first disk loss. Why: afterwards, writes that only the lost disk held may be missing.
 */
export function untilLoss(history: History): History {
  const lossMs = Math.min(...history.diskLosses.map(({ atMs }: DiskLoss) => atMs));
  if (lossMs === Infinity) return history;
  const operations = history.operations.filter(({ op, invokedMs, endedMs }) =>
    (op === "get" ? endedMs : invokedMs) < lossMs
  );
  return { ...history, operations };
}
