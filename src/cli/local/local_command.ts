/**
 * `quartet replica --local`: starts and controls a cluster on this machine. Without `cluster.toml` and
 * `--config`, the directory `quartet-local` contains the cluster file and the data.
 * @module
 */
import { dirname, join, resolve } from "@std/path";
import { counted } from "../../base/counted.ts";
import { type ClusterConfig, type Place, placeText } from "../../config/cluster.ts";
import { readConfigFile } from "../../config/file/config_file.ts";
import { DEFAULT_FILE, exists, LOCAL_FILE } from "../cluster/default_file.ts";
import { backupFrom, fileFromBackup } from "../cluster/file_from_backup.ts";
import { parseReplicaCount } from "../cluster/init.ts";
import { newClusterFile } from "../cluster/new_file.ts";
import { readStored } from "../replica/find_cluster.ts";
import { type Arguments, UsageError } from "../text/arguments.ts";
import { writeNote } from "../text/output.ts";
import { CLUSTER_VERBS, clusterCommand } from "./cluster_command.ts";
import { type ClusterSetup, createDirectory, findCluster, isInUse } from "./data_directory.ts";
import { runningProgram, typedPath, typedProgram } from "./program.ts";
import { SUPERVISE_VERB } from "./supervisor.ts";
import { siteAt } from "../replica/site.ts";

/** The flags that may be used with `--local`. */
const LOCAL_FLAGS: readonly string[] = ["local", "config", "detach", "follow", "from"];

/**
 * Runs `--local N` or `--local VERB [ID…]`. Resolves when the verb has finished or the cluster has stopped.
 * With `--detach`, resolves as soon as the cluster has started.
 *
 * Throws `UsageError`, or an error with a message for the user.
 */
export async function localCommand({ words, flags }: Arguments): Promise<void> {
  const foreign = [...flags.keys()].find((flag) => !LOCAL_FLAGS.includes(flag));
  if (foreign !== undefined) {
    throw new UsageError(`--local controls a whole cluster and cannot be used with --${foreign}`);
  }
  const word = flags.get("local")!;
  const count = countOf(word, words);
  const given = flags.get("config");
  const path = given ?? (await exists(DEFAULT_FILE) ? DEFAULT_FILE : LOCAL_FILE);
  const isOwn = path === LOCAL_FILE && given === undefined;
  const from = flags.get("from");
  if (from !== undefined && (!isOwn || await exists(path))) {
    throw new UsageError(
      `--from makes a new cluster, but ${path} describes one; leave out --from, or use an empty directory`,
    );
  }
  if (isOwn && !await exists(path)) {
    if (count === undefined) {
      throw new UsageError(`there is no cluster here; start one: ${typedProgram()} replica --local 3`);
    }
    const made = [count, { hasFaults: true }] as const;
    const text = from === undefined
      ? newClusterFile(...made)
      : fileFromBackup(await backupFrom(from), ...made);
    await createDirectory(dirname(path));
    await Deno.writeTextFile(path, text, { createNew: true });
  }
  const config = await configIn(path);
  if (count !== undefined && count !== config.members.length) {
    throw wrongCount(count, config, { path, isOwn });
  }
  const isStart = count !== undefined || word === "start" && words.length === 0;
  const setup = setupOf(path, given, config);
  const isMoved = isStart && isOwn && await movePorts(setup);
  await clusterCommand(isMoved ? setupOf(path, given, await configIn(path)) : setup, {
    verb: count === undefined ? word : undefined,
    names: words,
    isDetached: flags.has("detach"),
    isFollowing: flags.has("follow"),
  });
}

/** The number in `--local N`; undefined for a verb. */
function countOf(word: string, words: readonly string[]): number | undefined {
  if (word === SUPERVISE_VERB || Object.hasOwn(CLUSTER_VERBS, word)) return undefined;
  if (!/^[-+.\d]/.test(word)) {
    const verbs = Object.keys(CLUSTER_VERBS).join(" ");
    throw new UsageError(`--local ${word}: neither a number of replicas nor a verb; verbs: ${verbs}`);
  }
  const count = parseReplicaCount(word, "local");
  if (words.length === 0) return count;
  throw new UsageError(
    `--local ${word} starts a cluster and takes no arguments, but "${words[0]}" was given`,
  );
}

async function configIn(path: string): Promise<ClusterConfig> {
  const config = await readConfigFile(path);
  if (config.ok) return config.value;
  throw new UsageError(config.failure.join("\n       "));
}

function wrongCount(
  count: number,
  { members }: ClusterConfig,
  { path, isOwn }: { readonly path: string; readonly isOwn: boolean },
): UsageError {
  const directory = dirname(path);
  const start = `${typedProgram()} replica --local ${members.length}`;
  return new UsageError(
    isOwn
      ? `--local ${count}: the cluster in ${directory} has ${
        counted(members.length, "replica")
      }; start it with ${start}, or ` +
        `remove it with its data: rm -r ${directory}`
      : `--local ${count}: ${path} has ${
        counted(members.length, "replica")
      }; start the cluster with ${start}, or change the file`,
  );
}

function setupOf(path: string, given: string | undefined, config: ClusterConfig): ClusterSetup {
  const configFile = resolve(path);
  const forConfig = given === undefined ? "" : ` --config ${typedPath(configFile)}`;
  const typed = typedProgram();
  const program = runningProgram();
  const files = given === undefined ? [] : ["--config", configFile];
  return {
    config,
    configFile,
    dataDirectory: join(dirname(configFile), "data"),
    program,
    supervisor: [...program, "replica", ...files, "--local", SUPERVISE_VERB],
    clusterCommand: `${typed} replica${forConfig} --local`,
    startCommand: `${typed} replica${forConfig} --local ${config.members.length}`,
    clientCommand: `${typed} client${forConfig}`,
  };
}

/**
 * If other programs use any of the ports in the cluster file, replaces those ports with free ones and returns
 * true.
 *
 * Does nothing if replicas of this cluster are running, or if clients have changed the configuration, because
 * the edited file would undo their changes. Startup then fails and reports the ports that are in use.
 */
async function movePorts({ config: { members }, configFile, dataDirectory }: ClusterSetup): Promise<boolean> {
  const { supervisor, replicas } = findCluster(dataDirectory);
  if (supervisor !== undefined || replicas.length > 0) return false;
  for (const directory of members.map(({ id }) => join(dataDirectory, id))) {
    if (await isInUse(directory) || await isChangedByClients(directory)) return false;
  }
  const places = members.flatMap(({ host, port, http }) => [{ host, port }, ...(http ? [http] : [])]);
  const taken = places.filter(isTaken);
  if (taken.length === 0) return false;
  const used = new Set(places.map(placeText));
  let text = await Deno.readTextFile(configFile);
  for (const place of taken) {
    let free = place;
    while (used.has(placeText(free)) || isTaken(free)) free = { ...free, port: free.port + 1 };
    used.add(placeText(free));
    text = text.replaceAll(`"${placeText(place)}"`, `"${placeText(free)}"`);
  }
  await Deno.writeTextFile(`${configFile}.new`, text);
  await Deno.rename(`${configFile}.new`, configFile);
  const other = taken.length === 1 ? "another program uses" : "other programs use";
  writeNote(`${other} ${taken.map(placeText).join(", ")}; the replicas listen on other ports`);
  return true;
}

/** Whether the agreed configuration differs from the cluster file that was applied last. */
async function isChangedByClients(directory: string): Promise<boolean> {
  const stored = await readStored(siteAt(directory));
  return stored !== undefined &&
    JSON.stringify(stored.vote.chosen.value.content) !== JSON.stringify(stored.file);
}

function isTaken({ host, port }: Place): boolean {
  try {
    Deno.listen({ hostname: host, port }).close();
    return false;
  } catch (cause) {
    if (cause instanceof Deno.errors.AddrInUse) return true;
    throw cause;
  }
}
