/**
 * Sealed files: small files with a checksum that are replaced atomically, so that a crash leaves either the old
 * or the new content. Each file has a line with kind, format and checksum, then one line of JSON.
 *
 * Disk format: only append new fields.
 * @module
 */
import { byteString, decodeText, encodeText } from "../base/bytes.ts";
import { crc32 } from "../base/crc32.ts";
import { fail, ok, type Result } from "../base/failure.ts";
import { mark } from "../base/mark.ts";
import type { Disk } from "../ports.ts";
import { CorruptionError, type Damage } from "./corruption.ts";
import { readAll, removeIfThere, writeAll } from "./transfer.ts";

/** The default format version, for kinds of files that have only one version. */
const FORMAT = 1;
/** Size limit of a sealed file. A larger file is corrupt, and is not read completely. */
const BYTES_MAX = 1024 * 1024;

/** Encodes `content` as the text of a sealed file. */
export function seal(kind: string, content: Readonly<Record<string, unknown>>, format = FORMAT): string {
  const json = JSON.stringify(content);
  return `quartet ${kind} ${format} ${crc32(encodeText(json)).toString(16).padStart(8, "0")}\n${json}\n`;
}

/**
 * Checks the bytes of a sealed file and returns its content. `file` is named in the failure, and `formatMax`
 * is the newest format of this kind that may be read.
 */
export function unseal(
  file: string,
  kind: string,
  bytes: Uint8Array,
  formatMax = FORMAT,
  bytesMax = BYTES_MAX,
): Result<Readonly<Record<string, unknown>>, Damage> {
  const text = byteString(bytes.subarray(0, bytesMax));
  const [first = "", json = ""] = text.split("\n");
  // The checksum is computed from the raw bytes. Why: corrupt text may not be valid UTF-8.
  const body = bytes.subarray(first.length + 1, first.length + 1 + json.length);
  const checksum = crc32(body).toString(16).padStart(8, "0");
  const format = Array.from({ length: formatMax }, (_, i) => i + 1)
    .find((each) => first.startsWith(`quartet ${kind} ${each} `)) ?? formatMax;
  const expected = `quartet ${kind} ${format} ${checksum}`;
  const [, newer] = new RegExp(`^quartet ${kind} (\\d+) ${checksum}$`).exec(first) ?? [];
  if (Number(newer) > formatMax) {
    const expected = `format ${formatMax} or an earlier one`;
    const found = `format ${newer}`;
    return fail({ file, offset: 0, expected, found, isNewer: true });
  }
  if (first !== expected || first.length + json.length + 2 !== bytes.length || !text.endsWith("\n")) {
    const found = first === expected ? `${bytes.length} bytes` : show(first);
    return fail({
      file,
      offset: 0,
      expected: `the line ${show(expected)} and one line of JSON`,
      found,
    });
  }
  const content = parseJson(body);
  if (typeof content !== "object" || content === null) {
    return fail({ file, offset: first.length + 1, expected: "a JSON object", found: show(json) });
  }
  return ok(content as Readonly<Record<string, unknown>>);
}

/** Reads a sealed file. Requires: the file exists. */
export async function readSealed(
  disk: Disk,
  file: string,
  kind: string,
  formatMax?: number,
  bytesMax = BYTES_MAX,
): Promise<Result<Readonly<Record<string, unknown>>, Damage>> {
  const handle = await disk.open(file);
  try {
    return unseal(file, kind, await readAll(handle, bytesMax + 1), formatMax, bytesMax);
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error;
    // The file is unreadable. The failure is returned, because the caller may have a second copy.
    return fail(error);
  } finally {
    handle.close();
  }
}

/** Replaces a sealed file durably. `DiskFullError` leaves the old file in place. */
export async function writeSealed(
  disk: Disk,
  file: string,
  kind: string,
  content: Readonly<Record<string, unknown>>,
  format?: number,
): Promise<void> {
  await replaceFile(disk, file, encodeText(seal(kind, content, format)));
}

/**
 * Replaces a small file atomically and durably. Throws `DiskFullError`.
 * Requires: `unfinished.ts` lists the file's temporary name, or else a start does not remove it after a crash.
 */
export async function replaceFile(disk: Disk, file: string, bytes: Uint8Array): Promise<void> {
  const temporary = `${file}.tmp`;
  // Removes the temporary file first. Why: a crash may have left a longer file with that name.
  if (await removeIfThere(disk, temporary)) mark("sealed file: unfinished one removed");
  const handle = await disk.open(temporary);
  try {
    writeAll(handle, bytes, 0);
    await handle.sync();
  } finally {
    handle.close();
  }
  await disk.rename(temporary, file);
  await disk.syncDirectory();
}

/**
 * Parses JSON; undefined if the bytes are not JSON. A valid checksum does not prove that quartet wrote the
 * file.
 */
function parseJson(bytes: Uint8Array): unknown {
  try {
    return JSON.parse(decodeText(bytes));
  } catch {
    // `JSON.parse` and the decoder throw only if the bytes are not JSON or not UTF-8.
    return undefined;
  }
}

function show(text: string): string {
  return JSON.stringify(text.slice(0, 80));
}
