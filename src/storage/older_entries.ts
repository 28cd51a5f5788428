/** Reads the entries that are older than a memtable, without the hidden ones (`hidden_ranges.ts`). @module */
import type { ByteString } from "../base/bytes.ts";
import type { Cursor, Descending } from "./cursor.ts";
import { isHidden, type Ranges, visibleBefore, visibleFrom } from "./hidden_ranges.ts";
import type { Levels } from "./levels/levels.ts";
import type { Memtable } from "./memtable.ts";

/** The sources behind a memtable at one moment. None of them changes. */
export class OlderEntries {
  readonly #hidden: Ranges;
  readonly #frozen: Memtable | undefined;
  readonly levels: Levels;

  /** `hidden` has the ranges that the memtable hides. */
  constructor(hidden: Ranges, frozen: Memtable | undefined, levels: Levels) {
    this.#hidden = hidden;
    this.#frozen = frozen;
    this.levels = levels;
  }

  /** The value of a key, `DELETED` or undefined. Calls `inTables` unless a memtable decides. */
  get(key: ByteString, inTables: (key: ByteString) => Uint8Array | undefined): Uint8Array | undefined {
    if (isHidden(this.#hidden, key)) return undefined;
    const frozen = this.#frozen;
    if (frozen === undefined) return inTables(key);
    return frozen.get(key) ?? (isHidden(frozen.hidden, key) ? undefined : inTables(key));
  }

  /** The input cursors for a `MergeCursor`, positioned at `begin`, newest first. */
  from(begin: ByteString): readonly Cursor[] {
    const frozen = this.#frozen;
    const inTables = (key: ByteString): readonly Cursor[] => this.levels.from(key);
    if (frozen === undefined) return visibleFrom(this.#hidden, begin, inTables);
    return visibleFrom(this.#hidden, begin, (key) => [
      frozen.from(key),
      ...visibleFrom(frozen.hidden, key, inTables),
    ]);
  }

  /** The sources of the entries below `end`, newest first. */
  before(end: ByteString): readonly Descending[] {
    const frozen = this.#frozen;
    const inTables = (key: ByteString): readonly Descending[] => this.levels.before(key);
    if (frozen === undefined) return visibleBefore(this.#hidden, end, inTables);
    return visibleBefore(this.#hidden, end, (key) => [
      frozen.before(key),
      ...visibleBefore(frozen.hidden, key, inTables),
    ]);
  }
}
