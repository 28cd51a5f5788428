/**
 * The Merkle leaves of one keyspace in memory. An array with a leaf for each cell takes 512 KiB, so the table
 * starts sparse: it has leaves only for the cells that have ever had a key.
 * @module
 */
import { bitmapOf, type CellList, intersection, newBitmap, setBit } from "./cell_bitmap.ts";

/** Changes are counted for groups of this many cells. Disk format: the store has one entry for each group. */
export const GROUP_CELLS = 256;

/**
 * The sparse table is converted to an array of all cells once more than this share of the cells has been
 * used.
 */
const SPARSE_SHARE_MAX = 1 / 32;

/** The initial `#halves` of every table, with only the empty leaf. It is shared, and never modified. */
const BLANK = new Uint32Array(2);

/** A leaf of 64 bits for each cell: the XOR of the digests of its records, so 0 for an empty cell. */
export class LeafTable {
  readonly cellCount: number;
  /** For each group of cells, the number of changes to its leaves. A group without changes is empty. */
  readonly changes: Uint32Array;
  /** The total number of changes to the leaves. */
  changeCount = 0;
  /** The upper and the lower half of each leaf. */
  #halves = BLANK;
  /**
   * While the table is sparse, the offset in `#halves` of each used cell; unused cells share the empty leaf
   * at offset 0. Undefined once `#halves` is an array of all cells.
   */
  #offsets: Map<number, number> | undefined = new Map();
  /** A bitmap of the cells that have keys; undefined while the table is sparse. */
  #filled: Uint32Array | undefined;

  constructor(cellCount: number) {
    this.cellCount = cellCount;
    this.changes = new Uint32Array(Math.ceil(cellCount / GROUP_CELLS));
  }

  /** Whether no cell was used yet. */
  get isBlank(): boolean {
    return this.#halves === BLANK;
  }

  high(cell: number): number {
    return this.#halves[this.#offsetOf(cell)]!;
  }

  low(cell: number): number {
    return this.#halves[this.#offsetOf(cell) + 1]!;
  }

  hasKeys(cell: number): boolean {
    const offset = this.#offsetOf(cell);
    return this.#halves[offset] !== 0 || this.#halves[offset + 1] !== 0;
  }

  /** The cells that have keys, ascending. */
  filledCells(): number[] {
    if (this.#offsets !== undefined) {
      return [...this.#offsets.keys()].filter((cell) => this.hasKeys(cell)).sort((a, b) => a - b);
    }
    const cells: number[] = [];
    for (let cell = 0; cell < this.cellCount; cell++) if (this.hasKeys(cell)) cells.push(cell);
    return cells;
  }

  /**
   * The cells in `cells` that have keys. The result is valid until the table changes. Requires: `cells` is
   * ascending, and never modified.
   */
  filledAmong(cells: Uint32Array): CellList {
    if (this.#filled !== undefined) return intersection(this.#filled, bitmapOf(cells, this.cellCount));
    return this.filledCells().filter((cell) => cells[lowerBound(cells, cell)] === cell);
  }

  /** Whether any of these cells has keys. Requires: the cells are ascending. */
  hasKeysIn(cells: Uint32Array): boolean {
    if (this.#offsets !== undefined && this.#offsets.size < cells.length) {
      for (const cell of this.#offsets.keys()) {
        if (cells[lowerBound(cells, cell)] === cell && this.hasKeys(cell)) return true;
      }
      return false;
    }
    for (let i = 0; i < cells.length; i++) if (this.hasKeys(cells[i]!)) return true;
    return false;
  }

  /** XORs a digest into a leaf. The same operation adds and removes a digest. */
  toggle(cell: number, upper: number, lower: number): void {
    if (this.#offsets?.has(cell) === false) this.#addCell(this.#offsets, cell);
    const offset = this.#offsetOf(cell);
    this.#halves[offset]! ^= upper;
    this.#halves[offset + 1]! ^= lower;
    if (this.#filled !== undefined) setBit(this.#filled, cell, this.hasKeys(cell));
    this.changes[Math.floor(cell / GROUP_CELLS)]!++;
    this.changeCount++;
  }

  /** Makes all cells empty. */
  clear(): void {
    this.#halves = BLANK;
    this.#offsets = new Map();
    this.#filled = undefined;
    for (let i = 0; i < this.changes.length; i++) if (this.changes[i] !== 0) this.changes[i]!++;
    this.changeCount++;
  }

  #offsetOf(cell: number): number {
    return this.#offsets === undefined ? 2 * cell : this.#offsets.get(cell) ?? 0;
  }

  #addCell(offsets: Map<number, number>, cell: number): void {
    const before = this.#halves;
    if (offsets.size >= this.cellCount * SPARSE_SHARE_MAX) {
      this.#halves = new Uint32Array(2 * this.cellCount);
      for (const [used, offset] of offsets) this.#halves.set(before.subarray(offset, offset + 2), 2 * used);
      this.#offsets = undefined;
      this.#filled = newBitmap(this.cellCount);
      for (const used of offsets.keys()) setBit(this.#filled, used, this.hasKeys(used));
      return;
    }
    const offset = 2 * (offsets.size + 1);
    offsets.set(cell, offset);
    if (offset < before.length) return;
    this.#halves = new Uint32Array(2 * before.length);
    this.#halves.set(before);
  }
}

/** The number of cells that are less than `cell`. Requires: the cells are ascending. */
export function lowerBound(cells: Uint32Array, cell: number): number {
  let begin = 0;
  let end = cells.length;
  while (begin < end) {
    const middle = (begin + end) >>> 1;
    if (cells[middle]! < cell) begin = middle + 1;
    else end = middle;
  }
  return begin;
}
