/** Reads and checks the data directory of a stopped replica without changing it. @module */
import type { ByteString } from "../../base/bytes.ts";
import type { Result } from "../../base/failure.ts";
import type { Disk, Merge, StoreChange } from "../../ports.ts";
import { checkpointName, readCheckpoint } from "./checkpoint.ts";
import { CorruptionError, type Damage, missingFile } from "../corruption.ts";
import { Entries } from "../entries.ts";
import { IDENTITY_FILES, IDENTITY_FORMAT, type Owner, parseOwner } from "../identity.ts";
import type { Manifest } from "../manifest.ts";
import { recover, replayLog } from "./recovery.ts";
import { readSealed } from "../sealed_file.ts";
import { hashOf } from "../table/bloom.ts";
import { Cache } from "../../base/cache.ts";
import type { Footer } from "../table/footer.ts";
import { Table } from "../table/table.ts";
import { tableName } from "../table/table_writer.ts";
import { logName, logNumbers } from "../log/wal.ts";

/** Memory limit for the caches. The limit does not apply to the entries that are replayed from the WAL. */
const MEMORY_BYTES = 64 * 1024 * 1024;

/**
 * Opens the store, with the entries of the log in memory. The caller closes the tables. Throws
 * `CorruptionError` if the manifest, the log, or the header or footer of a table is damaged. Each block of a
 * table is checked when the block is read.
 */
export async function readStore(disk: Disk, merge: Merge): Promise<Entries> {
  const entries = new Entries({ merge, memoryBytes: MEMORY_BYTES });
  await recover({ disk, entries, log: { write: () => {} }, onFull: () => Promise.resolve() });
  return entries;
}

/** Reads the copies of the identity that exist. */
export async function readOwners(
  disk: Disk,
  names: readonly string[],
): Promise<Map<string, Result<Owner, Damage>>> {
  const owners = new Map<string, Result<Owner, Damage>>();
  for (const file of IDENTITY_FILES) {
    if (names.includes(file)) {
      owners.set(file, parseOwner(file, await readSealed(disk, file, "identity", IDENTITY_FORMAT)));
    }
  }
  return owners;
}

/** A table, as its footer describes it. */
export interface TableSummary {
  readonly number: number;
  readonly name: string;
  /** Size of the file. */
  readonly bytes: number;
  readonly footer: Footer;
  readonly checksum: number;
}

/** Opens a table without a shared cache. Throws `CorruptionError`. */
export async function openTable(disk: Disk, number: number, names: readonly string[]): Promise<Table> {
  if (!names.includes(tableName(number))) throw missingFile(tableName(number));
  // The cache has no size limit. Why: only the index and the filter are cached.
  return await Table.open(disk, number, new Cache(Infinity, () => 1));
}

/**
 * Checks a whole table: the checksum of each block, the order of the keys, and the filter. Calls `onRead`
 * with the size of each entry. Throws `CorruptionError`.
 */
export async function checkTable(
  disk: Disk,
  number: number,
  names: readonly string[],
  onRead: (bytes: number) => void,
): Promise<TableSummary> {
  const table = await openTable(disk, number, names);
  try {
    const { name, bytes, footer, checksum } = table;
    const damage = (offset: number, expected: string, found: string): CorruptionError =>
      new CorruptionError({ file: name, offset, expected, found });
    let count = 0;
    let last: ByteString | undefined;
    for (const cursor = table.from("" as ByteString, { isOnce: true }); cursor.key !== undefined;) {
      const { key } = cursor;
      if (last !== undefined && key <= last) throw damage(0, "sorted keys", `entry ${count} out of order`);
      if (!table.mayContain(hashOf(key))) {
        throw damage(
          footer.filter.offset,
          "a filter with all keys of the table",
          `a filter that lacks entry ${count}`,
        );
      }
      last = key;
      count++;
      onRead(key.length + cursor.value.length);
      cursor.next();
    }
    if (count !== footer.entryCount || last !== footer.last) {
      throw damage(
        footer.index.offset,
        `${footer.entryCount} entries`,
        `${count} entries, or a different last key`,
      );
    }
    return { number, name, bytes, footer, checksum };
  } finally {
    table.close();
  }
}

/**
 * Reports each table of a level whose keys do not all come after the keys of the previous table. Level 0 is
 * exempt, because its tables may overlap.
 */
export function findOverlaps(level: number, tables: readonly TableSummary[]): Damage[] {
  if (level === 0) return [];
  return tables.flatMap(({ name, footer }, index) => {
    const before = tables[index - 1];
    if (before === undefined || footer.first > before.footer.last) return [];
    const expected = `only keys after those of ${before.name}, which is before it in level ${level}`;
    return [{ file: name, offset: 0, expected, found: "keys that overlap or are out of order" }];
  });
}

/** Reads a whole checkpoint, and returns the number of its entries. Throws `CorruptionError`. */
export async function checkCheckpoint(
  disk: Disk,
  checkpoint: number,
  names: readonly string[],
  onRead: (bytes: number) => void,
): Promise<number> {
  if (!names.includes(checkpointName(checkpoint))) throw missingFile(checkpointName(checkpoint));
  let count = 0;
  await readCheckpoint(disk, checkpoint, {
    onEntry: (key, value) => {
      count++;
      onRead(key.length + value.length);
    },
    onPart: () => undefined,
  });
  return count;
}

/** A summary of a log. */
export interface LogSummary {
  /** The segments that may contain commits. */
  readonly segments: readonly string[];
  /** Sequence numbers of the first frame and of the next frame to be written. */
  readonly begin: number;
  readonly end: number;
  /** Number of writes that are not yet in a table. */
  readonly writeCount: number;
  /** Whether the log ends with an incomplete commit. */
  readonly isCut: boolean;
}

/** Reads the whole log. Throws `CorruptionError`. */
export async function checkLog(
  disk: Disk,
  manifest: Manifest,
  names: readonly string[],
): Promise<LogSummary> {
  let writeCount = 0;
  let isCut = false;
  const nothing: StoreChange = { old: undefined, new: undefined };
  const numbers = logNumbers(names).filter((number) => number >= manifest.segment);
  const { sequence, segments } = await replayLog(
    {
      disk,
      entries: {
        apply: () => {
          writeCount++;
          return nothing;
        },
        isFull: false,
      },
      log: {
        write: () => {
          isCut = true;
        },
      },
      onFull: () => Promise.resolve(),
    },
    manifest,
    numbers,
  );
  const begin = manifest.started ? manifest.sequence : sequence;
  return { segments: segments.map(logName), begin, end: sequence, writeCount, isCut };
}
