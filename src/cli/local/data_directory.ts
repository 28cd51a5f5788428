/**
 * Manages the data directory of a local cluster: finds the cluster's processes, reads `cluster.json`, and
 * claims the directory at startup.
 * @module
 */
import { join } from "@std/path";
import { type ClusterConfig, placeText } from "../../config/cluster.ts";
import { makeDirectory } from "../../host/deno_disk.ts";
import { openAddressProblem } from "../../config/file/secret.ts";
import { attempt, endProcess, ignoreMissing, isRunning, type OsProcess } from "./os_process.ts";
import { whyTaken } from "./port_owner.ts";
import { type Program, shortPath } from "./program.ts";
import { findReplicas, type Launch, STOP_WITHIN_MS } from "./replica_process.ts";

/** A cluster that can be started on this machine. */
export interface ClusterSetup extends Launch {
  readonly config: ClusterConfig;
  /** The command that controls this cluster, without a verb, such as `deno task cluster --config x.toml`. */
  readonly clusterCommand: string;
  readonly clientCommand: string;
  /** The program that runs the supervisor of this cluster in the background. */
  readonly supervisor: Program;
}

/**
 * The content of `cluster.json`, which later commands use to find the supervisor. The file contains the token
 * for the control port, so only the file's owner may read it.
 */
export interface ClusterFile {
  readonly supervisor: OsProcess;
  readonly controlPort: number;
  readonly token: string;
  readonly configFile: string;
  /** The replicas that were running when the file was written. */
  readonly replicas: readonly ({ readonly id: string } & OsProcess)[];
}

/** The running processes of a cluster, and its `cluster.json`. */
export interface FoundCluster {
  /** The content of `cluster.json`; undefined if the file does not exist or is not valid. */
  readonly file?: ClusterFile;
  readonly supervisor?: OsProcess;
  readonly replicas: ClusterFile["replicas"];
}

/** The path of `cluster.json`. */
export function clusterFilePath(dataDirectory: string): string {
  return join(dataDirectory, "cluster.json");
}

/** Reads `cluster.json`; undefined if the file does not exist or is not valid. */
export function readClusterFile(dataDirectory: string): ClusterFile | undefined {
  try {
    const file = Object(JSON.parse(Deno.readTextFileSync(clusterFilePath(dataDirectory))));
    return file.supervisor && Array.isArray(file.replicas) ? file : undefined;
  } catch (error) {
    const { NotFound, NotADirectory } = Deno.errors;
    if ([NotFound, NotADirectory, SyntaxError].some((kind) => error instanceof kind)) return undefined;
    throw error;
  }
}

/**
 * Finds the running processes that `cluster.json` lists. If the file is missing or invalid, finds the
 * processes whose command lines refer to this directory.
 */
export function findCluster(dataDirectory: string): FoundCluster {
  const file = readClusterFile(dataDirectory);
  if (!file) return findReplicas(dataDirectory);
  const supervisor = isRunning(file.supervisor) ? file.supervisor : undefined;
  return { file, supervisor, replicas: file.replicas.filter(isRunning) };
}

/** Names the replicas whose supervisor has exited or cannot be reached, and the command that stops them. */
export function leftoverText({ file, replicas }: FoundCluster, setup: ClusterSetup): string {
  const path = clusterFilePath(setup.dataDirectory);
  const problem = attempt(() => Deno.statSync(path))
    ? "is damaged"
    : "does not exist (was the directory removed?)";
  const cause = file
    ? `their supervisor (process ${file.supervisor.pid}) has exited`
    : `${shortPath(path)} ${problem}`;
  const ids = replicas.map(({ id }) => id).join(", ");
  return `replicas are still running (${ids}), but ${cause}; stop them: ${setup.clusterCommand} stop`;
}

/** Stops replicas whose supervisor has exited or cannot be reached. Returns one line for each replica. */
export async function endLeftovers(dataDirectory: string, cluster: FoundCluster): Promise<string> {
  // Stop the supervisor first, with a longer timeout. Why: the supervisor stops its replicas itself, and
  // would report a problem if the replicas exited first.
  if (cluster.supervisor) await endProcess(cluster.supervisor, 2 * STOP_WITHIN_MS);
  const lines = await Promise.all(cluster.replicas.map(async (replica) => {
    const hasStopped = await endProcess(replica, STOP_WITHIN_MS);
    const how = hasStopped ? "stopped" : `was killed after failing to stop within ${STOP_WITHIN_MS / 1000} s`;
    return `${replica.id} ${how} (process ${replica.pid})`;
  }));
  ignoreMissing(() => Deno.removeSync(clusterFilePath(dataDirectory)));
  return lines.join("\n");
}

/**
 * Claims the data directory before the cluster starts. Throws an error that says why the cluster cannot
 * start.
 */
export async function claimDirectory(setup: ClusterSetup, report: (line: string) => void): Promise<void> {
  const { dataDirectory, clusterCommand } = setup;
  const path = clusterFilePath(dataDirectory);
  const cluster = findCluster(dataDirectory);
  const { file, supervisor } = cluster;
  if (file && supervisor) {
    const ways = `see ${clusterCommand} status, or stop it: ${clusterCommand} stop; ` +
      `to start replicas that are down: ${clusterCommand} start`;
    refuse(`a cluster is already running here (supervisor ${supervisor.pid}, ${shortPath(path)}); ${ways}`);
  }
  if (cluster.replicas.length > 0) refuse(leftoverText(cluster, setup));
  await createDirectory(dataDirectory);
  if (file) report(`removed ${shortPath(path)} of supervisor ${file.supervisor.pid}, which has exited`);
  ignoreMissing(() => Deno.removeSync(path));
  refuse(...addressProblems(setup));
  // Use `createNew`. Why: another command may have created the file in the meantime.
  await Deno.writeTextFile(path, "", { createNew: true, mode: 0o600 })
    .catch(() =>
      refuse(`another command is starting a cluster here, or ${shortPath(path)} cannot be written`)
    );
}

/** Creates a directory for a cluster. On failure, throws an error that suggests a fix. */
export async function createDirectory(directory: string): Promise<void> {
  const way = "start the cluster in a writable directory";
  await makeDirectory(directory).catch(({ message }) =>
    refuse(`cannot create the directory ${shortPath(directory)}: ${message}; ${way}`)
  );
}

function refuse(...obstacles: string[]): void {
  if (obstacles.length > 0) throw new Error(obstacles.map((line) => `cannot start: ${line}`).join("\n"));
}

/** The reasons why replicas cannot or must not listen on their addresses. */
function addressProblems({ config, configFile }: ClusterSetup): string[] {
  const file = shortPath(configFile);
  const open = openAddressProblem(config);
  if (open !== undefined) {
    const way = `set addresses such as 127.0.0.1 in ${file}, or set a secret of at least 16 characters there`;
    return [`${open}; all replicas run on this machine: ${way}`];
  }
  const problem = (id: string, key: string, place?: { host: string; port: number }): string[] => {
    const why = place && whyTaken(place.host, place.port);
    if (why === undefined) return [];
    const name = key === "http" ? `${id} (http)` : id;
    return [
      `${
        placeText(place!)
      } of ${name} ${why}; unless you can free it, set another ${key} for ${id} in ${file}`,
    ];
  };
  return config.members.flatMap((member) => [
    ...problem(member.id, "address", member),
    ...problem(member.id, "http", member.http),
  ]);
}

/**
 * Removes the data directories of the `named` replicas, or else the data and logs of all. Returns a report for the
 * user. Throws if the data is in use.
 */
export async function clean(
  { dataDirectory, config, clusterCommand }: ClusterSetup,
  named: readonly string[],
): Promise<string> {
  const { supervisor, replicas } = findCluster(dataDirectory);
  const isAll = named.length === 0;
  if (isAll ? supervisor || replicas.length > 0 : replicas.some(({ id }) => named.includes(id))) {
    const stop = [clusterCommand, "stop", ...named].join(" ");
    throw new Error(`nothing was removed: replicas are running here; stop them first: ${stop}`);
  }
  const ids = isAll ? config.members.map(({ id }) => id) : named;
  for (const directory of ids.map((id) => join(dataDirectory, id))) {
    if (!await isInUse(directory)) continue;
    throw new Error(`nothing was removed: another process uses ${shortPath(directory)}`);
  }
  // For replica r1, matches `r1.log` and `r1.2026-01-31…` (old data from `replica --rebuild`), but not `r12`.
  const isOurs = (name: string): boolean =>
    ["supervisor.log", "cluster.json"].includes(name) || ids.some((id) => `${name}.`.startsWith(`${id}.`));
  let names: string[] = [];
  ignoreMissing(() => names = [...Deno.readDirSync(dataDirectory)].map(({ name }) => name).sort());
  const paths = names.filter((name) => isAll ? isOurs(name) : named.includes(name)).map((name) =>
    join(dataDirectory, name)
  );
  for (const path of paths) await Deno.remove(path, { recursive: true });
  if (paths.length === names.length) ignoreMissing(() => Deno.removeSync(dataDirectory));
  return paths.map((path) => `removed ${shortPath(path)}`).join("\n") ||
    `nothing to remove in ${shortPath(dataDirectory)}`;
}

/** Whether a replica uses this data directory, or `verify` or `dump` reads it. */
export async function isInUse(directory: string): Promise<boolean> {
  using file = await Deno.open(join(directory, "LOCK"), { read: true, write: true }).catch(() => null);
  const isExclusive = true;
  return file !== null && !await file.tryLock(isExclusive);
}
