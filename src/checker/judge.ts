/** Checks a history against a consistency model. The model selects the checkers. @module */
import { counted } from "../base/counted.ts";
import { judgeAgreement } from "./agreement.ts";
import { judgeAvailability } from "./availability.ts";
import { judgeCausality } from "./causal/causality.ts";
import { judgeReadValues } from "./causal/read_values.ts";
import { judgeSessions } from "./causal/sessions.ts";
import { judgeConvergenceInTime } from "./convergence.ts";
import type { History } from "./history/history.ts";
import { judgeKeptWritesOf } from "./kept_writes.ts";
import { judgeLinearizability } from "./register/linearizability.ts";
import { hasLost } from "./register/register.ts";
import type { Judgement, Verdict } from "./verdict.ts";

type Judge = (history: History) => Judgement;

const readValues: Judge = (history) => ({ violations: judgeReadValues(history) });

/** The checkers of each model, in the order in which the verdict lists their violations. */
const JUDGES_OF = {
  linearizable: [judgeLinearizability, judgeAvailability],
  quorum: [readValues, judgeKeptWritesOf, judgeConvergenceInTime, judgeAvailability],
  sessions: [readValues, judgeSessions, judgeAvailability],
  causal: [readValues, judgeSessions, judgeCausality, judgeAvailability],
  convergent: [readValues, judgeAgreement],
} as const satisfies Record<string, readonly Judge[]>;

/** A consistency model. */
export type Model = keyof typeof JUDGES_OF;

/** All models. */
export const MODELS: readonly Model[] = ["linearizable", "quorum", "sessions", "causal", "convergent"];

/** The model named by `text`, or undefined. */
export function parseModel(text: string): Model | undefined {
  return MODELS.find((model) => model === text);
}

/** Checks a parsed history against the model and returns the verdict. */
export function judgeHistory(history: History, model: Model): Verdict {
  const judgements = JUDGES_OF[model].map((look) => look(history));
  const [first, ...others] = judgements.flatMap(({ violations }) => violations);
  if (first) return { outcome: "violated", sentence: first.sentence, violations: [first, ...others] };
  const reasons = [...judgements.flatMap(({ unknown }) => unknown ?? []), ...proofless(history)];
  if (reasons.length > 0) return { outcome: "unknown", sentence: reasons.join("; ") };
  const measured = judgements.flatMap((judgement) => judgement.measured ?? []);
  const exempt = judgements.flatMap((judgement) => judgement.exempt ?? []);
  if (exempt.length > 0) measured.push(`this model exempts ${exempt.join(", and ")}`);
  return { outcome: "ok", sentence: [summary(history), ...measured].join("; ") };
}

/**
 * The reason why passing every check would prove nothing; empty if there is no such reason. That is the case if the
 * recorder says so, if the history is empty, or if fewer than half of the operations succeeded (HAZARD H24). A conflict
 * counts as a success.
 */
function proofless({ operations, inconclusive }: History): string[] {
  if (inconclusive !== undefined) return [inconclusive];
  if (operations.length === 0) return ["the history has no operations, which proves nothing"];
  const done = operations.filter((operation) => operation.outcome === "ok" || hasLost(operation));
  if (done.length * 2 >= operations.length) return [];
  return [`only ${done.length} of ${operations.length} operations succeeded, which proves nothing`];
}

function summary({ operations }: History): string {
  const keys = new Set(operations.map(({ key }) => key));
  const clients = new Set(operations.map(({ client }) => client));
  return `${counted(operations.length, "operation")} on ${counted(keys.size, "key")} by ${
    counted(clients.size, "client")
  }`;
}
