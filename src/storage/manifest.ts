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
 * The format that is written. Earlier formats can still be read: format 1 has a checkpoint in place of
 * tables, format 2 has no values that expire, no transactions in logs, and no removal of moved keys, and
 * format 3 has no tag.
 */
const FORMAT = 4;

/** The store is the tables plus the frames of the log after them. */
export interface Manifest {
  /** The table numbers of each level; level 0 begins with the newest table. */
  readonly tables: readonly (readonly number[])[];
  /** The first segment that recovery reads. */
  readonly segment: number;
  /** Sequence number of the first frame in `segment`. */
  readonly sequence: number;
  /** The tables contain the frames up to this sequence number; recovery only checks them. */
  readonly applied: number;
  /** Whether `segment` exists and may contain frames. If not, the tables contain all writes. */
  readonly started: boolean;
  /** The random number for the frames of the log (`frame.ts`). Absent in directories of earlier formats. */
  readonly tag?: number;
  /**
   * The last segment that may contain frames, and the size of each segment from `segment` to `last`. Absent
   * while `started` is false, and in old directories.
   */
  readonly last?: number;
  readonly size?: number;
  /** Set by a clean stop: the sequence number of the next frame. */
  readonly end?: number;
  /** The checkpoint of a directory in format 1, which has no tables. */
  readonly checkpoint?: number;
}

/** Reads the manifest of a directory; undefined if it has none. */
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
