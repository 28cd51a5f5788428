/** Finds out whether the process has run out of file descriptors. @module */
import { devNull } from "node:os";

/** ENFILE, EMFILE, and the latter's number for sockets on Windows. Deno has no class for them. */
const SHORTAGE = /\(os error (23|24|10024)\)/;

/** Whether the error says that the process, or the whole machine, has no free file descriptor. */
export function isShortage(error: unknown): boolean {
  return error instanceof Error && SHORTAGE.test(error.message);
}

/** Counts the free file descriptors, up to `countMax`. No system call reports them, so it takes them for a moment. */
export function countFreeDescriptors(countMax: number): number {
  const files: Deno.FsFile[] = [];
  try {
    while (files.length < countMax) files.push(Deno.openSync(devNull));
  } catch (error) {
    // Another error, such as a missing permission, is no sign of a shortage.
    if (isShortage(error)) return files.length;
  } finally {
    for (const file of files) file.close();
  }
  return countMax;
}
