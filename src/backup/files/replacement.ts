/**
 * Keeps both files when a new backup would replace one that has much more data, or comes from another cluster, or
 * when the new backup is in doubt. One of the two gets the name FILE. The other gets the next number of a series:
 * `FILE.kept-N` if it is the old backup, and `FILE.new-N` if it is the new one.
 *
 * A keyspace that is emptied regularly, such as a queue, would add numbered files without end. Keeping only the
 * newest few would be unsafe, because the files caused by the queue could displace the only backup from before an
 * accident in another keyspace. So a numbered file is removed only if the newest file of its series could have
 * replaced it without loss, and the first file of a series always stays.
 *
 * A crash loses nothing: the old backup has its second name before it loses the first, and files are removed last.
 * @module
 */
import { basename, dirname } from "@std/path";
import { type Contents, listedHead, listedKeyspaces, type Saved, verifyBackup } from "./backup_file.ts";
import { leftOutBetween, leftOutLines, lossBetween } from "./coverage.ts";
import { attempt, type Draft } from "./draft.ts";
import { clusterNameIn, hasProvenance, isSameCluster } from "./provenance.ts";

/** Why both the old and the new backup are kept. `path` is the numbered name that one of them gets. */
export interface SetAside {
  /** What the old file contains that would have been lost, as a phrase that completes a message. */
  readonly loss: string;
  /** If true, the new backup gets the numbered name, and the command fails. Otherwise the old backup gets it. */
  readonly isAlarm: boolean;
  readonly isOfOtherCluster?: true;
  readonly path: string;
  /** The existing files that are named like `path`, but with a lower number; oldest first. */
  readonly earlier: readonly string[];
}

/**
 * Keeps both files if `old`, the file that `draft` would replace, has much more data. Returns undefined if `old`
 * may simply be replaced.
 */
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

/**
 * Gives `draft`, which is in doubt, another name. This is done even if there is no old file, because a script that
 * keeps the newest few files would otherwise delete a good backup in favour of this one.
 */
export function setAsideInDoubt(draft: Draft): Promise<SetAside> {
  return keepBoth(draft, { loss: "what the new backup could not read", isAlarm: true });
}

/** Keeps both files if `old`, the file that `draft` would replace, is a backup of another cluster. */
export async function setAsideIfOtherCluster(
  old: Deno.FsFile,
  draft: Draft,
  next: Contents,
  { isAlarm }: Pick<SetAside, "isAlarm"> = { isAlarm: true },
): Promise<SetAside | undefined> {
  const head = await listedHead(old);
  if (head === undefined || isSameCluster(head, next.head)) return undefined;
  const name = clusterNameIn(head);
  const loss = name === next.config.cluster
    ? `a backup of another cluster that is also named "${name}"`
    : `a backup of cluster "${name}", not of "${next.config.cluster}"`;
  return await keepBoth(draft, { loss, isAlarm, isOfOtherCluster: true });
}

/**
 * Keeps `old` under another name if it does not record which cluster it comes from (`Provenance`), like backups of
 * 0.5.0 and earlier.
 */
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
    // Ignore a failure to remove the file, because the backup itself has succeeded.
    await Deno.remove(candidate).then(() => removed.push(candidate), () => {});
  }
  return removed;
}

function supersedes(next: readonly Saved[], old: readonly Saved[]): boolean {
  // Compare each keyspace alone. `lossBetween` tolerates the loss of a few keys if the total stays large, so a
  // large keyspace would otherwise hide that a small one has lost all its keys.
  return old.every((saved) => {
    const same = next.filter(({ name }) => name === saved.name);
    if (hasDoubt(same) && !hasDoubt([saved])) return false;
    return lossBetween([saved], same) === undefined;
  });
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
    // The caller then keeps the file: only the operator should remove a damaged or unreadable backup.
    return undefined;
  }
}
