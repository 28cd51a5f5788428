/**
 * Chooses the next compaction from the sizes and key ranges of the tables. Does no I/O.
 *
 * **Idea.** The last level usually holds most of the data. Each earlier level is limited to a tenth of the
 * size of the next level. The last level whose limit is at most `baseBytes` is the base level. Level 0 is
 * merged into the base level, and the levels in between are usually empty. So a byte is rewritten a few times
 * per level, and overwritten values take about a tenth of the space. Small entries can hide (replace or
 * remove) large old values, so the size limit of a level also applies to the bytes that the level hides.
 *
 * **References.** O'Neil et al., "The Log-Structured Merge-Tree" (1996); Dong et al., "Optimizing Space
 * Amplification in RocksDB" (2017), on deriving level sizes from the size of the last level.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";

/** Each level may be this many times larger than the previous level. */
const FACTOR = 10;

/** Number of tables at which level 0 is merged. */
export const NEWEST_TABLES_MAX = 4;

/** The properties of a table that are needed to choose a compaction. */
export interface TableSpan {
  readonly number: number;
  readonly bytes: number;
  /** Approximate bytes of values in older tables that this table replaces or removes. */
  readonly hiddenBytes: number;
  readonly first: ByteString;
  readonly last: ByteString;
}

/** Tables to merge into `level`. */
export interface Job<T extends TableSpan> {
  /** The newer input tables: the oldest tables of level 0 (usually all), newest first, or one table of another level. */
  readonly upper: readonly T[];
  /**
   * The tables of `level` whose key ranges overlap with the range from the first to the last key of `upper`.
   */
  readonly lower: readonly T[];
  readonly level: number;
}

/** The most urgent compaction that is due, if any. */
export function pickJob<T extends TableSpan>(
  levels: readonly (readonly T[])[],
  { baseBytes }: { readonly baseBytes: number },
): Job<T> | undefined {
  const { base, room } = roomOf(levels.map(sizeOf), baseBytes);
  let urgent = 0;
  let urgency = levels[0]!.length / NEWEST_TABLES_MAX;
  if (hiddenBy(levels[0]!) > hiddenBytesMax(levels, { baseBytes })) urgency = Math.max(1, urgency);
  for (let level = 1; level < levels.length - 1; level++) {
    const bytes = weightOf(levels[level]!);
    if (bytes === 0 || bytes / room[level]! <= urgency) continue;
    urgent = level;
    urgency = bytes / room[level]!;
  }
  if (urgency < 1) return undefined;
  // Level 0 is not always merged into `base`. Why: after many deletes, levels between 0 and `base` may still
  // have tables. These tables are older than level 0, so level 0 must not be merged past these levels.
  const used = levels.findIndex((tables, level) => level > 0 && tables.length > 0);
  if (urgent === 0) return jobOf(levels[0]!, levels, used < 0 ? base : Math.min(used, base));
  const jobs = levels[urgent]!.map((table) => jobOf([table], levels, urgent + 1));
  return jobs.reduce((best, job) => costOf(job) < costOf(best) ? job : best);
}

/**
 * Fits a job into `bytesMax` of free space. Returns the job, perhaps with fewer upper tables, and its lower
 * tables in parts. Each part is merged and replaced before the next one, so a step needs room only for the
 * upper tables and one part. The upper tables may take half of `bytesMax`, and a part the other half, but each
 * has at least one table even if that table is larger.
 */
export function fitJob<T extends TableSpan>(
  job: Job<T>,
  levels: readonly (readonly T[])[],
  bytesMax: number,
): Job<T> & { readonly parts: readonly (readonly T[])[] } {
  if (sizeOf(job.upper) + sizeOf(job.lower) <= bytesMax) return { ...job, parts: [job.lower] };
  const oldest = partsOf(job.upper.toReversed(), bytesMax / 2)[0]!;
  const smaller = jobOf(oldest.toReversed(), levels, job.level);
  return { ...smaller, parts: partsOf(smaller.lower, bytesMax / 2) };
}

/**
 * Splits the tables into groups of consecutive tables, and returns at least one group. A group has at most
 * `bytesMax` bytes, unless it is a single table.
 */
function partsOf<T extends TableSpan>(tables: readonly T[], bytesMax: number): T[][] {
  const parts: T[][] = [[]];
  for (const table of tables) {
    const part = parts.at(-1)!;
    if (part.length > 0 && sizeOf(part) + table.bytes > bytesMax) parts.push([table]);
    else part.push(table);
  }
  return parts;
}

/** Level 0 is compacted when its entries replace or remove more than this many bytes of older tables. */
export function hiddenBytesMax(
  levels: readonly (readonly TableSpan[])[],
  { baseBytes }: { readonly baseBytes: number },
): number {
  return Math.max(baseBytes, sizeOf(levels.at(-1)!) / FACTOR);
}

/** Approximate number of bytes that the due compactions will write. */
export function debtOf(
  levels: readonly (readonly TableSpan[])[],
  { baseBytes }: { readonly baseBytes: number },
): number {
  const sizes = levels.map(sizeOf);
  const { room } = roomOf(sizes, baseBytes);
  let debt = levels[0]!.length >= NEWEST_TABLES_MAX ? sizes[0]! : 0;
  for (let level = 1; level < levels.length - 1; level++) {
    debt += Math.max(0, weightOf(levels[level]!) - room[level]!) * (FACTOR + 1);
  }
  return debt;
}

/** The base level, and the size that each level should not exceed. */
function roomOf(
  sizes: readonly number[],
  baseBytes: number,
): { readonly base: number; readonly room: readonly number[] } {
  const room = sizes.map(() => 0);
  let base = sizes.length - 1;
  room[base] = sizes[base]!;
  while (base > 1 && room[base]! > baseBytes) {
    base--;
    room[base] = room[base + 1]! / FACTOR;
  }
  return { base, room };
}

function jobOf<T extends TableSpan>(
  upper: readonly T[],
  levels: readonly (readonly T[])[],
  level: number,
): Job<T> {
  const first = upper.reduce((least, table) => table.first < least ? table.first : least, upper[0]!.first);
  const last = upper.reduce(
    (greatest, table) => table.last > greatest ? table.last : greatest,
    upper[0]!.last,
  );
  return {
    upper,
    lower: levels[level]!.filter((table) => table.last >= first && table.first <= last),
    level,
  };
}

/** The cost of a job: the bytes of lower tables that it rewrites for each byte that it moves down a level or frees. */
function costOf({ upper, lower }: Job<TableSpan>): number {
  return sizeOf(lower) / weightOf(upper);
}

/**
 * The total size of the tables, or the bytes of older values that the tables replace or remove, whichever is
 * greater.
 */
function weightOf(tables: readonly TableSpan[]): number {
  return Math.max(sizeOf(tables), hiddenBy(tables));
}

function hiddenBy(tables: readonly TableSpan[]): number {
  let bytes = 0;
  for (const { hiddenBytes } of tables) bytes += hiddenBytes;
  return bytes;
}

/** The total size of the tables. */
export function sizeOf(tables: readonly TableSpan[]): number {
  let bytes = 0;
  for (const table of tables) bytes += table.bytes;
  return bytes;
}
