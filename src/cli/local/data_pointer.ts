/**
 * Finds the data that a start has moved from a project's folder `data` to the account's state directory.
 *
 * ```text
 * PROJECT/data/.quartet/moved_to    the pointer: STATE/clusters/NAME/data
 * PROJECT/data/r1                   a marker: a file, on which earlier releases refuse to start an empty replica
 * STATE/clusters/NAME/project       the way back: PROJECT/data
 * STATE/clusters/NAME/inode         the inode and birth time of PROJECT/data
 * STATE/clusters/NAME/data/r1       the data directory of r1
 * ```
 *
 * The pointer is no link, because development servers follow links. A folder owns the data if it has the recorded path
 * or the recorded inode: a rename keeps the inode, a restore keeps the path, and a copy has neither.
 *
 * Data that cannot leave the project goes to the place of `hidden_data.ts`. A home that lacks the data, as in a dev
 * container, gets an empty *substitute* from `clean`, and the pointer stays for the home that has the data.
 * @module
 */
import { basename, dirname, join, resolve } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { stateDirectory } from "../../config/file/state_directory.ts";
import { isAbsent, isMissing, reasonOf } from "../../host/disk_error.ts";
import { UsageError } from "../text/arguments.ts";
import { hiddenData, isHiddenIn, OWN_NAME, substituteName } from "./hidden_data.ts";
import { shortPath, typedPath } from "./program.ts";

export const CLUSTERS_FOLDER = "clusters";

/** The folder beside a cluster file that has the cluster's data, or the pointer to it. */
export function dataFolderOf(configFile: string): string {
  return resolve(dirname(configFile), "data");
}

export function pointerPath(folder: string): string {
  return join(folder, ".quartet", "moved_to");
}

export function wayBackPath(data: string): string {
  return join(dirname(data), "project");
}

export function inodePath(data: string): string {
  return join(dirname(data), "inode");
}

/** This file exists if the data is a substitute. */
export function substituteFlagPath(data: string): string {
  return join(dirname(data), "substitute");
}

/** Whether another home may have the project's real data, as the host of a dev container does. */
export function isGuest(data: string): boolean {
  return isAbsent(data) || !isAbsent(substituteFlagPath(data));
}

/** Identifies a folder across renames. Includes the birth time, because file systems reuse inodes. */
export function inodeOf(folder: string): string {
  const { ino, birthtime } = Deno.statSync(folder);
  return `${ino} ${birthtime?.getTime()}`;
}

/** The `inodeOf` the folder that has last used this moved data; undefined if none is recorded. */
export function lastInodeOf(data: string): string | undefined {
  return attempt(() => Deno.readTextFileSync(inodePath(data)).trim());
}

/** The paths of all moved data in the account's state directory. */
export function allMovedData(): string[] {
  const state = stateDirectory();
  return state === undefined ? [] : pathsIn(join(state, CLUSTERS_FOLDER)).map((each) => join(each, "data"));
}

export function pathsIn(directory: string): string[] {
  const entries = attempt(() => [...Deno.readDirSync(directory)]) ?? [];
  return entries.map(({ name }) => join(directory, name)).sort();
}

/** Where the data of a folder has moved; undefined if it has not. Throws `UsageError` if the pointer is unusable. */
export function movedData(folder: string): string | undefined {
  const pointer = pointerPath(folder);
  const own = attempt(() => Deno.realPathSync(hiddenData(folder, OWN_NAME)));
  let data: string;
  try {
    data = Deno.readTextFileSync(pointer).trim();
  } catch (cause) {
    // Leave the error of an unreadable folder to the caller, which uses that folder next.
    if (isMissing(cause) || attempt(() => Deno.lstatSync(dirname(pointer))) === undefined) return own;
    throw new UsageError(
      `${shortPath(pointer)} says where the data is, but cannot be read: ${reasonOf(cause)}`,
    );
  }
  const [, name] = /[\\/]clusters[\\/]([0-9a-f]{16})[\\/]data$/.exec(data) ?? [];
  const state = stateDirectory();
  if (name === undefined) {
    throw new UsageError(
      `${shortPath(pointer)} is damaged; write the path of the cluster's data into it, which is one of ` +
        join(state ?? "", CLUSTERS_FOLDER, "*", "data"),
    );
  }
  // Prefer the folder's own hidden data, because the pointer of a moved or copied project has the old path.
  if (name === OWN_NAME && own !== undefined) return own;
  if (!isAbsent(data)) return data;
  // Look for the name in the present state directory too: the home may have a new path, or a substitute.
  const inState = state && attempt(() => Deno.realPathSync(join(state, CLUSTERS_FOLDER, name, "data")));
  return inState ?? attempt(() => Deno.realPathSync(hiddenData(folder, substituteName(name)))) ?? data;
}

/** The directory that has the data of a folder: the folder itself, unless its data has moved. */
export function dataOf(folder: string): string {
  return movedData(folder) ?? folder;
}

/** The folder that has last used this moved data; undefined for any other directory. */
export function lastFolderOf(data: string): string | undefined {
  if (basename(dirname(dirname(data))) !== CLUSTERS_FOLDER) return undefined;
  return attempt(() => Deno.readTextFileSync(wayBackPath(data)).trim());
}

/** Like `lastFolderOf`, but undefined if that folder no longer points to the data. */
export function ownerOf(data: string): string | undefined {
  const folder = lastFolderOf(data);
  if (folder === undefined || isAbsent(pointerPath(folder))) return undefined;
  // Count an unusable pointer as one to this data. Otherwise the data could be removed as an orphan.
  const target = attempt(() => movedData(folder)) ?? data;
  return basename(dirname(target)) === basename(dirname(data)) ? folder : undefined;
}

/** Why a folder must not use the data to which it points; undefined if it may, or has no pointer. */
export function pointerProblem(folder: string): string | undefined {
  const data = movedData(folder);
  if (data === undefined) return undefined;
  if (isAbsent(data)) {
    return `the data of this cluster is missing: ${data} does not exist; put it back, or copy it from the machine ` +
      "or account that has it";
  }
  if (isHiddenIn(folder, data)) return undefined;
  const owner = ownerOf(data);
  if (owner === undefined) return takeoverProblem(folder, data);
  if (isSameDirectory(owner, folder)) return undefined;
  return `${
    shortPath(folder)
  } is a copy of ${owner}, and both point to the data in ${data}; use the cluster there`;
}

/** Refuses a copy although its original is gone from the recorded path, because the original may have been renamed. */
function takeoverProblem(folder: string, data: string): string | undefined {
  const inode = lastInodeOf(data);
  if (inode === undefined || inode === inodeOf(folder)) return undefined;
  return `${shortPath(folder)} is a copy of ${lastFolderOf(data)}, which was moved or deleted. ` +
    `If the copy replaces it, as after a move to another disk, remove ${
      typedPath(inodePath(data))
    } to take the data over`;
}

/** Compares inodes too, because a directory that is mounted twice has two real paths. */
function isSameDirectory(one: string, other: string): boolean {
  const [first, second] = [one, other].map((each) => attempt(() => Deno.statSync(each)));
  const isSameInode = !!first?.ino && first.ino === second?.ino && first.dev === second.dev;
  return isSameInode || one === Deno.realPathSync(other);
}

/**
 * The data directory of a single replica that is said to be at `path`: the same path, unless the data beside it has
 * moved. With `isNamed`, the user has typed the path, and only a marker there leads elsewhere. Throws `UsageError`.
 */
export function replicaDataAt(path: string, { isNamed }: { readonly isNamed: boolean }): string {
  const found = attempt(() => Deno.statSync(path));
  const staysHere = found === undefined ? isNamed : found.isDirectory;
  const folder = dirname(path);
  const data = staysHere ? undefined : movedData(folder);
  if (data === undefined) return path;
  const problem = pointerProblem(folder);
  if (problem === undefined) return join(data, basename(path));
  throw new UsageError(`${problem}, or choose another directory with --data DIR`);
}
