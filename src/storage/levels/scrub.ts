/**
 * Reads all tables once per period, to find corruption while other replicas still have intact copies.
 *
 * The work of a period is spread evenly over its ticks, so a tick usually takes little time. Tables that are
 * added during a period are read in the next period, because their blocks have just been written.
 * @module
 */
import type { Table } from "../table/table.ts";

/** An empty iterator. */
const NOTHING: Iterator<number> = { next: () => ({ done: true, value: undefined }) };

/** Verifies the tables of one store in the background. */
export class Scrub {
  readonly #tables: () => readonly Table[];
  readonly #ticks: number;
  /** The tables that are still to be read in this period, the current table, and its remaining blocks. */
  #left: Table[] = [];
  #table: Table | undefined;
  #blocks = NOTHING;
  /** Bytes that are due but not read yet; negative if no bytes are due. */
  #dueBytes = 0;
  #perTick = 0;

  /** `ticks` is the number of ticks in a period. */
  constructor(tables: () => readonly Table[], ticks: number) {
    this.#tables = tables;
    this.#ticks = ticks;
  }

  /** Reads the blocks that are due. Throws `CorruptionError`. */
  tick(): void {
    this.#dueBytes += this.#perTick;
    const present = this.#tables();
    // A compaction may have replaced the table.
    if (this.#table !== undefined && !present.includes(this.#table)) this.#blocks = NOTHING;
    while (this.#dueBytes >= 0) {
      const { done, value } = this.#blocks.next();
      if (!done) this.#dueBytes -= value;
      else if (!this.#enter(present)) return;
    }
  }

  /** Starts to read the next table. If no table is left, prepares the next period and returns false. */
  #enter(present: readonly Table[]): boolean {
    this.#left = this.#left.filter((table) => present.includes(table));
    this.#table = this.#left.pop();
    this.#blocks = this.#table?.verify()[Symbol.iterator]() ?? NOTHING;
    if (this.#table !== undefined) return true;
    this.#left = [...present];
    this.#perTick = present.reduce((sum, { bytes }) => sum + bytes, 0) / this.#ticks;
    this.#dueBytes = -this.#perTick;
    return false;
  }
}
