/**
 * Writes and reads a `.tgz` in the ustar format. The `tar` of the system would record the builder's name, times and
 * umask, and its flags against that differ between systems.
 * @module
 */
import { Buffer } from "node:buffer";
import { gunzipSync, gzipSync } from "node:zlib";
import { basename, join } from "@std/path";
import { filesIn } from "../compile/bundler.ts";
import { CompileError } from "../compile/deno.ts";

const BLOCK_BYTES = 512;
/** The time of every file, the same as in the tarballs of `npm pack`. */
const MODIFIED_S = Date.UTC(1985, 9, 26, 8, 15) / 1000;

/** Packs a directory under its own name. Files that begin with `#!` are executable. Throws `CompileError`. */
export async function writeTarball(directory: string, tarball: string): Promise<void> {
  const blocks = filesIn(directory).flatMap((path) => {
    const content = Buffer.from(Deno.readFileSync(join(directory, path)));
    const mode = content.toString("latin1", 0, 2) === "#!" ? 0o755 : 0o644;
    const padding = Buffer.alloc((BLOCK_BYTES - content.length % BLOCK_BYTES) % BLOCK_BYTES);
    return [headerOf(basename(directory), path, mode, content.length), content, padding];
  });
  await Deno.writeFile(tarball, gzipSync(Buffer.concat([...blocks, Buffer.alloc(2 * BLOCK_BYTES)])));
}

/**
 * The regular files of a tarball by their paths. Throws `CompileError` for a path of over 100 bytes, which needs more
 * than the name field.
 */
export function readTarball(tarball: string | URL): Map<string, Buffer> {
  const files = new Map<string, Buffer>();
  let rest = gunzipSync(Deno.readFileSync(tarball));
  const read = (offset: number, length: number): string =>
    rest.toString("utf8", offset, offset + length).split("\0")[0]!;
  while (read(0, 100) !== "") {
    const [path, bytes, type] = [read(0, 100), parseInt(read(124, 12), 8), read(156, 1)];
    // GNU's format has an entry for a long path, and ustar has a prefix.
    if (type === "L" || read(345, 155) !== "") {
      throw new CompileError(`${tarball} has a path that is too long`);
    }
    if (type === "0" || type === "") files.set(path, rest.subarray(BLOCK_BYTES, BLOCK_BYTES + bytes));
    rest = rest.subarray(BLOCK_BYTES * (1 + Math.ceil(bytes / BLOCK_BYTES)));
  }
  return files;
}

function headerOf(prefix: string, path: string, mode: number, bytes: number): Buffer {
  const header = Buffer.alloc(BLOCK_BYTES);
  const write = (offset: number, length: number, value: string | number): void => {
    const text = typeof value === "string" ? value : `${value.toString(8).padStart(length - 1, "0")}\0`;
    if (Buffer.byteLength(text) > length) throw new CompileError(`${text} is too long for a tarball`);
    header.write(text, offset);
  };
  write(0, 100, path);
  write(100, 8, mode);
  write(108, 8, 0); // owner
  write(116, 8, 0); // group
  write(124, 12, bytes);
  write(136, 12, MODIFIED_S);
  write(148, 8, " ".repeat(8)); // the checksum, while it is computed
  write(156, 1, "0"); // a regular file
  write(257, 8, "ustar\x0000");
  write(345, 155, prefix);
  write(148, 7, header.reduce((sum, byte) => sum + byte, 0));
  return header;
}
