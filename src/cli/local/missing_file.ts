/**
 * Handles a local cluster whose cluster file is missing, as after `git stash -u` or `git clean`.
 *
 * Only a start writes the file again, because `git stash pop` fails if the file exists.
 * @module
 */
import { dirname, join, resolve } from "@std/path";
import { stringify } from "smol-toml";
import { attempt } from "../../base/attempt.ts";
import { memberTables } from "../../config/agreed.ts";
import { realFile } from "../../config/file/local_record.ts";
import type { StoredConfiguration } from "../../replica/configuration/stored.ts";
import { DEFAULT_FILE, LOCAL_FILE } from "../cluster/default_file.ts";
import { findClustersWithoutFile, flagsOf, type OwnPaths, startDirectoryOf } from "../cluster/own_cluster.ts";
import type { Arguments } from "../text/arguments.ts";
import { writeAll, writeNote } from "../text/output.ts";
import { askSupervisor } from "./control.ts";
import { endLeftovers, findCluster } from "./data_directory.ts";
import { newestStored } from "./newest_stored.ts";
import { shortPath, typedPath } from "./program.ts";

/** The running cluster that the flags would select if its file were not missing. */
export function findSelected(flags: Arguments["flags"]): OwnPaths | undefined {
  const [config, data] = [flags.get("config"), flags.get("data")];
  const files = (config === undefined ? [DEFAULT_FILE, LOCAL_FILE] : [config]).map(realFile);
  return findClustersWithoutFile().find((cluster) =>
    files.includes(cluster.file) && (data === undefined || realFile(data) === realFile(cluster.data))
  );
}

/** Stops all replicas and the supervisor. */
export async function stopWithoutFile({ file, data }: OwnPaths): Promise<void> {
  writeNote(`warning: ${shortPath(file)} is missing`);
  const cluster = findCluster(data, { isThorough: true, configFile: file });
  const text = cluster.file && cluster.supervisor
    ? await askSupervisor(cluster.file, "stop")
    : await endLeftovers(data, cluster);
  writeAll(Deno.stdout, `${text}\n`);
}

/** The error for a cluster that runs, or that can be written again. `typed` is `replica --local` as users type it. */
export async function missingFileText(cluster: OwnPaths, typed: string): Promise<string> {
  const restore = `${shortPath(cluster.file)} is missing; restore it (after git stash: git stash pop)`;
  if (!await canRewrite(cluster)) {
    return `${restore}, or stop the cluster that still runs from it: ${typed} ${flagsOf(cluster)} stop`;
  }
  const flags = cluster.file === realFile(LOCAL_FILE) ? "" : ` --config ${typedPath(cluster.file)}`;
  return `${restore}, or let a start write it again from the cluster's data: ${typed}${flags} start`;
}

/** Whether a start can write the file again. A user's own file has more than the replicas store, such as a secret. */
export async function canRewrite(cluster: OwnPaths): Promise<boolean> {
  return await storedFor(cluster) !== undefined;
}

/**
 * Writes the file with the configuration on which the replicas have agreed. The replicas would take a default file for
 * an edit, which changes the members and removes keyspaces. Does nothing without such a configuration, or if the user
 * asks for another number of replicas.
 */
export async function rewriteFile(cluster: OwnPaths, replicaCount: number | undefined): Promise<void> {
  const content = (await storedFor(cluster))?.vote.chosen.value.content;
  if (content === undefined) return;
  if (replicaCount !== undefined && replicaCount !== memberTables(content).length) return;
  const header =
    '# Written again from the data of this cluster. "quartet help configuration" explains every key.';
  await Deno.writeTextFile(cluster.file, `${header}\n${stringify(content)}\n`, { createNew: true });
  writeNote(
    `${shortPath(cluster.file)} was missing, and was written again from the cluster's data; ` +
      "if you had set a secret or certificates in the file, add them again",
  );
}

/** Undefined unless the file is that of a directory `quartet-local`, and the data beside it has a configuration. */
async function storedFor({ file, data }: OwnPaths): Promise<StoredConfiguration | undefined> {
  const isGenerated = file === resolve(startDirectoryOf(file), LOCAL_FILE);
  if (!isGenerated || realFile(data) !== join(dirname(file), "data")) return undefined;
  // Data that `--rebuild` has set aside has a dot in its name, which no id has.
  const names = attempt(() => [...Deno.readDirSync(data)].map(({ name }) => name)) ?? [];
  return await newestStored(names.filter((name) => !name.includes(".")).map((name) => join(data, name)));
}
