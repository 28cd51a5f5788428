/**
 * Reads all tables once per period, to find corruption while other replicas still have intact copies.
 *
 * A pass reads the tables in the order of their numbers. Its work is spread evenly over the ticks of a period,
 * so a tick usually takes little time. Tables that are added during a pass are read in the next pass, because
 * their blocks have just been written.
 *
 * The manifest stores the position, so a pass continues after a restart. A period counts only the time in which
 * the replica runs: the scrub counts ticks, and does not catch up on downtime.
 * @module
 */
import type { ScrubPosition } from "../manifest.ts";
import type { Table } from "../table/table.ts";
import { sizeOf } from "./picker.ts";

/**
 * After startup, the position is first saved after a minute (`FIRST_SAVE_TICKS`), or after `FIRST_SAVE_SHARE`
 * of the period if that is sooner.
 */
const FIRST_SAVE_TICKS = 3000;
const FIRST_SAVE_SHARE = 1 / 8;

/** The longest interval between two saves of the position: one hour. */
const SAVE_TICKS_MAX = 180_000;

/** A table, and its remaining blocks. */
interface Reading {
  readonly table: Table;
  readonly blocks: ReturnType<Table["verify"]>;
}

/** Verifies the tables of one store in the background. */
export class Scrub {
  readonly #tables: () => readonly Table[];
  readonly #ticks: number;
  #position: ScrubPosition | undefined;
  #current: Reading | undefined;
  /** Bytes that are due but not read yet; negative if no bytes are due. */
  #dueBytes = 0;
  #perTick = 0;
  #tickCount = 0;
  #saveTick: number;

  /** `ticks` is the number of ticks in a period, and `saved` the position in the manifest. */
  constructor(
    tables: () => readonly Table[],
    { ticks, saved }: { readonly ticks: number; readonly saved: ScrubPosition | undefined },
  ) {
    this.#tables = tables;
    this.#ticks = ticks;
    this.#saveTick = Math.min(FIRST_SAVE_TICKS, FIRST_SAVE_SHARE * ticks);
    this.#position = saved;
    if (saved === undefined) return;
    const bytes = sizeOf(tables().filter(({ number }) => number <= saved.last));
    this.#perTick = Math.max(saved.bytes, bytes) / ticks;
  }

  /**
   * The position of the current pass; undefined while there is no pass. Each change creates a new object, so
   * callers can detect progress by comparing identities.
   */
  get position(): ScrubPosition | undefined {
    return this.#position;
  }

  /**
   * Reads the blocks that are due, and returns whether the position should now be saved in the manifest. Throws
   * `CorruptionError`.
   */
  tick(): boolean {
    this.#read();
    if (++this.#tickCount < this.#saveTick) return false;
    // Double the interval between saves, up to `SAVE_TICKS_MAX`. A crash then loses at most half of the
    // progress since startup, and a replica that runs for long seldom writes the manifest for the scrub.
    this.#saveTick += Math.min(this.#saveTick, SAVE_TICKS_MAX);
    return true;
  }

  #read(): void {
    this.#dueBytes += this.#perTick;
    while (this.#dueBytes >= 0) {
      const position = this.#position;
      const current = position && this.#enter(position);
      if (position === undefined || current === undefined) return this.#beginPass();
      const { done, value } = current.blocks.next();
      const { number } = current.table;
      if (done) {
        this.#position = { ...position, table: number + 1, offset: 0 };
      } else {
        this.#position = { ...position, table: number, offset: value.next };
        this.#dueBytes -= value.bytes;
      }
    }
  }

  /** The table at a position, or the next one if a compaction has removed it. Undefined at the end of the pass. */
  #enter({ table: first, offset, last }: ScrubPosition): Reading | undefined {
    const present = this.#tables();
    if (this.#current?.table.number === first && present.includes(this.#current.table)) return this.#current;
    const [table] = present.filter(({ number }) => number >= first && number <= last)
      .sort((a, b) => a.number - b.number);
    this.#current = table && { table, blocks: table.verify(table.number === first ? offset : 0) };
    return this.#current;
  }

  #beginPass(): void {
    const present = this.#tables();
    const bytes = sizeOf(present);
    const last = Math.max(...present.map(({ number }) => number));
    this.#position = present.length === 0 ? undefined : { table: 0, offset: 0, last, bytes };
    this.#perTick = bytes / this.#ticks;
    this.#dueBytes = -this.#perTick;
  }
}
