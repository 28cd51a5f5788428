/**
 * Finds the entries of a table that no read can see: hidden entries, entries whose key is also in a newer table, and
 * markers of removed keys that no older table has.
 *
 * An entry that is replaced only in the memtable is not garbage yet. After a crash, replay merges the logged
 * writes with that entry again, and must arrive at the same values and the same derived data.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { DELETED } from "../deleted.ts";
import { isHidden, type Ranges } from "../hidden_ranges.ts";
import type { BlockHandle } from "../table/block.ts";
import { hashOf } from "../table/bloom.ts";
import type { Table } from "../table/table.ts";
import { BLOCK_BYTES } from "../table/table_writer.ts";
import type { Levels } from "./levels.ts";
import type { NextStep } from "./write_tables.ts";

/** `Garbage.share` yields to other work each time it has sampled this many blocks. */
const STEP_BLOCKS = 8;

/**
 * Varies the distance between samples. The fractional parts of its multiples are spread evenly from 0 to 1, and
 * follow no short pattern.
 */
const GOLDEN_RATIO = 1.618033988749895;

/** The garbage in one table. Requires: no table is removed from the store while this object is in use. */
export class Garbage {
  readonly #table: Table;
  readonly #hidden: Ranges;
  readonly #newer: readonly Table[];
  readonly #older: readonly Table[];

  constructor(table: Table, levels: Levels) {
    const overlapping = levels.all.filter(({ first, last }) => last >= table.first && first <= table.last);
    const index = overlapping.indexOf(table);
    this.#table = table;
    this.#hidden = levels.hiddenIn(table);
    this.#newer = overlapping.slice(0, index);
    this.#older = overlapping.slice(index + 1);
  }

  /** Whether an entry of the table is garbage. Throws `CorruptionError`. */
  has(key: ByteString, value: Uint8Array): boolean {
    if (this.#isCovered(key)) return true;
    return value === DELETED && !anyHas(this.#older, key);
  }

  #isCovered(key: ByteString): boolean {
    return isHidden(this.#hidden, key) || anyHas(this.#newer, key);
  }

  /**
   * Estimates the fraction of the table that is garbage from about `samples` of its blocks. Returns undefined if
   * `nextStep` cancels the task.
   */
  async share(samples: number, nextStep: NextStep): Promise<number | undefined> {
    const { footer } = this.#table;
    if (await nextStep() === undefined) return undefined;
    if (this.#newer.length === 0 && footer.deletedCount === 0 && this.#hidden.length === 0) return 0;
    const sampled = { count: 0, bytes: 0, garbageBytes: 0 };
    let bytes = 0;
    for (const { handle, last } of this.#table.handles()) {
      bytes += handle.length;
      // Vary the distance between samples. Deletes may follow a regular pattern, such as every fourth key, and
      // samples at a fixed distance could then always hit or always miss them.
      if (bytes < (0.5 + sampled.count * GOLDEN_RATIO % 1) * footer.index.offset / samples) continue;
      sampled.bytes += bytes;
      sampled.garbageBytes += bytes * this.#shareOf(handle, last);
      bytes = 0;
      if (++sampled.count % STEP_BLOCKS === 0 && await nextStep() === undefined) return undefined;
    }
    return sampled.garbageBytes / sampled.bytes;
  }

  /** The fraction of a block that is garbage. */
  #shareOf(handle: BlockHandle, last: ByteString): number {
    // A block this large has a single entry, whose key is `last`. So look up that key without reading the block.
    if (handle.length > 2 * BLOCK_BYTES) return this.#isCovered(last) ? 1 : 0;
    const total = { bytes: 0, garbageBytes: 0 };
    for (const cursor = this.#table.blockAt(handle); cursor.key !== undefined; cursor.next()) {
      const { key, value } = cursor;
      total.bytes += key.length + value.length;
      if (this.has(key, value)) total.garbageBytes += key.length + value.length;
    }
    return total.garbageBytes / total.bytes;
  }
}

function anyHas(tables: readonly Table[], key: ByteString): boolean {
  if (tables.length === 0) return false;
  const hash = hashOf(key);
  return tables.some((table) => key >= table.first && key <= table.last && table.has(key, hash));
}
