/**
 * Formats tables and wraps lines. Widths are terminal columns: wide East Asian characters and emoji take two,
 * combining marks none.
 * @module
 */
import { withReadableIds } from "../../base/readable_ids.ts";
import { stringWidth } from "./late_packages.cjs";

/** Spaces between two cells or parts. */
const GAP = 2;

/** Indentation of continuation lines. */
const INDENT = "    ";

/** Text in which each character takes one column. */
const NARROW = /^[ -~…–]*$/;

/** The columns by which a torn character or colour code at the end of a text can make it seem wider. */
const TORN_WIDTH_MAX = 4;

/** Splits text into graphemes. It is created at its first use, because creating it takes about 20 ms. */
let graphemes: Intl.Segmenter | undefined;

/** The width of `text` in terminal columns, ignoring colour codes. Requires: no other control characters. */
export function widthOf(text: string): number {
  // deno-lint-ignore no-control-regex
  const plain = text.replaceAll(/\x1b\[\d+m/g, "");
  return NARROW.test(plain) ? plain.length : stringWidth(text);
}

/**
 * A start of `text` that is wider than `widthMax` columns, or else all of it. The time that this takes does not depend
 * on the rest of the text.
 */
export function startOf(text: string, widthMax: number): string {
  const needed = widthMax + TORN_WIDTH_MAX;
  for (let length = 2 * needed; length < text.length; length *= 2) {
    const start = text.slice(0, length);
    if (widthOf(start) > needed) return start;
  }
  return text;
}

/** Shortens `text` to at most `widthMax` columns, with `…` in place of the removed end. */
export function cut(text: string, widthMax: number): string {
  const start = startOf(text, widthMax);
  if (widthOf(start) <= widthMax) return text;
  if (NARROW.test(start)) return `${start.slice(0, Math.max(0, widthMax - 1))}…`;
  let kept = "";
  let width = 1;
  graphemes ??= new Intl.Segmenter("en", { granularity: "grapheme" });
  for (const { segment } of graphemes.segment(start)) {
    width += widthOf(segment);
    if (width > widthMax) break;
    kept += segment;
  }
  return `${kept}…`;
}

/** Joins parts with two spaces. A line that is wider than `widthMax` is broken between parts. */
export function joinParts(parts: readonly string[], widthMax = Infinity): string {
  const lines: string[] = [];
  for (const part of parts.map(withReadableIds)) {
    const line = lines.at(-1);
    const longer = line === undefined ? part : `${line}${" ".repeat(GAP)}${part}`;
    if (line === undefined || widthOf(longer) > widthMax) {
      lines.push(line === undefined ? part : `${INDENT}${part}`);
    } else lines[lines.length - 1] = longer;
  }
  return lines.join("\n");
}

/** Breaks a line between words if the line is wider than `widthMax`. */
export function wrapLine(text: string, widthMax = Infinity): string {
  const line = withReadableIds(text);
  if (widthOf(line) <= widthMax) return line;
  const lines: string[] = [];
  // Splits at single spaces, not at runs of spaces. Why: two spaces separate parts and must be kept.
  for (const word of line.split(" ")) {
    const last = lines.at(-1);
    if (last === undefined) lines.push(word);
    else if (widthOf(`${last} ${word}`) <= widthMax) lines[lines.length - 1] = `${last} ${word}`;
    else if (word !== "") lines.push(`${INDENT}${word}`);
  }
  return lines.map((part) => part.trimEnd()).join("\n");
}

/** Options for formatting a table. */
export interface TableOptions {
  /** The terminal width in columns. If absent, no cell is truncated. */
  readonly widthMax?: number | undefined;
  /**
   * Whether the first column contains keys. They are then printed unchanged, whereas in other cells a replica id that
   * encodes an address is shown as that address.
   */
  readonly hasKeys?: boolean;
  /** Colours a cell without changing its width. The first row is row 0. */
  readonly paint?: (text: string, row: number, column: number) => string;
}

/** Formats rows as columns, two spaces apart. Requires: cells without colours. */
export function formatTable(
  cells: readonly (readonly string[])[],
  { widthMax = Infinity, hasKeys = false, paint = (text): string => text }: TableOptions = {},
): string[] {
  const rows = cells.map((row) =>
    row.map((cell, column) => hasKeys && column === 0 ? cell : withReadableIds(cell))
  );
  const widths = columnWidths(rows, widthMax);
  return rows.map((row, rowIndex) => {
    let left = widthMax;
    return row.map((cell, column) => {
      const isLast = column === row.length - 1;
      // The last cell of a row may be wider than its column.
      const text = cut(cell, isLast ? Math.max(1, left) : widths[column]!);
      left -= widths[column]! + GAP;
      const padding = isLast ? "" : " ".repeat(widths[column]! - widthOf(text));
      return paint(text, rowIndex, column) + padding;
    }).join(" ".repeat(GAP)).trimEnd();
  });
}

/**
 * Makes each column as wide as its widest cell. The last cell of a shorter row is ignored, and may span the
 * remaining columns. If a line would be too long, the widest columns are narrowed to the same width.
 */
function columnWidths(rows: readonly (readonly string[])[], widthMax: number): number[] {
  const columnCount = rows.reduce((most, row) => Math.max(most, row.length), 0);
  const widths = new Array<number>(columnCount).fill(0);
  for (const row of rows) {
    for (const [column, cell] of row.entries()) {
      const runsOver = column === row.length - 1 && column < columnCount - 1;
      if (!runsOver) widths[column] = Math.max(widths[column]!, widthOf(cell));
    }
  }
  const available = widthMax - GAP * (columnCount - 1);
  let cap = Math.max(0, ...widths);
  const total = (): number => widths.reduce((sum, width) => sum + Math.min(width, cap), 0);
  while (cap > 1 && total() > available) cap--;
  return widths.map((width) => Math.min(width, cap));
}
