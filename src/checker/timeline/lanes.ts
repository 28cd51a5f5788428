/**
 * Computes the layout of a timeline picture: bars are packed into rows, and rows into one lane per client.
 * The replica lanes are below the client lanes.
 * @module
 */
import type { HistoryFault, Operation } from "../history/history.ts";
import { shortName } from "../history/operation_text.ts";
import { TimeAxis } from "./axis.ts";
import { columnCount, visibleText } from "./markup.ts";
import { byTime, type TimelineStory } from "./story.ts";

/** The dimensions of a picture's elements, in pixels. */
export interface PictureSize {
  readonly stretches: { readonly first: number; readonly median: number; readonly last: number };
  readonly barHeight: number;
  readonly rowHeight: number;
  /** Width of one character of a label. */
  readonly characterWidth: number;
  /**
   * Whether every bar has a label above it and its result below it. If false, a bar has a label only if the
   * label fits.
   */
  readonly hasLines: boolean;
  /** Width of the dashed end that marks an unknown outcome. Infinity extends it beyond the time axis. */
  readonly openWidth: number;
}

/** One operation in the picture. */
export interface Bar extends BarPosition {
  readonly y: number;
  /** The label of the bar; empty if no label fits. */
  readonly label: string;
  readonly labelX: number;
}

/** The horizontal position of a bar. */
interface BarPosition {
  readonly operation: Operation;
  readonly x: number;
  readonly width: number;
  /** Leftmost position at which the next bar in the row may start. */
  readonly end: number;
}

/** The lane of one client or one replica. */
export interface Lane {
  readonly name: string;
  readonly y: number;
  readonly height: number;
}

/** A fault on the lane of one replica. */
export interface FaultBar {
  readonly fault: HistoryFault;
  readonly lane: Lane;
  readonly x: number;
  readonly width: number;
}

/** The smallest width at which a bar is visible and the mouse can hover over it. */
const BAR_PX_MIN = 5;

/** The height of the area above the lanes, which holds the time labels and, below them, the marks of the faults. */
const HEAD_PX = 44;

const MARGIN_PX = 24;
const REPLICA_LANE_PX = 30;
const LANE_SPACE_PX = 8;

/** Space for the label of the last bar in a row. */
const LAST_LABEL_PX = 130;

/** The positions of all elements. */
export interface Layout {
  readonly axis: TimeAxis;
  /** Position of the start of the time axis. */
  readonly left: number;
  readonly width: number;
  readonly height: number;
  readonly clients: readonly Lane[];
  readonly replicas: readonly Lane[];
  readonly bars: readonly Bar[];
  readonly spans: readonly FaultBar[];
  /** The faults in this picture. */
  readonly faults: readonly HistoryFault[];
}

/**
 * Lays out these operations and the faults that overlap them. If all operations are given, lays out all
 * faults.
 */
export function layOut(
  story: TimelineStory,
  operations: readonly Operation[],
  size: PictureSize,
): Layout {
  const times = operations.flatMap((operation) => [operation.invokedMs, solidEndMs(operation)]).filter(
    Number.isFinite,
  );
  const firstMs = times.reduce((least, ms) => Math.min(least, ms), Infinity);
  const lastMs = times.reduce((most, ms) => Math.max(most, ms), -Infinity);
  const isWhole = operations.length === story.history.operations.length;
  const faults = story.faults.filter(({ atMs, untilMs = atMs }) =>
    isWhole || (atMs <= lastMs && untilMs >= firstMs)
  );
  const faultTimes = faults.flatMap(({ atMs, untilMs = atMs }) => [atMs, untilMs])
    .filter((ms) => isWhole || (ms >= firstMs && ms <= lastMs));
  const axis = new TimeAxis([...times, ...faultTimes], size.stretches);
  const left = MARGIN_PX;
  const openEnd = left + axis.width + (size.openWidth === Infinity ? 60 : size.openWidth);

  const clients: Lane[] = [];
  const bars: Bar[] = [];
  let y = HEAD_PX;
  const sorted = [...operations].sort(byTime);
  for (const client of [...new Set(operations.map((operation) => operation.client))].sort((a, b) => a - b)) {
    const placed = sorted.filter((operation) => operation.client === client).map((operation): BarPosition => {
      const x = left + axis.x(operation.invokedMs);
      const width = barWidth(operation, x, left, axis, size, openEnd);
      return { operation, x, width, end: x + Math.max(width, linesWidth(operation, story, size)) };
    });
    const rows = packRows(placed);
    for (const [index, row] of rows.entries()) {
      const rowY = y + LANE_SPACE_PX / 2 + index * size.rowHeight;
      bars.push(...row.map((place, position) => {
        const roomEnd = row[position + 1]?.x ?? openEnd + LAST_LABEL_PX;
        return { ...place, y: rowY, ...pickLabel(place, roomEnd, story, size) };
      }));
    }
    const height = rows.length * size.rowHeight + LANE_SPACE_PX;
    clients.push({ name: `client ${client}`, y, height });
    y += height;
  }
  const right = bars.reduce(
    (most, { end, label, labelX }) => Math.max(most, end, labelX + columnCount(label) * size.characterWidth),
    openEnd,
  );

  const replicas: Lane[] = [];
  for (const name of story.replicas) {
    replicas.push({ name, y, height: REPLICA_LANE_PX });
    y += REPLICA_LANE_PX;
  }
  const spans = faults.flatMap((fault) =>
    replicas.filter(({ name }) => fault.replicas.length === 0 || fault.replicas.includes(name)).map(
      (lane): FaultBar => {
        const x = left + axis.x(fault.atMs);
        const untilMs = fault.untilMs ?? fault.atMs;
        const end = untilMs === Infinity ? right : left + axis.x(untilMs);
        return { fault, lane, x, width: Math.max(0, end - x) };
      },
    )
  );
  return { axis, left, width: right + MARGIN_PX, height: y + 8, clients, replicas, bars, spans, faults };
}

/** Whether the outcome of an operation is unknown, so that its bar is open-ended. */
export function isOpen({ endedMs, outcome }: Operation): boolean {
  return outcome === "info" || endedMs === Infinity;
}

/** The time at which the operation ended or the client stopped waiting. Falls back to the invocation time. */
export function solidEndMs({ endedMs, gaveUpMs, invokedMs }: Operation): number {
  return Number.isFinite(endedMs) ? endedMs : gaveUpMs ?? invokedMs;
}

function barWidth(
  operation: Operation,
  x: number,
  left: number,
  axis: TimeAxis,
  size: PictureSize,
  openEnd: number,
): number {
  const solid = left + axis.x(solidEndMs(operation)) - x;
  if (!isOpen(operation)) return Math.max(BAR_PX_MIN, solid);
  return size.openWidth === Infinity ? openEnd - x : solid + size.openWidth;
}

/** Width of the texts above and below a bar. */
function linesWidth(operation: Operation, story: TimelineStory, size: PictureSize): number {
  if (!size.hasLines) return 0;
  const label = columnCount(story.label(operation)) * size.characterWidth;
  const receipt = columnCount(story.receipt(operation)) * size.characterWidth;
  return Math.max(label + badgeWidth(operation, story, size), receipt) + 8;
}

/** Width of the numbered badge on an operation of the violation; 0 for other operations. */
function badgeWidth(operation: Operation, story: TimelineStory, { hasLines }: PictureSize): number {
  if (!story.numbers.has(operation)) return 0;
  return hasLines ? 22 : 8;
}

/**
 * Puts each bar into the first row that is free where the bar starts. Requires: `places` is sorted by `x`.
 */
function packRows(places: readonly BarPosition[]): BarPosition[][] {
  const rows: BarPosition[][] = [];
  for (const place of places) {
    const free = rows.find((row) => row.at(-1)!.end <= place.x);
    if (free) free.push(place);
    else rows.push([place]);
  }
  return rows;
}

/**
 * Chooses a bar's label and its position: above the bar, or else inside or after the bar if the label fits.
 */
function pickLabel(
  { end, operation, width, x }: BarPosition,
  roomEnd: number,
  story: TimelineStory,
  size: PictureSize,
): { readonly label: string; readonly labelX: number } {
  const badge = badgeWidth(operation, story, size);
  if (size.hasLines) return { label: story.label(operation), labelX: x + badge };
  const insideColumns = Math.floor((width - 6 - badge) / size.characterWidth);
  const behindColumns = Math.floor((roomEnd - end - 6) / size.characterWidth);
  const labels = [18, 10, 6].map((length) => story.label(operation, length));
  const op = operation.op === "compare_and_set" ? "cas" : operation.op;
  for (const label of [...labels, `${op} ${visibleText(shortName(operation.key))}`, op]) {
    if (columnCount(label) <= insideColumns) return { label, labelX: x + 4 + badge };
    if (columnCount(label) <= behindColumns) return { label, labelX: end + 3 };
  }
  return { label: "", labelX: x };
}
