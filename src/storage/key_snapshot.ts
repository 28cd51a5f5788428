/**
 * The keys that one range had at one point in time, without their values.
 *
 * Unlike a `Snapshot`, it keeps no memtable in memory and slows no write down, so a store can have many. It copies the
 * keys of the memtables, and keeps only the tables that overlap the range.
 * @module
 */
import { type ByteString, byteStringAt } from "../base/bytes.ts";
import type { EntryPage, EntryRange, KeyRange, KeySnapshot } from "../ports.ts";
import { type Cursor, MergeCursor, readPage } from "./cursor.ts";
import { DELETED, UNREAD } from "./deleted.ts";
import { areAllHidden, type Ranges, visibleFrom } from "./hidden_ranges.ts";
import { Levels } from "./levels/levels.ts";
import type { Memtable, PackedKeys } from "./memtable.ts";
import type { Table } from "./table/table.ts";

/** The keys of a memtable, and the ranges that it hides in all older sources. */
interface Layer {
  readonly keys: PackedKeys;
  readonly hidden: Ranges;
}

export class RangeKeys implements KeySnapshot {
  readonly bytes: number = 0;
  /** The newest first. */
  readonly #layers: Layer[] = [];
  readonly #levels: Levels;
  readonly #pins: Map<Table, number>;

  /** `memtables` has the newest first. `pins` counts the snapshots that read each table. */
  constructor(range: KeyRange, { memtables, levels, pins }: {
    readonly memtables: readonly Memtable[];
    readonly levels: Levels;
    readonly pins: Map<Table, number>;
  }) {
    let isCovered = false;
    for (const memtable of memtables) {
      const keys = memtable.keysIn(range);
      this.#layers.push({ keys, hidden: memtable.hidden });
      this.bytes += keys.bytes.length + keys.offsets.byteLength + keys.isDeleted.length;
      isCovered = areAllHidden(memtable.hidden, range);
      if (isCovered) break;
    }
    const overlaps = ({ first, last }: Table): boolean => first < range.end && last >= range.begin;
    const tables = isCovered ? [] : levels.levels.map((level) => level.filter(overlaps));
    this.#levels = new Levels(tables, levels.hidden);
    this.#pins = pins;
    for (const table of this.#levels.all) pins.set(table, (pins.get(table) ?? 0) + 1);
  }

  /** See `KeySnapshot`. Throws `CorruptionError`. */
  scan(range: EntryRange): EntryPage {
    return readPage(new MergeCursor(this.#from(0, range.begin)), range);
  }

  #from(depth: number, begin: ByteString): readonly Cursor[] {
    const layer = this.#layers[depth];
    if (layer === undefined) return this.#levels.from(begin, { isKeysOnly: true });
    const older = visibleFrom(layer.hidden, begin, (key) => this.#from(depth + 1, key));
    return [new PackedCursor(layer.keys, begin), ...older];
  }

  /** See `KeySnapshot`. */
  end(): void {
    for (const table of this.#levels.all) {
      const count = this.#pins.get(table)! - 1;
      if (count > 0) this.#pins.set(table, count);
      else this.#pins.delete(table);
    }
  }
}

class PackedCursor implements Cursor {
  readonly #keys: PackedKeys;
  #index = 0;
  key: ByteString | undefined;

  constructor(keys: PackedKeys, begin: ByteString) {
    this.#keys = keys;
    for (let end = keys.isDeleted.length; this.#index < end;) {
      const middle = (this.#index + end) >>> 1;
      if (this.#keyAt(middle)! < begin) this.#index = middle + 1;
      else end = middle;
    }
    this.key = this.#keyAt(this.#index);
  }

  get value(): Uint8Array {
    return this.#keys.isDeleted[this.#index] === 1 ? DELETED : UNREAD;
  }

  next(): void {
    this.key = this.#keyAt(++this.#index);
  }

  #keyAt(index: number): ByteString | undefined {
    const { bytes, offsets, isDeleted } = this.#keys;
    return index < isDeleted.length ? byteStringAt(bytes, offsets[index]!, offsets[index + 1]!) : undefined;
  }
}
