/**
 * Finds the entries of a table that no read can see: entries whose key is also in a newer table, and markers
 * of removed keys that no older table has.
 *
 * Entries that only the memtable replaces are not garbage. Replay merges the log with them again, and must
 * come to the same values and the same derived data.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { DELETED } from "../deleted.ts";
import type { BlockHandle } from "../table/block.ts";
import { hashOf } from "../table/bloom.ts";
import type { Table } from "../table/table.ts";
import { BLOCK_BYTES } from "../table/table_writer.ts";
import type { Levels } from "./levels.ts";
import type { NextStep } from "./write_tables.ts";

/** An estimate pauses after this many blocks. */
const STEP_BLOCKS = 8;

/** The multiples of this number are spread evenly between whole numbers, and follow no short pattern. */
const GOLDEN_RATIO = 1.618033988749895;

/** The garbage in one table. Requires: no table is removed from the store while this object is in use. */
export class Garbage {
  readonly #table: Table;
  readonly #newer: readonly Table[];
  readonly #older: readonly Table[];

  constructor(table: Table, { all }: Levels) {
    const overlapping = all.filter(({ first, last }) => last >= table.first && first <= table.last);
    const index = overlapping.indexOf(table);
    this.#table = table;
    this.#newer = overlapping.slice(0, index);
    this.#older = overlapping.slice(index + 1);
  }

  /** Whether an entry of the table is garbage. Throws `CorruptionError`. */
  has(key: ByteString, value: Uint8Array): boolean {
    return anyHas(this.#newer, key) || value === DELETED && !anyHas(this.#older, key);
  }

  /**
   * Estimates the fraction of the table that is garbage from about `samples` of its blocks. Returns undefined if
   * `nextStep` cancels the task.
   */
  async share(samples: number, nextStep: NextStep): Promise<number | undefined> {
    const { footer } = this.#table;
    if (await nextStep() === undefined) return undefined;
    if (this.#newer.length === 0 && footer.deletedCount === 0) return 0;
    const sampled = { count: 0, bytes: 0, garbageBytes: 0 };
    let bytes = 0;
    for (const { handle, last } of this.#table.handles()) {
      bytes += handle.length;
      // The gaps between samples vary, because deletes may be regular too, such as every fourth key.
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
    // Such a block has a single value, which need not be read.
    if (handle.length > 2 * BLOCK_BYTES) return anyHas(this.#newer, last) ? 1 : 0;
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
