/** Sorts any number of rows by key in constant memory: sorted runs go to a file, and are merged when read. @module */
import { encodeText } from "../../base/bytes.ts";
import { compareKeys } from "../../protocol/key_order.ts";
import { type Entries, keyText, paired } from "../entry.ts";
import type { Draft } from "./draft.ts";
import type { Row } from "./rows.ts";
import { chunksOf, decoded, lineError, linesOf } from "./text.ts";

/**
 * Rows are sorted and written as one run when they take this much memory. Each row counts as the length of its text
 * plus `ROW_CHARS` of overhead.
 */
const RUN_CHARS = 16 * 1024 * 1024;
const ROW_CHARS = 250;

const WRITE_CHARS = 256 * 1024;

export class SortedRows {
  readonly #draft: Draft;
  readonly #keepsLast: boolean;
  readonly #runChars: number;
  /** The offsets at which the runs begin, and the end of the last one. */
  readonly #offsets = [0];
  #rows: Row[] = [];
  #chars = 0;

  /**
   * If two rows have the same key and different values, `add` or `read` throws `InputError`. With `keepsLast`, the
   * later row wins instead.
   */
  constructor(
    draft: Draft,
    { keepsLast, runChars = RUN_CHARS }: { readonly keepsLast: boolean; readonly runChars?: number },
  ) {
    this.#draft = draft;
    this.#keepsLast = keepsLast;
    this.#runChars = runChars;
  }

  add(row: Row): void {
    this.#rows.push(row);
    this.#chars += row.values.reduce(
      (sum, { value }) => sum + value.length,
      ROW_CHARS + String(row.key).length,
    );
    if (this.#chars >= this.#runChars) this.#writeRun();
  }

  /** Yields all rows in key order. A repeated key may be detected only when the iteration reaches it. */
  read(): Entries<Row> {
    if (this.#rows.length > 0 || this.#offsets.length === 1) this.#writeRun();
    return this.#merged(0, this.#offsets.length - 1);
  }

  #writeRun(): void {
    const rows = this.#rows.sort((a, b) => compareKeys(a.key, b.key));
    this.#rows = [];
    this.#chars = 0;
    let text = "";
    for (const [at, row] of rows.entries()) {
      const next = rows[at + 1];
      if (next?.key === row.key) this.#later(row, next);
      else text += `${JSON.stringify(row)}\n`;
      if (text.length < WRITE_CHARS && next !== undefined) continue;
      this.#draft.append(encodeText(text));
      text = "";
    }
    this.#offsets.push(this.#draft.size);
  }

  async *#merged(begin: number, end: number): AsyncGenerator<Row[]> {
    if (end - begin === 1) {
      const chunks = chunksOf(this.#draft.file, this.#offsets[begin], this.#offsets[end]);
      for await (const lines of linesOf(decoded(chunks))) yield lines.map((line) => JSON.parse(line));
      return;
    }
    const middle = (begin + end) >> 1;
    for await (const pairs of paired(this.#merged(begin, middle), this.#merged(middle, end))) {
      const rows = pairs.map(([first, second]) =>
        first && second ? this.#later(first, second) : first ?? second
      );
      // Split the batch. Otherwise the size of batches could double at each level of the merge.
      for (let at = 0; at < rows.length; at += 512) yield rows.slice(at, at + 512);
    }
  }

  #later(first: Row, second: Row): Row {
    if (this.#keepsLast || JSON.stringify(first.values) === JSON.stringify(second.values)) return second;
    throw lineError(
      second.line,
      `key ${keyText(second.key)} has another value on line ${first.line}; ` +
        "if it takes several columns to identify a row, join them into a new column, and name it with --key-column; " +
        "otherwise remove one of the rows, or add --keep-last, which drops all rows of a key but the last",
    );
  }
}
