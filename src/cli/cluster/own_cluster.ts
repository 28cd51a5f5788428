/**
 * Finds a running local cluster of the user's account, for a client without a cluster file.
 *
 * The search begins with running processes and with data directories that the account owns, and reads only the
 * cluster files that belong to them. It does not trust just any cluster file in a parent directory, because that file
 * may name a production cluster, or may have been written by another account.
 * @module
 */
import { existsSync } from "node:fs";
import { basename, dirname, isAbsolute, join, resolve } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { type ClusterConfig, placeText } from "../../config/cluster.ts";
import { readConfigFile } from "../../config/file/config_file.ts";
import { findRecord, ownAccount, realFile, RECORD_FILE } from "../../config/file/local_record.ts";
import { LOCK_FILE } from "../../storage/identity.ts";
import { clusterFilePath, findCluster, SUPERVISOR_LOCK } from "../local/data_directory.ts";
import { dataFolderOf, dataOf, lastFolderOf } from "../local/data_pointer.ts";
import { isOwnAndNear, openPaths } from "../local/open_files.ts";
import { isListingCostly, listProcesses } from "../local/os_process.ts";
import { placesOf } from "../local/ports.ts";
import { typedPath } from "../local/program.ts";
import { launchedReplica } from "../local/replica_process.ts";
import { DEFAULT_FILE, LOCAL_FILE } from "./default_file.ts";
import { WIRE_PORT } from "./new_file.ts";

const LOCAL_DIRECTORY = dirname(LOCAL_FILE);

/** The absolute paths of a cluster file and of its data directory. */
export interface OwnPaths {
  readonly file: string;
  readonly data: string;
}

export interface OwnCluster extends OwnPaths {
  /** The number of clusters that were equally good choices, including this one. */
  readonly choiceCount: number;
  readonly isInParent: boolean;
  readonly hasDefaultPort: boolean;
  /** The open files and sockets of the replicas of all local clusters that were found. */
  readonly openPaths: readonly string[];
}

/** The cluster file of a local cluster that runs, and the process ids of its replicas. */
interface RunningFile extends OwnPaths {
  readonly pids: readonly number[];
}

/**
 * Chooses one of this account's running local clusters; undefined if there is none. Prefers a cluster that was
 * started in the working directory or the nearest parent. Otherwise prefers the cluster on the first default port,
 * and then the one with the lowest port, so that consecutive commands reach the same cluster.
 */
export async function findOwnCluster(): Promise<OwnCluster | undefined> {
  const parents = parentDirectories();
  const near = runningFiles(
    parents.flatMap((each) => [join(each, "data"), join(each, LOCAL_DIRECTORY, "data")]),
  );
  const others = near.length > 0 && isListingCostly() ? [] : runningFiles(dataOfProcesses());
  const clusters = [];
  const running = [...near, ...others];
  for (const [file, data] of new Map(running.map(({ file, data }) => [file, data]))) {
    const index = parents.indexOf(startDirectoryOf(file));
    const config = await readConfigFile(file);
    // Skip a cluster whose file is invalid, or has no `mark`, which means that no start of a local cluster is recorded
    // for the file. But keep an invalid file of the working directory or a parent, so that the user is told of the
    // mistake in that file later.
    if (config.ok ? config.value.local?.mark === undefined : index < 0) continue;
    const distance = index < 0 ? parents.length : index;
    clusters.push({ file, data, distance, rank: config.ok ? portRank(config.value) : 0 });
  }
  const [best] = clusters.sort((a, b) => a.distance - b.distance || a.rank - b.rank);
  if (best === undefined) return undefined;
  return {
    file: best.file,
    data: best.data,
    choiceCount: clusters.filter(({ distance }) => distance === best.distance).length,
    isInParent: best.distance < parents.length,
    hasDefaultPort: best.rank === 0,
    openPaths: running.flatMap(({ pids }) => pids).flatMap(openPaths),
  };
}

/** The running cluster that has one of these addresses. `except` is a cluster file to leave out. */
export async function findOwnClusterAt(
  addresses: readonly string[],
  { except }: { readonly except: string },
): Promise<OwnPaths | undefined> {
  for (const running of runningFiles(dataOfProcesses())) {
    if (running.file === realFile(except)) continue;
    const config = await readConfigFile(running.file);
    const places = config.ok ? placesOf(config.value.members) : [];
    if (places.some((place) => addresses.includes(placeText(place)))) return running;
  }
  return undefined;
}

/**
 * The running clusters whose cluster file is missing. Their data directory and their `RECORD_FILE` may be missing
 * too.
 */
export function findClustersWithoutFile(): OwnPaths[] {
  const launched = (attempt(listProcesses) ?? []).flatMap(({ pid, command }) => {
    const replica = launchedReplica(command);
    if (replica === undefined) return [];
    // A supervisor passes absolute paths. Skip any other replica: its paths may be relative to another directory.
    const { file, id, data } = replica;
    const isLaunched = isAbsolute(file) && isAbsolute(data) && basename(data) === id;
    return isLaunched && isOwnAndNear(pid) ? [{ file: realFile(file), data: dirname(data) }] : [];
  });
  return [...launched, ...runningFiles(dataOfProcesses())].filter(({ file }) => !existsSync(file));
}

function portRank({ members }: ClusterConfig): number {
  const ports = members.map(({ port }) => port);
  return ports.includes(WIRE_PORT) ? 0 : Math.min(...ports);
}

export function startDirectoryOf(file: string): string {
  const directory = dirname(file);
  return basename(directory) === LOCAL_DIRECTORY ? dirname(directory) : directory;
}

/** The flags that select a cluster from any directory. */
export function flagsOf({ file, data }: OwnPaths): string {
  const config = `--config ${typedPath(file)}`;
  return data === attempt(() => dataOf(dataFolderOf(file))) ? config : `${config} --data ${typedPath(data)}`;
}

/**
 * The real paths of the working directory and its parents. If the shell reached the working directory through a
 * symbolic link, the real paths of the parents of `$PWD` follow.
 */
function parentDirectories(): string[] {
  const upwards = (path: string): string[] =>
    dirname(path) === path ? [path] : [path, ...upwards(dirname(path))];
  const here = realPathOf(".");
  if (here === undefined) return [];
  const shown = Deno.env.get("PWD");
  const linked = shown && realPathOf(shown) === here ? upwards(resolve(shown)) : [];
  return [...new Set([...upwards(here), ...linked.flatMap((each) => realPathOf(each) ?? [])])];
}

/** The directories in which supervisors and replicas on this machine keep the data of their clusters. */
function dataOfProcesses(): string[] {
  const processes = attempt(listProcesses) ?? [];
  if (Deno.build.os !== "linux") {
    return processes.flatMap(({ command }) => launchedReplica(command) ?? []).map(({ data }) =>
      dirname(data)
    );
  }
  return processes
    .filter(({ pid, command }) => / replica |\bcluster\.ts\b/.test(command) && isOwnAndNear(pid))
    .flatMap(({ pid }) => openPaths(pid))
    .flatMap((path) => {
      if (basename(path) === SUPERVISOR_LOCK) return [dirname(path)];
      return basename(path) === LOCK_FILE ? [dirname(dirname(path))] : [];
    });
}

function runningFiles(dataDirectories: readonly string[]): RunningFile[] {
  return [...new Set(dataDirectories)].flatMap((each) => attempt(() => runningFile(each)) ?? []);
}

/** The file of the local cluster that this account runs in a data directory; undefined if it runs none there. */
function runningFile(dataDirectory: string): RunningFile | undefined {
  const data = Deno.realPathSync(dataOf(dataDirectory));
  if (isForeign(data) || isForeign(clusterFilePath(data))) return undefined;
  // Fall back to the `cluster.toml` beside the data directory, because replicas that were started by hand after a
  // stop have no `cluster.json` that names their cluster file.
  const configFile = join(dirname(lastFolderOf(data) ?? data), DEFAULT_FILE);
  const { file, supervisor, replicas } = findCluster(data, { configFile });
  if (![supervisor, ...replicas].some((each) => each !== undefined && isOwnAndNear(each.pid))) {
    return undefined;
  }
  const path = realFile(file?.configFile ?? configFile);
  const found = findRecord(path);
  if (found === undefined || isForeign(join(found.directory, RECORD_FILE))) return undefined;
  if (found.record.account !== ownAccount() || realPathOf(found.record.data) !== data) return undefined;
  return { file: path, data, pids: replicas.map(({ pid }) => pid) };
}

/** Whether the path exists and belongs to another account. Always false on Windows, which reports no owner. */
export function isForeign(path: string): boolean {
  const owner = attempt(() => Deno.lstatSync(path).uid) ?? undefined;
  return Deno.build.os !== "windows" && owner !== undefined && owner !== Deno.uid();
}

function realPathOf(path: string): string | undefined {
  return attempt(() => Deno.realPathSync(path));
}
