/**
 * The manifest names the tables of the store and the part of the log to replay, and is replaced atomically.
 * Disk format: only append.
 * @module
 */
import { mark } from "../base/mark.ts";
import type { Disk } from "../ports.ts";
import { CorruptionError } from "./corruption.ts";
import { readSealed, writeSealed } from "./sealed_file.ts";

/** File name of the manifest. */
export const MANIFEST = "manifest";

/**
 * The format that this build writes. Earlier formats can still be read. Format 1 has a checkpoint instead of
 * tables. Format 2 lacks expiring values, transactions in logs, and the removal of moved keys. Format 3 lacks
 * `tag`.
 */
const FORMAT = 4;

/** Describes the store: its tables, and the WAL frames that were written after them. */
export interface Manifest {
  /** The table numbers of each level; level 0 begins with the newest table. */
  readonly tables: readonly (readonly number[])[];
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
}

/** Reads the manifest of a directory; undefined if the directory has no manifest. */
export async function readManifest(disk: Disk, names: readonly string[]): Promise<Manifest | undefined> {
  if (!names.includes(MANIFEST)) return undefined;
  const result = await readSealed(disk, MANIFEST, "manifest", FORMAT);
  if (!result.ok) {
    mark("manifest: corruption found");
    throw new CorruptionError(result.failure);
  }
  const { tables = [], checkpoint, segment, sequence, applied, started, tag, last, size, end } = result.value;
  if (
    isTableList(tables) && isOptionalCount(checkpoint) && isCount(segment) && isCount(sequence) &&
    isCount(applied) && typeof started === "boolean" && isOptionalCount(last) && isOptionalCount(size) &&
    isOptionalCount(tag) && isOptionalCount(end)
  ) {
    return { tables, checkpoint, segment, sequence, applied, started, tag, last, size, end };
  }
  throw new CorruptionError({
    file: MANIFEST,
    offset: 0,
    expected: "tables, segment, sequence, applied and started",
    found: JSON.stringify(result.value),
  });
}

/** Replaces the manifest durably. */
export async function writeManifest(disk: Disk, manifest: Manifest): Promise<void> {
  await writeSealed(disk, MANIFEST, "manifest", { ...manifest }, FORMAT);
}

function isTableList(value: unknown): value is number[][] {
  return Array.isArray(value) && value.every((level) => Array.isArray(level) && level.every(isCount));
}

function isOptionalCount(value: unknown): value is number | undefined {
  return value === undefined || isCount(value);
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}
