/**
 * Notices that the files of a data directory are copies, as after `cp -a`, `rsync` or `tar`. The file `birth` contains
 * its own birth time. A copy of it has the same content, but was born later.
 *
 * The birth time survives renames, remounts, and changes of owner or mode, which inode and device numbers and the other
 * times do not. A snapshot of a whole file system keeps it too, and so is not noticed.
 * @module
 */
import { encodeText } from "../base/bytes.ts";
import { type Disk, DiskFullError, type StoreReader } from "../ports.ts";
import { readSealed, seal } from "../storage/sealed_file.ts";
import { removeIfThere, writeAll } from "../storage/transfer.ts";
import { BIRTH_FILE, lineageIn } from "./directory/lineage.ts";

const KIND = "birth";

/**
 * Returns the time at which the directory was copied, unless the peers have checked that copy already. The file then
 * stays as it is, so that a restart finds the same. Otherwise creates the file anew, because an older copy that is
 * written over this directory must not match the file that it overwrites.
 */
export async function findCopy(disk: Disk, store: StoreReader): Promise<number | undefined> {
  if (disk.birthMs === undefined) return undefined;
  const copiedMs = await copyTimeOf(disk);
  if (copiedMs !== undefined && copiedMs !== lineageIn(store)?.checkedCopy) return copiedMs;
  await removeIfThere(disk, BIRTH_FILE);
  await writeBirth(disk);
  // Give up the file if writing has changed its birth time. Some file systems report another time in its place.
  if (await copyTimeOf(disk) !== undefined) await disk.remove(BIRTH_FILE);
  await disk.syncDirectory();
  return undefined;
}

/** The birth time of the file, if it has recorded another one. A missing or damaged file says nothing. */
async function copyTimeOf(disk: Disk): Promise<number | undefined> {
  if (!(await disk.list()).includes(BIRTH_FILE)) return undefined;
  const sealed = await readSealed(disk, BIRTH_FILE, KIND);
  const recordedMs = sealed.ok ? sealed.value.birthMs : undefined;
  const birthMs = await disk.birthMs?.(BIRTH_FILE);
  return recordedMs === undefined || recordedMs === birthMs ? undefined : birthMs;
}

/** Writes the file in place, because Windows gives a renamed file the birth time of the file that it replaces. */
async function writeBirth(disk: Disk): Promise<void> {
  try {
    const file = await disk.open(BIRTH_FILE);
    try {
      writeAll(file, encodeText(seal(KIND, { birthMs: await disk.birthMs?.(BIRTH_FILE) })), 0);
      await file.sync();
    } finally {
      file.close();
    }
  } catch (cause) {
    // Start without the file, so that a client can delete keys to make room.
    if (!(cause instanceof DiskFullError)) throw cause;
  }
}
