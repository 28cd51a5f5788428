/**
 * Keeps both files when a backup would replace one that has much more, or is of another cluster. One of them gets the
 * name FILE, and the other the next number of a series: `FILE.kept-N` for old backups, and `FILE.new-N` for new ones.
 *
 * A queue that is drained every week would add files without end. But a limit on their number would let that queue
 * push out the only backup from before an accident in another keyspace. So a numbered file is removed only for a later
 * one that could have replaced it anyway, and the first of a series always stays.
 *
 * A crash loses nothing: the old backup has its second name before it loses the first, and files are removed last.
 * @module
 */
import { basename, dirname } from "@std/path";
import { type Contents, listedHead, listedKeyspaces, type Saved, verifyBackup } from "./backup_file.ts";
import { leftOutBetween, leftOutLines, lossBetween } from "./coverage.ts";
import { attempt, type Draft } from "./draft.ts";
import { clusterNameIn, hasProvenance, isSameCluster } from "./provenance.ts";

/** Why both files are kept, and where. */
export interface SetAside {
  /** What the old file has, as the end of a sentence. */
  readonly loss: string;
  /** If true, the new backup is the one that was set aside. */
  readonly isAlarm: boolean;
  readonly isOfOtherCluster?: true;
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
  return await keepBoth(draft, { loss, isAlarm: leavesOut || hasDoubt(next.keyspaces) });
}

/** Gives `draft` another name if `old`, the file at its target, is a backup of another cluster. */
export async function setAsideIfOtherCluster(
  old: Deno.FsFile,
  draft: Draft,
  next: Contents,
): Promise<SetAside | undefined> {
  const head = await listedHead(old);
  if (head === undefined || isSameCluster(head, next.head)) return undefined;
  const name = clusterNameIn(head);
  const loss = name === next.config.cluster
    ? `a backup of another cluster that is also named "${name}"`
    : `a backup of cluster "${name}", not of "${next.config.cluster}"`;
  return await keepBoth(draft, { loss, isAlarm: true, isOfOtherCluster: true });
}

/** Keeps `old` under another name if it does not say which cluster it is of, as in 0.5.0 and earlier. */
export async function setAsideIfUnknownCluster(
  old: Deno.FsFile,
  draft: Draft,
  next: Contents,
): Promise<SetAside | undefined> {
  const head = await listedHead(old);
  if (head === undefined || hasProvenance(head) || !hasProvenance(next.head)) return undefined;
  const loss = "a backup by an earlier release, which may be of another cluster with the same addresses";
  return await keepBoth(draft, { loss, isAlarm: false });
}

async function keepBoth(draft: Draft, reason: Omit<SetAside, "path" | "earlier">): Promise<SetAside> {
  const { isAlarm } = reason;
  const prefix = `${draft.target}.${isAlarm ? "new" : "kept"}-`;
  const numbers = numbersAfter(prefix);
  const path = `${prefix}${(numbers.at(-1) ?? 0) + 1}`;
  if (isAlarm) draft.target = path;
  else await draft.keepTargetAs(path);
  return { ...reason, path, earlier: numbers.map((number) => `${prefix}${number}`) };
}

/** Removes the files that the newest of a series supersedes, and returns their paths. Requires: the draft is published. */
export async function removeSuperseded({ path, earlier }: SetAside): Promise<string[]> {
  const newest = earlier.length > 1 ? await intactContents(path) : undefined;
  if (newest === undefined) return [];
  const removed: string[] = [];
  for (const candidate of earlier.slice(1)) {
    const old = await intactContents(candidate);
    if (old === undefined || !isSameCluster(old.head, newest.head)) continue;
    if (!supersedes(newest.keyspaces, old.keyspaces)) continue;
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

async function intactContents(path: string): Promise<Contents | undefined> {
  try {
    using file = await Deno.open(path);
    return await verifyBackup(file);
  } catch {
    // A file that is damaged or unreadable is left to the operator.
    return undefined;
  }
}
