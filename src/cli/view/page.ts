/** The warnings and tables that `status` and `top` share. @module */
import { buildText } from "../../base/quartet_version.ts";
import type { Status } from "../../protocol/status.ts";
import { type Paint, printable } from "../text/output.ts";
import { formatTable, wrapLine } from "../text/table.ts";
import { statusesIn, type StatusView } from "./cluster.ts";
import { disagreements } from "./disagreement.ts";
import { faultRows } from "./faults.ts";
import { groupRows, isLeaderlessCell } from "./groups.ts";
import { bytesText, CLOCK_COLUMN, machineRows } from "./machines.ts";
import { agreementNote, agreementRows, isDownCell, isRepairCell, linkRows } from "./pairs.ts";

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
 * The replicas' own warnings, and warnings about stalled writes, different configurations and broken links.
 */
export function warningLines(statuses: readonly Status[], { paint, widthMax }: PageStyle): string[] {
  return [
    ...statuses.flatMap(({ id, warnings = [] }) => warnings.map(({ text }) => `${id}: ${text}`)),
    ...statuses.flatMap(({ reason }) => reason ?? []),
    ...statuses.flatMap(stallText),
    ...disagreements(statuses),
    ...mixedVersions(statuses),
  ].flatMap((text) => paint.yellow(wrapLine(printable(text), widthMax)).split("\n"));
}

function mixedVersions(statuses: readonly Status[]): string[] {
  const builds = Map.groupBy(statuses, ({ version, commit }) => buildText(version, commit));
  const sides = Array.from(builds, ([build, on]) => `${build} on ${on.map(({ id }) => id).join(" ")}`);
  return sides.length < 2
    ? []
    : [`the replicas run different versions: ${sides.join(", ")}; finish the upgrade`];
}

/** The warning for a replica whose writes wait for its storage engine; empty if no writes wait. */
function stallText({ id, storage }: Status): string[] {
  if (!storage?.stalled) return [];
  return [`${id}: writes wait for the disk; compactions have ${bytesText(storage.debt_bytes)} left to write`];
}

/** The tables about the whole cluster. A table without rows has no lines. */
export function clusterTables(views: readonly StatusView[], style: PageStyle): {
  readonly links: readonly string[];
  readonly agreement: readonly string[];
  readonly groups: readonly string[];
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
