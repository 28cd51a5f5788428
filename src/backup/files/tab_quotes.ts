/**
 * Decides whether quotes enclose the cells of a file with tabs. Spreadsheets quote such cells as in CSV, but
 * databases and most scripts write a quote as ordinary text.
 * @module
 */
import type { RowOptions } from "./rows.ts";
import { lineError } from "./text.ts";

/** Checks records that were parsed as if quotes enclosed cells. */
export class TabQuotes {
  #isAtHeader: boolean;
  #firstQuotedLine: number | undefined;
  /** Whether a record has been seen that makes no sense if quotes are text. */
  #isProven = false;

  constructor({ hasNoHeader }: RowOptions) {
    this.#isAtHeader = !hasNoHeader;
  }

  /** Takes the next record and its text. Returns an error message if the record may be several rows. */
  add(cells: readonly string[], raw: string, line: number): string | undefined {
    const isHeader = this.#isAtHeader;
    this.#isAtHeader = false;
    if (!raw.includes('"')) return undefined;
    const lines = raw.split(/[\r\n]/).filter((text) => text.trim() !== "");
    if (lines.length > 1 && lines.every((text) => text.split("\t").length >= cells.length)) {
      return `quotes join ${lines.length} lines that look like rows; add --quotes none if they are, or --quotes csv if they are one row`;
    }
    this.#firstQuotedLine ??= line;
    this.#isProven ||= isHeader || cells.some((cell) => /[\t\r\n]/.test(cell));
    return undefined;
  }

  /** Throws `InputError` if the file has two readings. */
  end(): void {
    if (this.#firstQuotedLine === undefined || this.#isProven) return;
    throw lineError(
      this.#firstQuotedLine,
      "the quotes around a cell may be part of its text; " +
        "add --quotes none to keep them, or --quotes csv to remove them, as for the file of a spreadsheet",
    );
  }
}
