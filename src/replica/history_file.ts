/**
 * Carries the recent changes of strong keyspaces from a clean stop to the next start, for hosts and for the simulator.
 *
 * The file is a cache: without it, watches start over. So it is not synced, and none of these functions throws. An
 * outdated file that an earlier start failed to remove does no harm, because `WatchHistory.restore` takes only the
 * changes that the stored state has applied.
 * @module
 */
import { encodeText } from "../base/bytes.ts";
import type { Disk, DiskFile, Log } from "../ports.ts";
import { isCount, isFields } from "../protocol/fields.ts";
import { WATCH_SAVED_BYTES_MAX } from "../protocol/limits.ts";
import { CorruptionError } from "../storage/corruption.ts";
import { HISTORY_FILE } from "../storage/identity.ts";
import { seal, unseal } from "../storage/sealed_file.ts";
import { readAll, removeIfThere, writeAll } from "../storage/transfer.ts";
import type { SavedHistory } from "./watch/history.ts";

const KIND = "changes";
const FORMAT = 1;

/** If the disk has less free space than this, the file is deleted as soon as it is read, so that the store can open. */
const ROOM_BYTES = 64 * 1024 * 1024;

/**
 * Writes the file, unless it would take more than half of the free disk space. Requires: the engine is closed, and
 * the directory still locked.
 */
export async function saveHistories(disk: Disk, histories: readonly SavedHistory[], log: Log): Promise<void> {
  if (histories.length === 0) return;
  try {
    await removeIfThere(disk, HISTORY_FILE);
    const bytes = encodeText(seal(KIND, { histories }, FORMAT));
    if (2 * bytes.length > disk.freeBytes()) throw new Error("the disk is almost full");
    await withFile(disk, (file) => writeAll(file, bytes, 0));
  } catch (cause) {
    warn(log, "cannot save the recent changes, so watches may start over", cause);
    await removeHistories(disk, log);
  }
}

/**
 * Returns the recent changes that the last clean stop has saved for watches, by name. The file stays until
 * `removeHistories`, so that the next start can read it if this start fails. It is deleted at once only if it is
 * unreadable, or the disk is almost full.
 */
export async function readHistories(disk: Disk, log: Log): Promise<Map<string, SavedHistory>> {
  let histories: readonly SavedHistory[] = [];
  try {
    if (!(await disk.list()).includes(HISTORY_FILE)) return new Map();
    histories = decode(await withFile(disk, (file) => readAll(file, WATCH_SAVED_BYTES_MAX + 1)));
    if (disk.freeBytes() < ROOM_BYTES) await removeHistories(disk, log);
  } catch (cause) {
    warn(log, "cannot read the recent changes, so watches may start over", cause);
    await removeHistories(disk, log);
  }
  return new Map(histories.map((history) => [history.name, history]));
}

/** Deletes the file. Call this after a successful start, so that values that clients have deleted do not stay in it. */
export async function removeHistories(disk: Disk, log: Log): Promise<void> {
  await removeIfThere(disk, HISTORY_FILE).catch((cause) => warn(log, `cannot remove ${HISTORY_FILE}`, cause));
}

function decode(bytes: Uint8Array): readonly SavedHistory[] {
  const content = unseal(HISTORY_FILE, KIND, bytes, FORMAT, WATCH_SAVED_BYTES_MAX);
  if (!content.ok) throw new Error(`${HISTORY_FILE} is incomplete or damaged`);
  const { histories } = content.value;
  if (Array.isArray(histories) && histories.every(isHistory)) return histories;
  throw new Error(`${HISTORY_FILE} has an unknown layout`);
}

function isHistory(value: unknown): value is SavedHistory {
  if (!isFields(value) || !Array.isArray(value.changes)) return false;
  const isChange = (change: unknown): boolean =>
    isFields(change) && isCount(change.revision) && typeof change.storeKey === "string" &&
    isFields(change.state);
  return typeof value.name === "string" && isCount(value.since) && isCount(value.revision) &&
    value.changes.every(isChange);
}

async function withFile<T>(disk: Disk, use: (file: DiskFile) => T | Promise<T>): Promise<T> {
  const file = await disk.open(HISTORY_FILE);
  try {
    return await use(file);
  } finally {
    file.close();
  }
}

function warn(log: Log, text: string, cause: unknown): void {
  // For a `CorruptionError`, log only what was found. Its full message advises a rebuild of the replica, which is
  // needless when only a cache is lost.
  const message = cause instanceof Error ? cause.message : String(cause);
  log.write("warn", text, { reason: cause instanceof CorruptionError ? cause.found : message });
}
