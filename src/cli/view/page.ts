/** The verdict on the cluster's health, and the tables that `status` and `top` share. @module */
import { FINISH_COMMAND } from "../../protocol/format.ts";
import type { Paint } from "../text/output.ts";
import { printable } from "../../base/printable.ts";
import { formatTable, wrapLine } from "../text/table.ts";
import { statusesIn, type StatusView } from "../../view/statuses.ts";
import type { Cause } from "../../view/causes.ts";
import { type Health, healthIn } from "../../view/health.ts";
import { problemText } from "../../view/problem_text.ts";
import { type Invocation, localRestart, typedRemedy } from "../text/remedy_text.ts";
import { faultRows } from "../../view/faults.ts";
import { groupRows, isLeaderlessCell } from "../../view/groups.ts";
import { CLOCK_COLUMN, machineRows } from "../../view/machines.ts";
import {
  agreementNote,
  agreementRows,
  isDownCell,
  isRepairCell,
  linkRows,
  timingRows,
} from "../../view/pairs.ts";

/** The colours and the terminal width. Without `widthMax`, text is not truncated. */
export interface PageStyle {
  readonly paint: Paint;
  readonly widthMax?: number | undefined;
}

/** A table with a bold header. */
export function headedTable(
  rows: readonly (readonly string[])[],
  { paint, widthMax }: PageStyle,
  paintCell: (text: string, column: number) => string = (text) => text,
): string[] {
  return formatTable(rows, {
    widthMax,
    paint: (text, row, column) => row === 0 ? paint.bold(text) : paintCell(text, column),
  });
}

/**
 * The health of the cluster, with the commands of its remedies adapted to the user's command line (see
 * `typedRemedy`).
 */
export function typedHealth(
  views: readonly StatusView[],
  invocation: Invocation = { flags: new Map() },
): Health {
  const health = healthIn(views);
  const isAnyUp = statusesIn(views).length > 0;
  const remedies = health.remedies?.map((remedy) => typedRemedy(remedy, invocation, { isAnyUp }));
  const causes = health.causes.map((cause) => typedCause(cause, invocation));
  const notes = health.notes?.map((text) =>
    text.replace(FINISH_COMMAND, (command) => typedRemedy({ text, command }, invocation).command)
  );
  return { ...health, causes, ...(remedies && { remedies }), ...(notes && { notes }) };
}

function typedCause(cause: Cause, invocation: Invocation): Cause {
  const { kind, replicas, text, remedy = "" } = cause;
  if (kind === "injected") {
    return { ...cause, remedy: typedRemedy({ text, command: remedy }, invocation).command };
  }
  const command = kind === "down" ? localRestart(replicas, invocation, invocation.local?.program) : undefined;
  return command === undefined ? cause : { ...cause, remedy: "start it again", command };
}

/** The verdict on the cluster's health, each cause of a problem with its fix, and then a summary of the effects. */
export function healthLines(
  { state, summary, causes, impact = [], notes = [] }: Health,
  { paint, widthMax = Infinity }: PageStyle,
): string[] {
  const wrapped = (text: string, width: number): string[] => wrapLine(printable(text), width).split("\n");
  return [
    paint[({ healthy: "green", unknown: "yellow", degraded: "yellow", failing: "red" } as const)[state]](
      summary,
    ),
    ...causes.flatMap((cause) => [
      ...wrapped(problemText(cause), widthMax).map((line) => paint.yellow(line)),
      // Do not wrap the command, because the user could not paste it then.
      ...cause.command === undefined ? [] : [`  ${printable(cause.command)}`],
    ]),
    ...impact.length > 0 ? ["as a result (details with --json):"] : [],
    ...impact.flatMap((text) => wrapped(text, widthMax - 2)).map((line) => `  ${line}`),
    ...notes.flatMap((text) => wrapped(`note: ${text}`, widthMax)),
  ];
}

/** The tables about the whole cluster. A table without rows has no lines. */
export function clusterTables(views: readonly StatusView[], style: PageStyle): {
  readonly links: readonly string[];
  readonly agreement: readonly string[];
  readonly groups: readonly string[];
  readonly timing: readonly string[];
  readonly machines: readonly string[];
  readonly faults: readonly string[];
} {
  const { paint, widthMax } = style;
  const statuses = statusesIn(views);
  const agreement = headedTable(
    agreementRows(views),
    style,
    (text) => isRepairCell(text) ? paint.yellow(text) : text,
  );
  const note = agreement.length === 0 ? undefined : agreementNote(views);
  return {
    links: headedTable(linkRows(views), style, (text) => isDownCell(text) ? paint.red(text) : text),
    agreement: note === undefined ? agreement : [...agreement, wrapLine(note, widthMax)],
    groups: headedTable(groupRows(views), style, (text) => isLeaderlessCell(text) ? paint.red(text) : text),
    timing: headedTable(timingRows(views), style),
    machines: headedTable(
      machineRows(statuses),
      style,
      (text, column) => column === CLOCK_COLUMN && text !== "ok" ? paint.yellow(text) : text,
    ),
    faults: headedTable(faultRows(statuses), style, paint.yellow),
  };
}

/** Joins the non-empty parts, separated by empty lines. */
export function joinTables(parts: readonly (readonly string[])[]): string[] {
  return parts.filter((lines) => lines.length > 0)
    .flatMap((lines, index) => index === 0 ? lines : ["", ...lines]);
}
