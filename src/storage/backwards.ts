/**
 * Reads a page from the end of a range.
 *
 * The cursors of `cursor.ts` only move forwards, so that flushes, compactions and forward scans pay nothing for a second
 * direction. Here each source is a generator of descending entries.
 * @module
 */
import { assert } from "../base/assert.ts";
import type { ByteString } from "../base/bytes.ts";
import type { EntryPage, EntryRange, StoreWrite } from "../ports.ts";
import { type Descending, mergeDescending } from "./cursor.ts";
import { DELETED } from "./deleted.ts";
import { type Gaps, ReverseGapScan } from "./gaps.ts";

/** Reads a page of entries with descending keys. `open` returns the sources of all keys below `end`, newest first. */
export function readPageBackwards(
  open: (end: ByteString) => readonly Descending[],
  { begin, end, countMax, bytesMax, passedMax, mayShare }: EntryRange,
  gaps: Gaps,
): EntryPage {
  assert(mayShare, "a reverse scan does not copy values");
  assert(passedMax === undefined, "a reverse page cannot end among removed keys");
  const entries: StoreWrite[] = [];
  let bytes = 0;
  const start = gaps.skipBack(end);
  const gapScan = new ReverseGapScan(gaps, start);
  let source = mergeDescending(open(start));
  for (let entry = source.next().value; entry && entry.key >= begin; entry = source.next().value) {
    const { key, value } = entry;
    if (value === DELETED) {
      const next = gapScan.pass(key);
      if (next < key) source = mergeDescending(open(next));
      continue;
    }
    bytes += key.length + value.length;
    if (entries.length >= countMax || (entries.length > 0 && bytes > bytesMax)) {
      return { entries, more: true };
    }
    entries.push({ key, value });
    gapScan.endAt(key);
  }
  return { entries, more: false };
}
