/** One thing that is wrong in a cluster, and its sentence. @module */
import { HEAL_ADVICE, type Injected } from "./injected.ts";
import type { Link } from "./links.ts";

export interface Problem {
  /** For a warning of a replica, its name up to the colon. */
  readonly kind: string;
  readonly replicas: readonly string[];
  readonly text: string;
  readonly remedy?: string | undefined;
  /** The links that are down or slow. */
  readonly links?: readonly Link[] | undefined;
  /** The replicas that must first catch up. */
  readonly lagging?: readonly string[];
  /** The injected fault that explains a measurement. */
  readonly fault?: Injected | undefined;
}

/** The kinds whose remedy follows a colon. */
const WITH_COLON = ["down", "cut", "address"];

/** What is wrong, and what to do. */
export function problemText(
  { kind, text, remedy, fault }: Pick<Problem, "kind" | "text" | "remedy" | "fault">,
): string {
  const advice = fault === undefined ? remedy : HEAL_ADVICE;
  return advice === undefined ? text : `${text}${WITH_COLON.includes(kind) ? ":" : ";"} ${advice}`;
}
