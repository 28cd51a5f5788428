/** Replaces the sentences in statuses, to show that nothing is decided by their words. @module */
import { ok } from "../../src/base/failure.ts";
import type { WarningStatus } from "../../src/protocol/status.ts";
import { healthIn } from "../../src/view/health.ts";
import type { StatusView } from "../../src/view/statuses.ts";

/** Has the words by which the sentences of older replicas are recognized. */
export const MISLEADING =
  "r1 r2 r3 round trip; Check the disk, and r1 cannot be reached, and no leader is known; use --rebuild";

export function reworded(views: readonly StatusView[], text = MISLEADING): StatusView[] {
  const replaced = (warnings?: readonly WarningStatus[]) => warnings?.map((each) => ({ ...each, text }));
  return views.map((view) => {
    if (!view.result.ok) return view;
    const status = view.result.value;
    const result = ok({
      ...status,
      warnings: replaced(status.warnings),
      symptoms: replaced(status.symptoms),
      unserved: status.unserved?.map((each) => ({ ...each, reason: text })),
      reason: status.reason && text,
    });
    return { ...view, result };
  });
}

/** The health without the texts that replicas have sent. The order of the causes is their rank. */
export function verdictOf(views: readonly StatusView[]): unknown {
  const { summary, causes, impact, remedies } = healthIn(views);
  const facts = causes.map(({ kind, replicas, remedy }) => ({ kind, replicas, remedy }));
  return { summary, causes: facts, impact, remedies };
}
