/** Reads and writes whole buffers, continuing after short reads and short writes. @module */
import { assert } from "../base/assert.ts";
import { mark } from "../base/mark.ts";
import { type Disk, type DiskFile, DiskFullError } from "../ports.ts";

/** Writes as many bytes as fit, and returns their number. The write is short only if the disk is full. */
export function writeWhatFits(file: DiskFile, bytes: Uint8Array, offset: number): number {
  let count = 0;
  try {
    while (count < bytes.length) {
      const taken = file.write(count === 0 ? bytes : bytes.subarray(count), offset + count);
      assert(taken > 0, "the disk wrote no bytes and reported no error");
      count += taken;
      if (count < bytes.length) mark("transfer: short write continued");
    }
  } catch (error) {
    if (!(error instanceof DiskFullError)) throw error;
    mark("transfer: disk full");
  }
  return count;
}

/** Writes all bytes, or throws `DiskFullError`. */
export function writeAll(file: DiskFile, bytes: Uint8Array, offset: number): void {
  const count = writeWhatFits(file, bytes, offset);
  if (count < bytes.length) {
    throw new DiskFullError(`the disk is full: only ${count} of ${bytes.length} bytes were written`);
  }
}

/** Reads `length` bytes at `offset`, or fewer at the end of the file. */
export function readPart(file: DiskFile, offset: number, length: number): Uint8Array<ArrayBuffer> {
  return readInto(file, new Uint8Array(length), offset);
}

/** Fills a buffer from `offset` on. Returns the filled part, which is shorter at the end of the file. */
export function readInto(
  file: DiskFile,
  bytes: Uint8Array<ArrayBuffer>,
  offset: number,
): Uint8Array<ArrayBuffer> {
  let count = 0;
  while (count < bytes.length) {
    const taken = file.read(count === 0 ? bytes : bytes.subarray(count), offset + count);
    if (taken === 0) return bytes.subarray(0, count);
    count += taken;
  }
  return bytes;
}

/** Reads the file from `offset` to its end, but at most `bytesMax` bytes. */
export async function readAll(
  file: DiskFile,
  bytesMax = Infinity,
  offset = 0,
): Promise<Uint8Array<ArrayBuffer>> {
  return readPart(file, offset, Math.min(bytesMax, Math.max(0, await file.size() - offset)));
}

/** Removes a file. Returns false if the file does not exist. */
export async function removeIfThere(disk: Disk, name: string): Promise<boolean> {
  if (!(await disk.list()).includes(name)) return false;
  await disk.remove(name);
  return true;
}
