/**
 * Moves the data of a local cluster out of its project; `data_pointer.ts` shows the result.
 *
 * The pointer is synced first, and each replica's directory is then renamed. So after a crash each directory is whole
 * in one of the two places, and the next start moves the rest. The folder itself stays, because it may have files of
 * the user.
 * @module
 */
import { basename, dirname, join } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { stateDirectory } from "../../config/file/state_directory.ts";
import { retryIfBusySync } from "../../host/busy_file.ts";
import { syncDirectory } from "../../host/deno_disk.ts";
import { isAbsent, reasonOf } from "../../host/disk_error.ts";
import { makeStateFolder, randomName, replaceFile } from "../../host/private_files.ts";
import { clusterFilePath, isInUse, isOfReplica, removeIfUnused, SUPERVISOR_LOCK } from "./data_directory.ts";
import {
  allMovedData,
  CLUSTERS_FOLDER,
  inodeOf,
  inodePath,
  lastFolderOf,
  lastInodeOf,
  movedData,
  pathsIn,
  pointerPath,
  substituteFlagPath,
  wayBackPath,
} from "./data_pointer.ts";
import { makeHiddenData, OWN_NAME, removeHiddenFolder, substituteName } from "./hidden_data.ts";
import { formerIds, hasOurIgnoreFile, IGNORE_FILE, writeIgnoreFile } from "./ignore_file.ts";
import { ignoreMissing } from "./os_process.ts";
import { shortPath } from "./program.ts";

const MARKER_START = "quartet has moved the data of this replica to ";

/** The rename of a replica's directory or log has failed. */
export class MoveError extends Error {}

/** Why a folder's data cannot go to the state directory; undefined if it can. */
export function stateProblem(folder: string): string | undefined {
  const clusters = makeStateFolder(CLUSTERS_FOLDER);
  if (clusters === undefined) {
    return `${stateDirectory() ?? "your home directory"} cannot be written, or is in another account's home`;
  }
  // Leave the data on the project's file system: the home of a container may not last, and that of a lab is slow.
  return canRename(folder, clusters) ? undefined : `${dirname(clusters)} is on another file system`;
}

/**
 * Gives a folder a pointer to a new directory in the state directory, or to its own hidden data.
 *
 * Requires: the caller has locked the folder, and no replica runs there.
 */
export async function makePointer(
  folder: string,
  { isHidden }: { readonly isHidden: boolean },
): Promise<void> {
  const data = isHidden ? makeHiddenData(folder, OWN_NAME) : makeStateData(randomName());
  await adopt(data, folder);
  await writePointer(folder, data);
}

/** Gives this home an empty directory in place of the missing data to which a folder points. */
export async function makeSubstitute(folder: string, missing: string): Promise<void> {
  const name = basename(dirname(missing));
  const isHidden = stateProblem(folder) !== undefined;
  const data = isHidden ? makeHiddenData(folder, substituteName(name)) : makeStateData(name);
  Deno.writeTextFileSync(substituteFlagPath(data), "");
  await adopt(data, folder);
}

function makeStateData(name: string): string {
  const data = join(makeStateFolder(CLUSTERS_FOLDER)!, name, "data");
  Deno.mkdirSync(data, { recursive: true, mode: 0o700 });
  return data;
}

/** Records the owner of a new data directory, and syncs the directories that were made for it. */
async function adopt(data: string, folder: string): Promise<void> {
  recordOwner(data, folder);
  const clusters = dirname(dirname(data));
  await syncAll(dirname(data), clusters, dirname(clusters), dirname(dirname(clusters)));
}

/**
 * Writes the pointer again if the folder has only markers left, as after `git clean`. Returns the data; undefined if
 * this folder has last used none, as in a clone that got its markers from git.
 */
export async function restorePointer(folder: string): Promise<string | undefined> {
  if (!isAbsent(pointerPath(folder))) return undefined;
  const named = pathsIn(folder).flatMap((path) => markedData(path) ?? []);
  if (named.length === 0) return undefined;
  // Also search the state directory, because the markers in a clone name the data of the original.
  const candidates = [...named, ...allMovedData()].filter((each) => !isAbsent(each));
  const data = candidates.find((each) => lastInodeOf(each) === inodeOf(folder)) ??
    candidates.find((each) => lastFolderOf(each) === Deno.realPathSync(folder));
  if (data !== undefined) await writePointer(folder, data);
  return data;
}

async function writePointer(folder: string, data: string): Promise<void> {
  const pointer = pointerPath(folder);
  Deno.mkdirSync(dirname(pointer), { recursive: true });
  Deno.writeTextFileSync(join(dirname(pointer), IGNORE_FILE), "*\n");
  replaceFile(pointer, `${data}\n`, 0o644);
  await syncAll(dirname(pointer), folder);
}

/** Whether the user has put a directory elsewhere, by a link or a mount. */
export function isAttached(path: string): boolean {
  const found = attempt(() => Deno.lstatSync(path));
  return found !== undefined && (found.isSymlink || found.dev !== Deno.statSync(dirname(path)).dev);
}

/** Tries a rename, because it also fails between two mounts of one device. */
function canRename(source: string, target: string): boolean {
  const name = `probe-${randomName()}`;
  const paths = [join(source, name), join(target, name)] as const;
  const isRenamed = attempt(() => {
    Deno.mkdirSync(paths[0]);
    Deno.renameSync(...paths);
    return true;
  });
  for (const path of paths) attempt(() => Deno.removeSync(path));
  return isRenamed === true;
}

/** Notes that the data belongs to this folder, whose project may have been renamed. */
export function recordOwner(data: string, folder: string): void {
  const path = Deno.realPathSync(folder);
  if (lastFolderOf(data) !== path) replaceFile(wayBackPath(data), `${path}\n`, 0o600);
  const inode = inodeOf(folder);
  if (lastInodeOf(data) !== inode) replaceFile(inodePath(data), `${inode}\n`, 0o600);
}

/**
 * Moves the directories and logs of replicas from a folder to the place to which it points, and leaves markers.
 * Returns whether it has moved a directory. Throws an error with a message for the user.
 *
 * Requires: the caller has locked that place.
 */
export async function moveReplicas(folder: string, ids: readonly string[]): Promise<boolean> {
  const data = movedData(folder)!;
  const known = [...ids, ...formerIds(folder)];
  const entries = [...Deno.readDirSync(folder)].filter(({ name }) => isOfReplica(name, known));
  const directories = entries.filter(({ isDirectory }) => isDirectory).map(({ name }) => name);
  for (const name of directories) await requireMovable(join(folder, name), join(data, name));
  // Put a directory where earlier releases read `cluster.json`, so that they fail until all markers are written.
  // Otherwise they could start an empty replica after a crash between a rename and its marker.
  const blocker = clusterFilePath(folder);
  if (directories.length > 0) {
    Deno.mkdirSync(blocker, { recursive: true });
    await syncAll(folder);
  }
  const logs = entries.map(({ name }) => name).filter((name) => name.endsWith(".log"));
  for (const name of [...directories, ...logs.filter((each) => isAbsent(join(data, each)))]) {
    move(join(folder, name), join(data, name));
  }
  // Keep the markers out of git, also in a folder that the user has made, because a clone gets no pointer.
  if (isAbsent(join(folder, IGNORE_FILE)) || hasOurIgnoreFile(folder)) writeIgnoreFile(folder, ids);
  for (const id of ids.filter((each) => isAbsent(join(folder, each)))) {
    Deno.writeTextFileSync(join(folder, id), `${MARKER_START}${join(data, id)}\n`);
  }
  await syncAll(data, folder);
  for (const path of [blocker, join(folder, "supervisor.log"), join(folder, SUPERVISOR_LOCK)]) {
    attempt(() => Deno.removeSync(path));
  }
  return directories.length > 0;
}

async function requireMovable(source: string, target: string): Promise<void> {
  if (await isInUse(source)) throw new Error(`another process uses ${shortPath(source)}; stop it first`);
  if (isAbsent(target)) return;
  throw new Error(
    `${
      shortPath(source)
    } and ${target} are data of the same replica; move the one that you do not want elsewhere`,
  );
}

function move(source: string, target: string): void {
  try {
    retryIfBusySync(() => Deno.renameSync(source, target));
  } catch (cause) {
    throw new MoveError(`${shortPath(source)} cannot be moved to ${target}: ${reasonOf(cause)}`);
  }
}

/**
 * Takes back a first move that has failed, and closes `lock`, the lock of `data`. The pointer goes last, so that after
 * a crash the next start still finds each directory. Returns false, and does nothing, if a move was ever completed.
 */
export async function undoMove(folder: string, data: string, lock: Deno.FsFile): Promise<boolean> {
  if (pathsIn(folder).some((path) => markedData(path) !== undefined)) return false;
  const moved = pathsIn(data).filter((path) => ![SUPERVISOR_LOCK, IGNORE_FILE].includes(basename(path)));
  for (const path of moved) move(path, join(folder, basename(path)));
  await syncAll(data, folder);
  lock.close();
  removePointer(folder);
  Deno.removeSync(dirname(data), { recursive: true });
  removeHiddenFolder(folder);
  return true;
}

/** Removes the markers and the pointer of a folder, so that its next start makes a new cluster. Removes no data. */
export function removePointer(folder: string): void {
  removeMarkers(folder);
  ignoreMissing(() => Deno.removeSync(clusterFilePath(folder)));
  ignoreMissing(() => Deno.removeSync(dirname(pointerPath(folder)), { recursive: true }));
  removeIfUnused(folder);
}

export function removeMarkers(folder: string): void {
  for (const path of pathsIn(folder)) {
    if (markedData(path) !== undefined) Deno.removeSync(path);
  }
}

/** The moved data that a marker names; undefined for any other file. */
function markedData(path: string): string | undefined {
  // Check the name and the size first, because the folder may have many or large files of the user.
  if (basename(path).includes(".")) return undefined;
  const found = attempt(() => Deno.lstatSync(path));
  if (!found?.isFile || found.size >= 8192) return undefined;
  const text = attempt(() => Deno.readTextFileSync(path));
  return text?.startsWith(MARKER_START) ? dirname(text.slice(MARKER_START.length).trim()) : undefined;
}

async function syncAll(...directories: readonly string[]): Promise<void> {
  // Ignore a failure, because some file systems cannot sync a directory. A replica reports that when it starts.
  for (const directory of directories) await syncDirectory(directory).catch(() => {});
}
