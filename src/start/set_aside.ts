/** Moves the content of a data directory out of the way, so that its replica starts empty. @module */
import { join } from "@std/path";
import { retryIfBusy } from "../host/busy_file.ts";
import { codeOf } from "../host/disk_error.ts";
import { unlessMissing } from "../host/unreadable.ts";
import { LOCK_FILE } from "../storage/identity.ts";

/** Prefix of the subdirectories that keep old content. */
export const OLD = "old-";
/** The name of the subdirectory for old content while files are still being moved into it. */
const INCOMPLETE = `${OLD}incomplete`;

/**
 * Renames the directory, and returns the new path. A mount point or a symbolic link is emptied into a subdirectory
 * instead. A mount point cannot be renamed, and a new directory in place of a link could be on another disk.
 */
export async function setAside(directory: string): Promise<string> {
  if ((await Deno.lstat(directory)).isSymlink) return await emptyOut(directory);
  const aside = `${directory}.${timeText()}`;
  try {
    await Deno.rename(directory, aside);
    return aside;
  } catch (cause) {
    if (codeOf(cause) === undefined) throw cause;
    return await emptyOut(directory);
  }
}

/** Moves all files except `kept` into a subdirectory, and returns its path. */
export async function emptyOut(directory: string, kept: readonly string[] = []): Promise<string> {
  const incomplete = join(directory, INCOMPLETE);
  const names = (await Array.fromAsync(Deno.readDir(directory))).map(({ name }) => name)
    .filter((name) => ![...kept, LOCK_FILE, "lost+found"].includes(name) && !name.startsWith(OLD));
  await Deno.mkdir(incomplete, { recursive: true });
  for (const name of names) {
    await retryIfBusy(() => Deno.rename(join(directory, name), join(incomplete, name)));
  }
  const old = join(directory, OLD + timeText());
  await retryIfBusy(() => Deno.rename(incomplete, old));
  return old;
}

/** Completes an `emptyOut` that was interrupted, because a replica cannot start with only some of its files. */
export async function finishEmptying(directory: string, kept: readonly string[] = []): Promise<void> {
  const moved = await unlessMissing(Array.fromAsync(Deno.readDir(join(directory, INCOMPLETE))), directory) ??
    [];
  if (moved.length > 0) await emptyOut(directory, kept);
}

/** Whether `setAside` gives this name to a directory that is called `former`. */
export function isSetAsideName(name: string, former: string): boolean {
  return /^(.*)\.\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}Z$/.exec(name)?.[1] === former;
}

function timeText(): string {
  return new Date().toISOString().replaceAll(":", "-");
}
