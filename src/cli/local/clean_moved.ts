/** The part of `clean` that concerns moved data; see `data_pointer.ts`. @module */
import { basename, dirname } from "@std/path";
import { printable } from "../../base/printable.ts";
import { retryIfBusy } from "../../host/busy_file.ts";
import { isAbsent } from "../../host/disk_error.ts";
import { UsageError } from "../text/arguments.ts";
import { writeAll } from "../text/output.ts";
import { clean, type ClusterSetup, isInUse, SUPERVISOR_LOCK } from "./data_directory.ts";
import {
  allMovedData,
  dataOf,
  lastFolderOf,
  ownerOf,
  pathsIn,
  pointerPath,
  substituteFlagPath,
} from "./data_pointer.ts";
import { hiddenClusters, OWN_NAME, removeHiddenFolder } from "./hidden_data.ts";
import { makeSubstitute, removePointer } from "./move_data.ts";
import { shortPath } from "./program.ts";

/** Like `clean`, and also removes the pointer once the data is gone. */
export async function cleanWithPointer(setup: ClusterSetup, named: readonly string[]): Promise<string> {
  const { dataFolder, dataDirectory } = setup;
  if (dataFolder === dataDirectory) return await clean(setup, named);
  const report = await clean(setup, named);
  // Keep the pointer for another home that uses this project, such as a dev container or its host.
  const isShared = !isAbsent(substituteFlagPath(dataDirectory)) ||
    pathsIn(hiddenClusters(dataFolder)).some((each) => basename(each) !== OWN_NAME);
  if (named.length > 0 || isShared) {
    // Put back the directory if it was removed as empty. Otherwise the cluster's data would count as missing.
    Deno.mkdirSync(dataDirectory, { recursive: true, mode: 0o700 });
    return report;
  }
  // Keep the pointer if the user has left files with the data.
  if (!isAbsent(dataDirectory)) return report;
  removePointer(dataFolder);
  await Deno.remove(dirname(dataDirectory), { recursive: true });
  removeHiddenFolder(dataFolder);
  // Also remove what an interrupted move has left in the project. Otherwise the next start would use it.
  if (!isAbsent(dataFolder)) await clean({ ...setup, dataDirectory: dataFolder }, named);
  return report;
}

/** `clean` for a folder whose data is missing or another project's. Removes no data. */
export async function disown(folder: string): Promise<void> {
  const data = dataOf(folder);
  // Keep a pointer into a state directory, because another home may have that data.
  if (isAbsent(data) && basename(dirname(data)) !== OWN_NAME) {
    await makeSubstitute(folder, data);
    writeAll(Deno.stdout, `the next start here begins empty; a machine that has ${data} keeps using it\n`);
    return;
  }
  removePointer(folder);
  writeAll(Deno.stdout, `removed ${shortPath(pointerPath(folder))}, and no data\n`);
}

/** Lists the data whose project is gone, and removes it if the user agrees. Throws `UsageError` otherwise. */
export async function cleanOrphans({ isAgreed }: { readonly isAgreed: boolean }): Promise<void> {
  const print = (text: string): void => {
    writeAll(Deno.stdout, `${printable(text)}\n`);
  };
  const orphans = await findOrphans();
  if (orphans.length === 0) return print("no data is left of deleted projects");
  for (const data of orphans) print(`${data} belonged to ${dirname(lastFolderOf(data)!)}`);
  print("These projects were deleted, were moved, or are on a disk that is not mounted.");
  if (!isAgreed) {
    print("A project that was only moved keeps its data if you first run the verb status in it.");
    if (!Deno.stdin.isTerminal()) {
      throw new UsageError("nothing was removed: there is no terminal to confirm it; add --yes");
    }
    if (!/^y(es)?$/i.test(prompt("remove this data? [y/N]") ?? "")) {
      throw new UsageError("nothing was removed");
    }
  }
  // Search again, because a project may have claimed its data while the question was open.
  for (const data of (await findOrphans()).filter((each) => orphans.includes(each))) {
    await retryIfBusy(() => Deno.remove(dirname(data), { recursive: true }));
    print(`removed ${data}`);
  }
}

/** The data directories to which their last project no longer points, and which no process uses. */
async function findOrphans(): Promise<string[]> {
  const orphans = [];
  for (const data of allMovedData()) {
    if (lastFolderOf(data) === undefined || ownerOf(data) !== undefined) continue;
    const locks = await Promise.all([
      isInUse(data, SUPERVISOR_LOCK),
      ...pathsIn(data).map((each) => isInUse(each)),
    ]);
    if (!locks.some(Boolean)) orphans.push(data);
  }
  return orphans;
}
