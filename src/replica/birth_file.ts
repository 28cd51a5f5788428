/**
 * Notices that the files of a data directory are copies, as after `cp -a`, `rsync` or `tar`. The file `birth` contains
 * its own birth time. A copy of it has the same content, but was born later.
 *
 * The birth time survives renames, remounts, and changes of owner or mode, which inode and device numbers and the other
 * times do not. A snapshot of a whole file system keeps it too, and so is not noticed.
 *
 * A copy that is written over the directory skips or overwrites the file, which keeps its birth time. So the replica
 * *renews* the file from time to time, and the content of each earlier copy no longer matches.
 * @module
 */
import { encodeText } from "../base/bytes.ts";
import { type Disk, DiskFullError } from "../ports.ts";
import type { Engine } from "../storage/engine.ts";
import { readSealed, seal } from "../storage/sealed_file.ts";
import { removeIfThere, writeAll } from "../storage/transfer.ts";
import { BIRTH_FILE, lineageIn } from "./directory/lineage.ts";

const KIND = "birth";
const NEXT_FILE = `${BIRTH_FILE}.tmp`;

/** How often a replica that writes renews the file. After a crash, a copy that lacks less than this is not noticed. */
export const RENEWAL_MS = 60_000;

/** The file of one open store. */
export class BirthFile {
  readonly #disk: Disk;
  readonly #engine: Pick<Engine, "reader" | "counters">;
  /** The number of frames that the store had logged before the last renewal; undefined if that has failed. */
  #frameCount: number | undefined;
  #renewal: Promise<number | undefined> | undefined;

  constructor(disk: Disk, engine: Pick<Engine, "reader" | "counters">) {
    this.#disk = disk;
    this.#engine = engine;
  }

  /**
   * Renews the file, unless the directory is a copy that the peers have yet to check. Then resolves to the time of the
   * copy, and leaves the file as it is, so that a restart finds the same.
   */
  async renew(): Promise<number | undefined> {
    while (this.#renewal !== undefined) await this.#renewal;
    this.#renewal = this.#renew().finally(() => this.#renewal = undefined);
    return await this.#renewal;
  }

  /** To be called every `RENEWAL_MS`. */
  async renewIfWritten(): Promise<void> {
    if (this.#renewal === undefined && this.#engine.counters.frames !== this.#frameCount) await this.renew();
  }

  async #renew(): Promise<number | undefined> {
    const disk = this.#disk;
    if (disk.birthMs === undefined) return undefined;
    const copiedMs = await copyTimeOf(disk);
    if (copiedMs !== undefined && copiedMs !== lineageIn(this.#engine.reader)?.checkedCopy) return copiedMs;
    const { frames } = this.#engine.counters;
    try {
      await replaceBirth(disk);
      this.#frameCount = frames;
    } catch (cause) {
      // Go on with the old file, so that a client can delete keys to make room.
      if (!(cause instanceof DiskFullError)) throw cause;
      await removeIfThere(disk, NEXT_FILE);
    }
    return undefined;
  }
}

/** Replaces the file in one step, so that neither a full disk nor a crash nor a copy finds the directory without it. */
async function replaceBirth(disk: Disk): Promise<void> {
  await removeIfThere(disk, NEXT_FILE);
  await writeBirth(disk, NEXT_FILE);
  await disk.rename(NEXT_FILE, BIRTH_FILE);
  // Write it again in place if need be, because Windows gives a renamed file the birth time of the one that it replaces.
  if (await copyTimeOf(disk) !== undefined) await writeBirth(disk, BIRTH_FILE);
  // Give up the file if writing has changed its birth time. Some file systems report another time in its place.
  if (await copyTimeOf(disk) !== undefined) await disk.remove(BIRTH_FILE);
  await disk.syncDirectory();
}

/** The birth time of the file, if it has recorded another one. A missing or damaged file says nothing. */
async function copyTimeOf(disk: Disk): Promise<number | undefined> {
  if (!(await disk.list()).includes(BIRTH_FILE)) return undefined;
  const sealed = await readSealed(disk, BIRTH_FILE, KIND);
  const recordedMs = sealed.ok ? sealed.value.birthMs : undefined;
  const birthMs = await disk.birthMs?.(BIRTH_FILE);
  return recordedMs === undefined || recordedMs === birthMs ? undefined : birthMs;
}

async function writeBirth(disk: Disk, name: string): Promise<void> {
  const file = await disk.open(name);
  try {
    writeAll(file, encodeText(seal(KIND, { birthMs: await disk.birthMs?.(name) })), 0);
    await file.sync();
  } finally {
    file.close();
  }
}
