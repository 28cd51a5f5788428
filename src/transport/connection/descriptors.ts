/** Finds out whether the process has run out of file descriptors. @module */
import { devNull } from "node:os";

/** Matches ENFILE, EMFILE and WSAEMFILE (sockets on Windows) by number, because Deno has no error class for them. */
const SHORTAGE = /\(os error (23|24|10024)\)/;

/** Whether the error says that the process, or the whole machine, has no free file descriptor. */
export function isShortage(error: unknown): boolean {
  return error instanceof Error && SHORTAGE.test(error.message);
}

/**
 * Counts the free file descriptors, up to `countMax`. No system call reports that number, so this function opens
 * files until that fails, and closes them again.
 */
export function countFreeDescriptors(countMax: number): number {
  const files: Deno.FsFile[] = [];
  try {
    while (files.length < countMax) files.push(Deno.openSync(devNull));
  } catch (error) {
    // After any other error, such as a missing permission, report `countMax`, because that error is no sign of a
    // shortage.
    if (isShortage(error)) return files.length;
  } finally {
    for (const file of files) file.close();
  }
  return countMax;
}
