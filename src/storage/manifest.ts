/**
 * The manifest names the tables of the store and the part of the log to replay, and is replaced atomically.
 * Disk format: only append new fields.
 * @module
 */
import { mark } from "../base/mark.ts";
import type { Disk, KeyRange } from "../ports.ts";
import { CorruptionError, type Damage } from "./corruption.ts";
import type { Ranges } from "./hidden_ranges.ts";
import type { HiddenRanges, Levels } from "./levels/levels.ts";
import { readSealed, writeSealed } from "./sealed_file.ts";
import type { Table } from "./table/table.ts";

/** File name of the manifest. */
export const MANIFEST = "manifest";

/**
 * The format that this build writes. Earlier formats can still be read. Format 1 has a checkpoint (one file with all
 * entries) instead of tables. Format 2 is from before expiring values, transactions in Raft logs, and the deletion of
 * keys that have moved to other replicas. Format 3 lacks `tag`.
 */
const FORMAT = 4;
/** The format of a manifest with `hidden`. A build that ignored this field would show removed keys again. */
const HIDDEN_FORMAT = 5;

/** Hidden ranges have no fixed limit, so the manifest may be larger than other sealed files. */
const BYTES_MAX = 256 * 1024 * 1024;

/** Describes the store: its tables, and the WAL frames that were written after them. */
export interface Manifest {
  /** The table numbers of each level; level 0 begins with the newest table. */
  readonly tables: readonly (readonly number[])[];
  /**
   * `Table.checksum` by file name, because another directory has tables of the same names. Absent after a release
   * that does not know the field has opened the directory. Numbers as keys would make V8 keep a slot for every lower one.
   */
  readonly checksums?: Readonly<Record<string, number>> | undefined;
  /** Absent if no table has hidden ranges. */
  readonly hidden?: HiddenRanges | undefined;
  /** The first segment that recovery reads. */
  readonly segment: number;
  /** Sequence number of the first frame in `segment`. */
  readonly sequence: number;
  /**
   * The tables contain all frames up to this sequence number. Recovery checks these frames but does not apply
   * them.
   */
  readonly applied: number;
  /** Whether `segment` exists and may contain frames. If not, the tables contain all writes. */
  readonly started: boolean;
  /** The random number that is mixed into each WAL frame (see `frame.ts`). Absent in earlier formats. */
  readonly tag?: number;
  /**
   * The last segment that may contain frames, and the size of each segment from `segment` to `last`. Absent
   * while `started` is false, and in old directories.
   */
  readonly last?: number;
  readonly size?: number;
  /** The sequence number of the next frame. Set only by a clean shutdown. */
  readonly end?: number;
  /** The checkpoint of a directory in format 1, which has no tables. */
  readonly checkpoint?: number;
  /**
   * The saved position of the scrub. Absent before the first scrub, and after a release that does not know the
   * field has opened the directory.
   */
  readonly scrub?: ScrubPosition;
}

/** The progress of a pass of `Scrub`. */
export interface ScrubPosition {
  /** The pass continues at this offset of this table, or with the next table if this one does not exist. */
  readonly table: number;
  readonly offset: number;
  /** The number of the last table of the pass. */
  readonly last: number;
  /** The size of all tables when the pass began, which sets its rate. */
  readonly bytes: number;
}

/** Reads the manifest of a directory; undefined if the directory has no manifest. */
export async function readManifest(disk: Disk, names: readonly string[]): Promise<Manifest | undefined> {
  if (!names.includes(MANIFEST)) return undefined;
  const result = await readSealed(disk, MANIFEST, "manifest", HIDDEN_FORMAT, BYTES_MAX);
  if (!result.ok) {
    mark("manifest: corruption found");
    throw new CorruptionError(result.failure);
  }
  const { tables = [], checkpoint, segment, sequence, applied, started, tag, last, size, end } = result.value;
  const { hidden } = result.value;
  if (
    isTableList(tables) && isOptionalCount(checkpoint) && isCount(segment) && isCount(sequence) &&
    isCount(applied) && typeof started === "boolean" && isOptionalCount(last) && isOptionalCount(size) &&
    isOptionalCount(tag) && isOptionalCount(end) && isOptionalHidden(hidden)
  ) {
    const scrub = parseScrubPosition(result.value.scrub);
    const checksums = Object(result.value.checksums);
    return {
      tables,
      checksums,
      hidden,
      checkpoint,
      segment,
      sequence,
      applied,
      started,
      tag,
      last,
      size,
      end,
      scrub,
    };
  }
  throw new CorruptionError({
    file: MANIFEST,
    offset: 0,
    expected: "tables, segment, sequence, applied and started",
    found: JSON.stringify(result.value),
  });
}

/** The fields of a manifest that name the tables of these levels. */
export function namingTables(
  { levels, all, hidden, withHidden }: Levels,
): Pick<Manifest, "tables" | "checksums" | "hidden"> {
  return {
    tables: levels.map((tables) => tables.map(({ number }) => number)),
    checksums: Object.fromEntries(all.map(({ name, checksum }) => [name, checksum])),
    hidden: withHidden.length === 0 ? undefined : hidden,
  };
}

/**
 * Reports the tables that are intact, but are not the ones that the manifest names. The damage names the manifest,
 * because a damaged table would be repaired from its intact blocks, which here may be the wrong data.
 */
export function findForeignTables(
  { checksums = {} }: Manifest,
  tables: readonly Pick<Table, "name" | "checksum">[],
): Damage[] {
  return tables.filter(({ name, checksum }) => (checksums[name] ?? checksum) !== checksum).map((
    table,
  ) => ({
    file: MANIFEST,
    offset: 0,
    expected: `the ${table.name} that it names`,
    found: "another one, so one of the two files comes from another directory",
  }));
}

/** Replaces the manifest durably. */
export async function writeManifest(disk: Disk, manifest: Manifest): Promise<void> {
  const format = manifest.hidden === undefined ? FORMAT : HIDDEN_FORMAT;
  await writeSealed(disk, MANIFEST, "manifest", { ...manifest }, format);
}

/**
 * Parses the scrub position. An invalid position gives undefined instead of an error, because no data depends
 * on it.
 */
function parseScrubPosition(value: unknown): ScrubPosition | undefined {
  const { table, offset, last, bytes }: Record<string, unknown> = Object(value);
  const isValid = isCount(table) && isCount(offset) && isCount(last) && isCount(bytes);
  return isValid ? { table, offset, last, bytes } : undefined;
}

function isTableList(value: unknown): value is number[][] {
  return Array.isArray(value) && value.every((level) => Array.isArray(level) && level.every(isCount));
}

function isOptionalHidden(value: unknown): value is HiddenRanges | undefined {
  if (value === undefined) return true;
  return typeof value === "object" && value !== null && Object.values(value).every(isRanges);
}

function isRanges(value: unknown): value is Ranges {
  if (!Array.isArray(value) || !value.every(isRange)) return false;
  return value.every(({ begin }, index) => index === 0 || value[index - 1]!.end < begin);
}

function isRange(value: unknown): value is KeyRange {
  const { begin, end }: Record<string, unknown> = Object(value);
  return typeof begin === "string" && typeof end === "string" && begin < end;
}

function isOptionalCount(value: unknown): value is number | undefined {
  return value === undefined || isCount(value);
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}
