/**
 * Decides whether the spaces around the cells of a CSV file are padding or text.
 *
 * In a file whose first line has no such spaces, they are text. Otherwise they are padding if every separator of the
 * file is written in the same way, as in `a, b` or `a | b`. A file in which only the header has spaces needs no
 * decision. Any other file has two readings.
 * @module
 */
import type { RowOptions } from "./rows.ts";

type Layout = RowOptions & { readonly delimiter: string };

export class Padding {
  readonly #layout: Layout;
  /** The ways to write the separator that fit all rows so far. */
  #separators: readonly string[];
  #isAtHeader: boolean;

  /** The check for a file with this first line; undefined if spaces are text, or `--spaces` decides. */
  static of(firstLine: string, layout: Layout): Padding | undefined {
    const { delimiter, spaces, hasNoHeader } = layout;
    const cells = cellsOf(firstLine, layout);
    const isPadded = cells.some((cell) => ![cell, ""].includes(cell.trim()));
    if (spaces !== undefined || !isPadded) return undefined;
    const spaced = [`${delimiter} `, ` ${delimiter} `].filter((each) => isJoinedBy(each, cells, delimiter));
    if (hasNoHeader && spaced.length === 0) return undefined;
    return new Padding(layout, [delimiter, ...spaced]);
  }

  private constructor(layout: Layout, separators: readonly string[]) {
    this.#layout = layout;
    this.#separators = separators;
    this.#isAtHeader = !layout.hasNoHeader;
  }

  /** Takes the text of the next record. Returns an error message if the file now has two readings. */
  add(raw: string): string | undefined {
    if (this.#isAtHeader) {
      this.#isAtHeader = false;
      return undefined;
    }
    const cells = cellsOf(raw, this.#layout);
    this.#separators = this.#separators.filter((each) => isJoinedBy(each, cells, this.#layout.delimiter));
    if (this.#separators.length > 0) return undefined;
    return "the spaces around cells differ from line to line, so they may be padding or text; " +
      "add --spaces trim or --spaces keep";
  }
}

/** The cells of a record with the spaces around them. A quoted text is replaced by one quote. */
function cellsOf(raw: string, { delimiter, quotes }: Layout): string[] {
  const quoted = new RegExp(`(?=")(?<=(?:^|${RegExp.escape(delimiter)})\\s*)(?:"[^"]*(?:"|$))+`, "g");
  const text = quotes === "none" ? raw : raw.replaceAll(quoted, '"');
  return text.replaceAll(/[\r\n]/g, "").split(delimiter);
}

/** Whether the only spaces around the cells are those of `separator`. An empty or quoted cell may lack them. */
function isJoinedBy(separator: string, cells: readonly string[], delimiter: string): boolean {
  const [before, after] = separator.split(delimiter);
  return cells.every((cell, at) => {
    const text = cell.trim();
    const padded = `${at > 0 ? after : ""}${text}${at < cells.length - 1 ? before : ""}`;
    if (text === "") return padded.startsWith(cell);
    return cell === padded || cell === '"';
  });
}
