/**
 * Hidden ranges remove any number of keys at once (`Entries.removeRange`). Reads treat a source as if it had no
 * entries in the ranges that are hidden in it.
 *
 * ```
 * memtable.hidden ──hides──▶ frozen memtable and all tables      lost in a crash
 * frozen.hidden ────hides──▶ all tables                          lost in a crash
 * levels.hidden ────hides──▶ single tables                       in the manifest
 * ```
 *
 * The flush of a memtable moves its ranges to the tables that exist at that moment, in the manifest that names the new
 * table. Compactions know only the ranges of the manifest. So until the flush, the disk keeps the old keys for
 * whoever repeats the removal after a crash.
 * @module
 */
import type { ByteString } from "../base/bytes.ts";
import type { KeyRange } from "../ports.ts";
import { type Cursor, type Descending, MergeCursor, mergeDescending } from "./cursor.ts";

/** Sorted ranges that are not empty, and neither overlap nor touch. */
export type Ranges = readonly KeyRange[];

export const NO_RANGES: Ranges = [];

/** Approximate size of a range in memory and in the manifest, excluding its two keys. */
const RANGE_BYTES = 24;

/** The keys that are in either set of ranges. */
export function unionOf(a: Ranges, b: Ranges): Ranges {
  const union: KeyRange[] = [];
  for (const { begin, end } of [...a, ...b].sort((x, y) => x.begin < y.begin ? -1 : 1)) {
    const last = union.at(-1);
    if (last === undefined || last.end < begin) union.push({ begin, end });
    else if (last.end < end) union[union.length - 1] = { begin: last.begin, end };
  }
  return union;
}

/** The range that contains a key, if any. */
export function rangeAround(ranges: Ranges, key: ByteString): KeyRange | undefined {
  let begin = 0;
  for (let end = ranges.length; begin < end;) {
    const middle = (begin + end) >>> 1;
    const range = ranges[middle]!;
    if (key < range.begin) end = middle;
    else if (key >= range.end) begin = middle + 1;
    else return range;
  }
  return undefined;
}

export function isHidden(ranges: Ranges, key: ByteString): boolean {
  return rangeAround(ranges, key) !== undefined;
}

/** Whether every key of `range` is hidden. */
export function areAllHidden(ranges: Ranges, { begin, end }: KeyRange): boolean {
  const around = rangeAround(ranges, begin);
  return around !== undefined && end <= around.end;
}

/** Approximate size of ranges in memory and in the manifest. */
export function bytesOfRanges(ranges: Ranges): number {
  let bytes = 0;
  for (const { begin, end } of ranges) bytes += begin.length + end.length + RANGE_BYTES;
  return bytes;
}

/** The cursors that `open` returns for `begin`, newest first, but without their hidden entries. */
export function visibleFrom(
  ranges: Ranges,
  begin: ByteString,
  open: (begin: ByteString) => readonly Cursor[],
): readonly Cursor[] {
  return ranges.length === 0 ? open(begin) : [new JumpingCursor(ranges, begin, open)];
}

/** Like `visibleFrom`, for the entries below `end`, descending. */
export function visibleBefore(
  ranges: Ranges,
  end: ByteString,
  open: (end: ByteString) => readonly Descending[],
): readonly Descending[] {
  return ranges.length === 0 ? open(end) : [jumpingBack(ranges, end, open)];
}

function* jumpingBack(
  ranges: Ranges,
  end: ByteString,
  open: (end: ByteString) => readonly Descending[],
): Descending {
  let source = mergeDescending(open(end));
  for (let entry = source.next().value; entry !== undefined; entry = source.next().value) {
    const range = rangeAround(ranges, entry.key);
    if (range === undefined) yield entry;
    else source = mergeDescending(open(range.begin));
  }
}

/** Opens its sources again at the end of each hidden range that it meets, so that it reads none of those entries. */
class JumpingCursor implements Cursor {
  readonly #ranges: Ranges;
  readonly #open: (begin: ByteString) => readonly Cursor[];
  #cursor: Cursor;

  constructor(ranges: Ranges, begin: ByteString, open: (begin: ByteString) => readonly Cursor[]) {
    this.#ranges = ranges;
    this.#open = open;
    this.#cursor = new MergeCursor(open(rangeAround(ranges, begin)?.end ?? begin));
    this.#jump();
  }

  get key(): ByteString | undefined {
    return this.#cursor.key;
  }

  get value(): Uint8Array {
    return this.#cursor.value;
  }

  next(): void {
    this.#cursor.next();
    this.#jump();
  }

  #jump(): void {
    while (this.key !== undefined) {
      const range = rangeAround(this.#ranges, this.key);
      if (range === undefined) return;
      this.#cursor = new MergeCursor(this.#open(range.end));
    }
  }
}
