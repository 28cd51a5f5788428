/**
 * Replaces damaged tables when a store is opened.
 *
 * The visible entries of intact blocks are written to a new table. The keys of a damaged block are lost. Without a
 * readable index, all later keys of the table are lost too. The caller decides whether the store can be used
 * without the lost keys.
 *
 * Pitfall: an older table may have an older value of a lost key, which must not come back. So the new table
 * marks every key in a lost range as removed if an older table has the key.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import type { Disk, DiskFile, KeyRange } from "../../ports.ts";
import { CorruptionError } from "../corruption.ts";
import { type Cursor, FilterCursor, MergeCursor } from "../cursor.ts";
import { DELETED } from "../deleted.ts";
import { FILE_HEADER_BYTES } from "../file_header.ts";
import { areAllHidden, isHidden, NO_RANGES, type Ranges } from "../hidden_ranges.ts";
import type { HiddenRanges } from "../levels/levels.ts";
import { writeTables } from "../levels/write_tables.ts";
import { Block, BLOCK_HEADER_BYTES, type BlockCursor, type BlockHandle, checkBlock } from "../table/block.ts";
import { Table } from "../table/table.ts";
import { tableName } from "../table/table_writer.ts";
import { readPart, writeAll } from "../transfer.ts";

/** The file that `tryDisk` writes to test the disk. */
const TRIAL = "trial.tmp";

/** Greater than every key. */
const END = "\xff" as ByteString;

/** The tables of a store, and the key ranges that were lost with damaged blocks. */
export interface Mended {
  readonly levels: readonly (readonly Table[])[];
  readonly lost: readonly KeyRange[];
  /** The first damage found in each damaged table. */
  readonly damages: readonly CorruptionError[];
}

/** Options of `openMended`. */
export interface MendingOptions {
  readonly disk: Disk;
  readonly bitsPerKey: number;
  /**
   * The tables that are known to be damaged. Other tables are checked only at the start and end of the file.
   */
  readonly damaged: readonly string[];
  readonly hidden: HiddenRanges;
  open(number: number): Promise<Table>;
  nextNumber(): number;
}

/** Opens the tables of all levels, and replaces the damaged ones. Requires: all files exist. */
export async function openMended(
  numbers: readonly (readonly number[])[],
  options: MendingOptions,
): Promise<Mended> {
  const levels: (Table | number)[][] = [];
  for (const level of numbers) {
    const tables: (Table | number)[] = [];
    levels.push(tables);
    for (const number of level) tables.push(await openIntact(number, options));
  }
  const lost: KeyRange[] = [];
  const damages: CorruptionError[] = [];
  // Begin with the oldest tables. The replacement of a damaged table must hide the lost keys in all older tables, so
  // those have to be readable by then.
  for (let level = levels.length - 1; level >= 0; level--) {
    const tables = levels[level]!;
    for (let end = tables.length; end > 0; end--) {
      if (tables[end - 1] instanceof Table) continue;
      let begin = end - 1;
      // Adjacent damaged tables are replaced together. Why: without their indexes, the boundary between their
      // key ranges is unknown.
      while (level > 0 && typeof tables[begin - 1] === "number") begin--;
      const below = level === 0 ? tables.slice(end) : [];
      const older = [...below, ...levels.slice(level + 1).flat()] as Table[];
      const before = level === 0 ? undefined : tables[begin - 1] as Table | undefined;
      const after = level === 0 ? undefined : tables[end] as Table | undefined;
      const bounds = {
        begin: before === undefined ? "" as ByteString : `${before.last}\0` as ByteString,
        end: after === undefined ? END : after.first,
      };
      const found: Intact[] = [];
      for (const number of tables.slice(begin, end) as number[]) {
        const intact = await findLasting(options.disk, number, bounds);
        // Hidden keys are not lost: they are hidden in all older tables too.
        const hidden = hiddenIn(number, options);
        found.push({ ...intact, lost: intact.lost.filter((range) => !areAllHidden(hidden, range)) });
      }
      lost.push(...found.flatMap((each) => each.lost));
      damages.push(...found.map(({ damage }) => damage));
      tables.splice(begin, end - begin, ...await rewrite(found, older, options));
      end = begin + 1;
    }
  }
  return { levels: levels as Table[][], lost, damages };
}

function hiddenIn(number: number, { hidden }: MendingOptions): Ranges {
  return hidden[tableName(number)] ?? NO_RANGES;
}

async function openIntact(number: number, { damaged, open }: MendingOptions): Promise<Table | number> {
  if (damaged.includes(tableName(number))) return number;
  try {
    return await open(number);
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error;
    mark("mending: end of a table damaged");
    return number;
  }
}

/** The intact data blocks of a damaged table, and the key ranges of the damaged blocks. */
interface Intact {
  readonly number: number;
  readonly damage: CorruptionError;
  readonly handles: readonly BlockHandle[];
  readonly lost: readonly KeyRange[];
}

/**
 * Like `findIntact`, but reads the table a second time before treating any keys as lost. Why: a disk can fail
 * briefly, perhaps on all replicas at once, and such a failure must not cause intact data to be discarded.
 */
async function findLasting(disk: Disk, number: number, bounds: KeyRange): Promise<Intact> {
  const found = await findIntact(disk, number, bounds);
  if (found.lost.length === 0) return found;
  await tryDisk(disk);
  return await findIntact(disk, number, bounds);
}

/** Throws unless the disk can store data now. */
async function tryDisk(disk: Disk): Promise<void> {
  const file = await disk.open(TRIAL);
  try {
    writeAll(file, new Uint8Array(1), 0);
    await file.sync();
  } finally {
    file.close();
    await disk.remove(TRIAL);
  }
}

/**
 * Reads the data blocks of a damaged table, to find the intact blocks and the lost key ranges. If the index is
 * unreadable, no block after the first damaged block can be located.
 */
async function findIntact(disk: Disk, number: number, bounds: KeyRange): Promise<Intact> {
  const file = await disk.open(tableName(number));
  const size = await file.size();
  let damage: CorruptionError | undefined;
  const ifIntact = <T>(read: () => T): T | undefined => {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error;
      damage ??= error;
      return undefined;
    }
  };
  const name = tableName(number);
  const read = (handle: BlockHandle): Block | undefined =>
    ifIntact(() => {
      const bytes = readPart(file, handle.offset, handle.length);
      checkBlock(bytes, number, name, handle);
      return new Block(bytes);
    });
  const found = (): Intact => ({ number, damage: damage ?? endDamage(number, size), handles, lost });
  const handles: BlockHandle[] = [];
  const lost: KeyRange[] = [];
  let { begin } = bounds;
  try {
    const index = await indexOf(disk, number);
    if (index !== undefined) {
      begin = index.first;
      for (const { handle, last } of index.blocks) {
        const end = `${last}\0` as ByteString;
        if (read(handle) !== undefined) handles.push(handle);
        // Narrow the lost range if possible: all keys of a block have the same first byte as its last key.
        else lost.push({ begin: begin < last[0]! ? last[0] as ByteString : begin, end });
        begin = end;
      }
      return found();
    }
    mark("mending: table read without its index");
    for (let offset = FILE_HEADER_BYTES;;) {
      const header = ifIntact(() => readPart(file, offset, BLOCK_HEADER_BYTES));
      const length = header?.length === BLOCK_HEADER_BYTES ? new DataView(header.buffer).getUint32(4) : 0;
      const handle = { offset, length };
      const isWithin = length >= BLOCK_HEADER_BYTES && offset + length <= size;
      const cursor = isWithin ? read(handle)?.from("" as ByteString) : undefined;
      if (cursor === undefined) {
        lost.push({ begin, end: bounds.end });
        return found();
      }
      // Stop at the index block, which follows the data blocks. It is recognised by a key that is out of order:
      // its first key is the last key of the first data block.
      if (cursor.key === undefined || cursor.key < begin) return found();
      handles.push(handle);
      let last = cursor.key;
      for (; cursor.key !== undefined; cursor.next()) last = cursor.key;
      begin = `${last}\0` as ByteString;
      offset += length;
    }
  } finally {
    file.close();
  }
}

function endDamage(number: number, size: number): CorruptionError {
  const damage = { file: tableName(number), expected: "intact blocks", found: "damaged blocks" };
  return new CorruptionError({ ...damage, offset: size });
}

/** The first key and all data blocks of a table; undefined if its header, index or footer is damaged. */
async function indexOf(
  disk: Disk,
  number: number,
): Promise<
  | {
    readonly first: ByteString;
    readonly blocks: readonly { readonly handle: BlockHandle; readonly last: ByteString }[];
  }
  | undefined
> {
  let table: Table | undefined;
  try {
    table = await Table.open(disk, number, { get: () => undefined, set: () => {} });
    return { first: table.first, blocks: [...table.handles()] };
  } catch (error) {
    if (error instanceof CorruptionError) return undefined;
    throw error;
  } finally {
    table?.close();
  }
}

/**
 * Writes the intact entries of the damaged tables to a new table. Returns an empty list if there are no
 * entries.
 */
async function rewrite(
  found: readonly Intact[],
  older: readonly Table[],
  mending: MendingOptions,
): Promise<Table[]> {
  const { disk, bitsPerKey, nextNumber, open } = mending;
  const files: DiskFile[] = [];
  try {
    const intact: Cursor[] = [];
    for (const { number, handles } of found) {
      const file = await disk.open(tableName(number));
      files.push(file);
      const all = new PlacesCursor(
        handles,
        ({ offset, length }) => new Block(readPart(file, offset, length)),
      );
      const ranges = hiddenIn(number, mending);
      intact.push(new FilterCursor(all, (key) => !isHidden(ranges, key)));
    }
    const lost = found.flatMap((each) => each.lost);
    const hidden = lost.flatMap((range) => older.map((table) => new HidingCursor(table, range)));
    const cursor = new MergeCursor([...intact, ...hidden]);
    const options = { bitsPerKey, sequence: 0, tableBytes: Infinity, isOldest: false, nextNumber };
    const numbers = await writeTables(disk, cursor, options, async () => {
      await disk.pause();
      return STEP_BYTES;
    });
    return await Promise.all(numbers!.map(open));
  } finally {
    for (const file of files) file.close();
  }
}

const STEP_BYTES = 1024 * 1024;

/** Iterates over the entries of the given blocks. */
class PlacesCursor implements Cursor {
  readonly #read: (handle: BlockHandle) => Block;
  readonly #handles: Iterator<BlockHandle>;
  #block: BlockCursor | undefined;

  constructor(handles: Iterable<BlockHandle>, read: (handle: BlockHandle) => Block) {
    this.#handles = handles[Symbol.iterator]();
    this.#read = read;
    this.#enter();
  }

  get key(): ByteString | undefined {
    return this.#block?.key;
  }

  get value(): Uint8Array {
    return this.#block!.value;
  }

  next(): void {
    this.#block!.next();
    if (this.#block!.key === undefined) this.#enter();
  }

  #enter(): void {
    const { done, value } = this.#handles.next();
    this.#block = done ? undefined : this.#read(value).from("" as ByteString);
  }
}

/** A cursor over the keys of a table in a range, each with the value `DELETED`. */
class HidingCursor implements Cursor {
  readonly value = DELETED;
  readonly #cursor: Cursor;
  readonly #end: ByteString;

  constructor(table: Table, { begin, end }: KeyRange) {
    this.#cursor = table.from(begin, { isOnce: true });
    this.#end = end;
  }

  get key(): ByteString | undefined {
    const { key } = this.#cursor;
    return key !== undefined && key < this.#end ? key : undefined;
  }

  next(): void {
    this.#cursor.next();
  }
}
