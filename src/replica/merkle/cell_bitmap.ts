/** Sets of cells with a bit for each cell, so that they can be intersected and counted 32 cells at a time. @module */

/** A list of cells, in ascending order. */
export interface CellList {
  readonly length: number;
  /** Requires: the index is not negative. */
  at(index: number): number | undefined;
}

const WORD_BITS = 32;
const IS_SET = true;

/** Caches the results of `bitmapOf`. */
const bitmaps = new WeakMap<Uint32Array, Uint32Array>();

export function newBitmap(cellCount: number): Uint32Array {
  return new Uint32Array(Math.ceil(cellCount / WORD_BITS));
}

export function setBit(bitmap: Uint32Array, cell: number, isSet: boolean): void {
  const bit = 1 << (cell % WORD_BITS);
  if (isSet) bitmap[Math.floor(cell / WORD_BITS)]! |= bit;
  else bitmap[Math.floor(cell / WORD_BITS)]! &= ~bit;
}

/** The bitmap of a list of cells. It is cached, so the list must never change. */
export function bitmapOf(cells: Uint32Array, cellCount: number): Uint32Array {
  let bitmap = bitmaps.get(cells);
  if (bitmap !== undefined) return bitmap;
  bitmap = newBitmap(cellCount);
  bitmaps.set(cells, bitmap);
  for (const cell of cells) setBit(bitmap, cell, IS_SET);
  return bitmap;
}

/** The cells that are in both bitmaps. The result is valid only until either bitmap changes. */
export function intersection(a: Uint32Array, b: Uint32Array): CellList {
  let length = 0;
  for (let i = 0; i < a.length; i++) length += bitCount(a[i]! & b[i]!);
  const at = (index: number): number | undefined => {
    for (let i = 0; i < a.length; i++) {
      const word = a[i]! & b[i]!;
      const count = bitCount(word);
      if (index < count) return i * WORD_BITS + positionOfBit(word, index);
      index -= count;
    }
    return undefined;
  };
  return { length, at };
}

/** The number of set bits (Hacker's Delight, 5-1). */
function bitCount(word: number): number {
  const pairs = word - ((word >>> 1) & 0x55555555);
  const nibbles = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333);
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}

/** The position of the set bit that has `index` set bits below it. */
function positionOfBit(word: number, index: number): number {
  for (let i = 0; i < index; i++) word &= word - 1;
  return WORD_BITS - 1 - Math.clz32(word & -word);
}
