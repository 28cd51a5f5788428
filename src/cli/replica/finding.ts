/** Results of `quartet replica --check` and `verify`: one line each, with the fix for a problem. @module */
import { counted } from "../../base/counted.ts";
import { causeOf, type Problem } from "../../base/problem.ts";
import { ERRORS } from "../../protocol/error_codes.ts";
import { EXIT_MISUSE } from "../text/exit_codes.ts";
import type { Paint } from "../text/output.ts";
import { printable } from "../../base/printable.ts";

/** Subject of a finding. */
export type Topic =
  | ("config" | "id" | "secret" | "tls" | "data" | "disk" | "log" | "port" | "http" | "peer" | "clock")
  | ("identity" | "manifest" | "store" | "files");

/** Result of one check. */
export interface Finding {
  /** A `fail` must usually be fixed before the replica starts. A `warn` usually does not prevent startup. */
  readonly level: "ok" | "warn" | "fail";
  readonly topic: Topic;
  readonly text: string;
  /** The fix; absent for `ok`. */
  readonly mend?: string;
  /** Exit code for this problem; only for `fail`. */
  readonly exit?: number;
  /** The damaged file, and the offset of the damage. */
  readonly file?: string;
  readonly offset?: number;
}

/** Exit codes for a temporary failure, a failure that requires a change, and damaged data. */
export const FAIL_EXIT = {
  passes: ERRORS.unavailable.exit,
  change: EXIT_MISUSE,
  damaged: ERRORS.corrupt.exit,
};

/** Creates the finding for a check that passed. */
export function fine(topic: Topic, text: string): Finding {
  return { level: "ok", topic, text };
}

/** Creates the finding for a check that produced a warning. */
export function warning(topic: Topic, text: string, mend: string): Finding {
  return { level: "warn", topic, text, mend };
}

/** Creates the finding for a check that failed. */
export function failing(topic: Topic, text: string, mend: string, exit: number): Finding {
  return { level: "fail", topic, text, mend, exit };
}

/** Splits a problem into its cause and its fix. `otherwise` is the fix if the problem has no advice. */
export function causeAndFix(problem: Problem, otherwise: string): [text: string, mend: string] {
  return [causeOf(problem), problem.advice ?? otherwise];
}

/** The overall exit code: 0 if no check failed, otherwise the code of the most serious failure. */
export function exitOf(findings: readonly Finding[]): number {
  const exits = new Set(findings.map(({ exit }) => exit));
  return [FAIL_EXIT.damaged, FAIL_EXIT.change, FAIL_EXIT.passes].find((exit) => exits.has(exit)) ?? 0;
}

/** Whether all failures concern peers that may answer later. */
function onlyPeersAreDown(findings: readonly Finding[]): boolean {
  return findings.every(({ level, topic, exit }) =>
    level !== "fail" || (topic === "peer" && exit === FAIL_EXIT.passes)
  );
}

/** Formats a finding as one line. `topicWidth` is the width of the topic column. */
export function findingLine({ level, topic, text, mend }: Finding, paint: Paint, topicWidth: number): string {
  const marks = { ok: paint.green("ok  "), warn: paint.yellow("warn"), fail: paint.red("FAIL") };
  const fix = mend === undefined ? "" : `; ${mend}`;
  return `${marks[level]}  ${printable(`${topic.padEnd(topicWidth)}  ${text}${fix}`)}`;
}

/** One line for each finding, and a summary. `who` names the replica. */
export function findingLines(findings: readonly Finding[], who: string, paint: Paint): string[] {
  const lines = findings.map((finding) => findingLine(finding, paint, 6));
  const count = (level: Finding["level"]): number =>
    findings.filter((finding) => finding.level === level).length;
  const failures = count("fail");
  const warnings = count("warn");
  const rest = warnings === 0 ? "" : `, ${counted(warnings, "warning")}`;
  if (failures === 0) return [...lines, `${who} can start${rest}`];
  const advice = onlyPeersAreDown(findings) ? "; for the first start of a cluster, start it anyway" : "";
  return [
    ...lines,
    `${who} is not ready to start: ${failures} of ${findings.length} checks failed${rest}${advice}`,
  ];
}

/** The JSON object that `--check --json` and `verify --json` print. */
export function findingsObject(
  findings: readonly Finding[],
  who: string | undefined,
): Record<string, unknown> {
  const exit = exitOf(findings);
  return {
    ok: exit === 0,
    exit,
    replica: who,
    findings: findings.map(({ exit: _, ...finding }) => finding),
  };
}
