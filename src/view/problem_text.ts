/** The type of a problem in a cluster, and its formatting as a sentence. @module */
import type { UnservedStatus } from "../protocol/status.ts";
import { HEAL_ADVICE, type Injected } from "./injected.ts";
import type { Link } from "./links.ts";
import type { LaterKind, ProblemKind } from "./problem_kinds.ts";

/** Levels of a keyspace that a replica cannot serve. */
export type Unserved = UnservedStatus & { readonly replica: string };

/** A problem that a cause explains. */
export type Effect = Pick<Problem, "kind" | "text" | "unserved">;

/**
 * One thing that is wrong in a cluster. `text` and `remedy` are only for display; code must use `kind` and the
 * other fields.
 */
export interface Problem {
  readonly kind: ProblemKind | LaterKind;
  readonly replicas: readonly string[];
  readonly text: string;
  readonly remedy?: string | undefined;
  /** The links that are down or slow. */
  readonly links?: readonly Link[] | undefined;
  /** The recovering replicas that must catch up before the problem can end. */
  readonly lagging?: readonly string[];
  readonly unserved?: readonly Unserved[];
  /** Equal for warnings that different replicas give about the same thing. */
  readonly subject?: string;
  /** The injected fault that has caused this problem, such as a delay that explains a slow link. */
  readonly fault?: Injected | undefined;
}

/** For these kinds, `problemText` puts a colon before the remedy, instead of a semicolon. */
const WITH_COLON: readonly Problem["kind"][] = ["down", "cut", "address"];

/** What is wrong, and what to do. */
export function problemText(
  { kind, text, remedy, fault }: Pick<Problem, "kind" | "text" | "remedy" | "fault">,
): string {
  const advice = fault === undefined ? remedy : HEAL_ADVICE;
  if (advice === undefined) return text;
  return `${text}${WITH_COLON.includes(kind) ? ":" : ";"} ${advice}`;
}
