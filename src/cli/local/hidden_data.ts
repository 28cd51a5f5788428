/**
 * The place for data that has to stay in a project. It lies below a folder `.git`, which Vite refuses to serve.
 *
 * ```text
 * PROJECT/data/.quartet-data/.git/clusters/NAME/    laid out like a cluster in the state directory
 * ```
 *
 * That `.git` is no repository, so git ignores it. It is not in `.quartet`, which the `clean` of release 0.16.0 removes
 * whole when it takes a moved project's data for missing.
 * @module
 */
import { dirname, join, SEPARATOR } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { contentHash } from "../../config/agreed.ts";
import { stateDirectory } from "../../config/file/state_directory.ts";
import { isAbsent } from "../../host/disk_error.ts";
import { IGNORE_FILE } from "./ignore_file.ts";

/** The name of a folder's own hidden data. It is fixed, so that the data is found without a pointer. */
export const OWN_NAME = "0".repeat(16);

const HIDDEN_FOLDER = ".quartet-data";

export function hiddenClusters(folder: string): string {
  return join(folder, HIDDEN_FOLDER, ".git", "clusters");
}

export function hiddenData(folder: string, name: string): string {
  return join(hiddenClusters(folder), name, "data");
}

/** The name of the hidden substitute for the data `name`. It differs by home, so that no other home takes it. */
export function substituteName(name: string): string {
  return contentHash({ name, state: stateDirectory() ?? "" });
}

/** Whether a real path is hidden data of this folder. */
export function isHiddenIn(folder: string, data: string): boolean {
  return data.startsWith(join(attempt(() => Deno.realPathSync(folder)) ?? folder, HIDDEN_FOLDER, SEPARATOR));
}

/** Creates an empty directory for hidden data, and returns its real path. */
export function makeHiddenData(folder: string, name: string): string {
  const data = hiddenData(folder, name);
  // Put an empty repository beside the data, because git spares a folder that has one. Otherwise `git stash -a` would
  // remove the data without saving it, since git saves nothing below a `.git`.
  const guard = join(dirname(data), ".git");
  for (const each of ["objects", "refs"]) Deno.mkdirSync(join(guard, each), { recursive: true });
  Deno.writeTextFileSync(join(guard, "HEAD"), "ref: refs/heads/main\n");
  Deno.writeTextFileSync(join(folder, HIDDEN_FOLDER, IGNORE_FILE), "*\n");
  Deno.mkdirSync(data, { recursive: true, mode: 0o700 });
  return Deno.realPathSync(data);
}

/** Removes the folders around hidden data, if none is left in them. */
export function removeHiddenFolder(folder: string): void {
  const clusters = hiddenClusters(folder);
  attempt(() => Deno.removeSync(clusters));
  if (isAbsent(clusters)) attempt(() => Deno.removeSync(join(folder, HIDDEN_FOLDER), { recursive: true }));
}
