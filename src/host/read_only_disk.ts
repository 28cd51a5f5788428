/** A `Disk` that only reads, and never creates, writes, renames or removes anything. @module */
import { join } from "@std/path";
import { codeOf, reasonOf } from "./disk_error.ts";
import type { Disk, DiskFile } from "../ports.ts";
import { CorruptionError } from "../storage/corruption.ts";

/** A directory opened for reading. Operating system errors propagate unchanged, except in `read`. */
export class ReadOnlyDisk implements Disk {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  async open(name: string): Promise<DiskFile> {
    return new ReadOnlyFile(name, await Deno.open(join(this.directory, name), { read: true }));
  }

  async list(): Promise<string[]> {
    const entries = await Array.fromAsync(Deno.readDir(this.directory));
    return entries.filter(({ isFile }) => isFile).map(({ name }) => name);
  }

  freeBytes(): number {
    return 0;
  }

  pause(): Promise<void> {
    return Promise.resolve();
  }

  remove = refuse;
  rename = refuse;
  syncDirectory = refuse;
  lock = refuse;
}

class ReadOnlyFile implements DiskFile {
  readonly #name: string;
  readonly #file: Deno.FsFile;

  constructor(name: string, file: Deno.FsFile) {
    this.#name = name;
    this.#file = file;
  }

  async size(): Promise<number> {
    return (await this.#file.stat()).size;
  }

  /**
   * Converts a read error to a `CorruptionError` whose `cause` is the system's error, so that an inspection
   * reports this file and still checks the other files.
   */
  read(buffer: Uint8Array, offset: number): number {
    try {
      this.#file.seekSync(offset, Deno.SeekMode.Start);
      return this.#file.readSync(buffer) ?? 0;
    } catch (cause) {
      if (codeOf(cause) === undefined) throw cause;
      const expected = `${buffer.length} readable bytes`;
      throw new CorruptionError({ file: this.#name, offset, expected, found: reasonOf(cause) }, { cause });
    }
  }

  write = refuseNow;
  sync = refuse;

  close(): void {
    this.#file.close();
  }
}

function refuseNow(): never {
  throw new TypeError("a directory that is only inspected must not be changed");
}

function refuse(): Promise<never> {
  return Promise.reject(new TypeError("a directory that is only inspected must not be changed"));
}
