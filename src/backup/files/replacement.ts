/**
 * Keeps both files when a backup would replace one that has much more. One of them gets the name FILE, and the other
 * the next number of a series: `FILE.kept-N` for old backups, and `FILE.new-N` for new ones.
 *
 * A queue that is drained every week would add files without end. But a limit on their number would let that queue
 * push out the only backup from before an accident in another keyspace. So a numbered file is removed only for a later
 * one that could have replaced it anyway, and the first of a series always stays.
 *
 * A crash loses nothing: the old backup has its second name before it loses the first, and files are removed last.
 * @module
 */
import { basename, dirname } from "@std/path";
import { type Contents, listedKeyspaces, type Saved, verifyBackup } from "./backup_file.ts";
import { leftOutBetween, leftOutLines, lossBetween } from "./coverage.ts";
import { attempt, type Draft } from "./draft.ts";

/** Why both files are kept, and where. */
export interface SetAside {
  /** What the old file has, as the end of a sentence. */
  readonly loss: string;
  /** If true, the new backup is the one that was set aside. */
  readonly isAlarm: boolean;
  readonly path: string;
  /** The earlier files of the series, oldest first. */
  readonly earlier: readonly string[];
}

/** Makes sure that publishing `draft` does not destroy `old`, the file at its target, if that has much more. */
export async function setAside(
  old: Deno.FsFile,
  draft: Draft,
  next: Contents,
): Promise<SetAside | undefined> {
  const listed = await listedKeyspaces(old);
  const isMuchLarger = old.statSync().size > 2 * draft.size;
  if (listed === undefined && !isMuchLarger) return undefined;
  const loss = listed
    ? lossBetween(listed, next.keyspaces)
    : "a damaged backup of over twice the size of the new one";
  if (loss === undefined) return undefined;
  const leavesOut = listed
    ? leftOutBetween(listed, next.keyspaces) !== undefined
    : leftOutLines(next).length > 0;
  const isAlarm = leavesOut || hasDoubt(next.keyspaces);
  const prefix = `${draft.target}.${isAlarm ? "new" : "kept"}-`;
  const numbers = numbersAfter(prefix);
  const path = `${prefix}${(numbers.at(-1) ?? 0) + 1}`;
  if (isAlarm) draft.target = path;
  else await draft.keepTargetAs(path);
  return { loss, isAlarm, path, earlier: numbers.map((number) => `${prefix}${number}`) };
}

/** Removes the files that the newest of a series supersedes, and returns their paths. Requires: the draft is published. */
export async function removeSuperseded({ path, earlier }: SetAside): Promise<string[]> {
  const newest = earlier.length > 1 ? await intactKeyspaces(path) : undefined;
  if (newest === undefined) return [];
  const removed: string[] = [];
  for (const candidate of earlier.slice(1)) {
    const old = await intactKeyspaces(candidate);
    if (old === undefined || !supersedes(newest, old)) continue;
    // The backup has been made, even if an old file cannot be removed.
    await Deno.remove(candidate).then(() => removed.push(candidate), () => {});
  }
  return removed;
}

function supersedes(next: readonly Saved[], old: readonly Saved[]): boolean {
  if (hasDoubt(next) && !hasDoubt(old)) return false;
  // Each keyspace is compared alone, or a full queue would hide the loss of a small keyspace.
  return old.every((saved) =>
    lossBetween([saved], next.filter(({ name }) => name === saved.name)) === undefined
  );
}

function hasDoubt(keyspaces: readonly Saved[]): boolean {
  return keyspaces.some(({ doubt }) => doubt !== undefined);
}

/** The numbers of the files whose path is `prefix` and a number, in ascending order. */
function numbersAfter(prefix: string): number[] {
  const start = basename(prefix);
  return attempt(dirname(prefix), () => [...Deno.readDirSync(dirname(prefix))])
    .filter(({ name }) => name.startsWith(start) && /^[1-9]\d{0,14}$/.test(name.slice(start.length)))
    .map(({ name }) => Number(name.slice(start.length)))
    .sort((a, b) => a - b);
}

async function intactKeyspaces(path: string): Promise<readonly Saved[] | undefined> {
  try {
    using file = await Deno.open(path);
    return (await verifyBackup(file)).keyspaces;
  } catch {
    // A file that is damaged or unreadable is left to the operator.
    return undefined;
  }
}
