/** Starts a cluster on this machine, and runs the verbs that control it. @module */
import { join } from "@std/path";
import { requirePrivateSecret } from "../../start/private_secret.ts";
import { placeText } from "../../config/cluster.ts";
import { UsageError } from "../text/arguments.ts";
import { writeAll, writeNote } from "../text/output.ts";
import { formatTable } from "../text/table.ts";
import { cleanWithPointer } from "./clean_moved.ts";
import { askSupervisor } from "./control.ts";
import {
  type ClusterSetup,
  elsewhereText,
  endLeftovers,
  findCluster,
  leftoverText,
  replicaDirectories,
  unknownUserText,
} from "./data_directory.ts";
import { followLogs, mergedLines } from "./log_file.ts";
import { shortPath } from "./program.ts";
import { printStatusObject } from "./status.ts";
import { logPrinter, supervise, SUPERVISE_VERB, superviseInBackground } from "./supervisor.ts";

const LOG_LINES = 100;

/** The verbs, with their arguments and a short description. */
export const CLUSTER_VERBS: Readonly<Record<string, readonly [names: string, help: string]>> = {
  status: ["", "show each replica, its process and its state"],
  logs: ["[r2]", `show the last ${LOG_LINES} log lines; with -f, also show new lines`],
  directory: ["", "print the directory that has the data and the logs"],
  stop: ["[r2]", "stop the named replicas, or else all replicas and the supervisor"],
  start: ["[r2]", "start replicas that are not running"],
  restart: ["r2", "stop and start, one replica after another"],
  kill: ["r2", "send SIGKILL to simulate a crash"],
  pause: ["r2", "stop the process with SIGSTOP: the other replicas see a dead replica"],
  resume: ["r2", "continue a paused replica (SIGCONT)"],
  clean: ["[r2]", "remove the data of the named replicas, or else all data and logs; stop them first"],
};

/** A parsed command line, without the flags that select the cluster. */
export interface ClusterWords {
  /** The verb to run; undefined if the command starts the cluster. */
  readonly verb: string | undefined;
  /** Ids of replicas. */
  readonly names: readonly string[];
  /** What `restart` adds to the command of each replica. */
  readonly startFlags: readonly string[];
  /** Whether a command without a verb starts the cluster in the background. */
  readonly isDetached: boolean;
  /** Whether `logs` also shows new lines. */
  readonly isFollowing: boolean;
  /** Whether `status` prints one JSON object, and nothing else. */
  readonly isJson: boolean;
}

/** Starts the cluster or runs a verb. Throws `UsageError`, or an error with a message for the user. */
export async function clusterCommand(
  setup: ClusterSetup,
  { verb, names, startFlags, isDetached, isFollowing, isJson }: ClusterWords,
): Promise<void> {
  if (verb === undefined && isDetached) return await superviseInBackground(setup);
  if (verb === undefined) return await supervise(setup, { isDetached: false });
  if (verb === SUPERVISE_VERB) return await supervise(setup, { isDetached: true });
  const ids = [...new Set(names)];
  checkWords(setup, verb, ids);
  if (verb === "logs") return await showLogs(setup, ids, { isFollowing });
  if (verb === "directory") return print(setup.dataDirectory);
  if (verb === "clean") return print(await cleanWithPointer(setup, ids));
  await control(setup, verb, ids, { startFlags, isJson });
}

function print(text: string): void {
  writeAll(Deno.stdout, `${text}\n`);
}

function checkWords({ config, clusterCommand }: ClusterSetup, verb: string, ids: readonly string[]): void {
  const known = config.members.map(({ id }) => id);
  const unknown = ids.find((id) => !known.includes(id));
  if (unknown !== undefined) throw new UsageError(`no replica "${unknown}"; there are ${known.join(", ")}`);
  if (verb === "directory" && ids.length > 0) throw new UsageError("directory takes no replica");
  const needsNames = /^\w/.test(CLUSTER_VERBS[verb]![0]);
  if (needsNames && ids.length === 0) {
    throw new UsageError(
      `${verb} needs one or more of ${known.join(", ")}: ${clusterCommand} ${verb} ${known[0]}`,
    );
  }
}

/**
 * Sends a verb to the supervisor. If the supervisor or its `cluster.json` is missing, only `start` and `stop`
 * of the whole cluster can succeed.
 */
async function control(
  setup: ClusterSetup,
  verb: string,
  ids: readonly string[],
  { startFlags, isJson }: Pick<ClusterWords, "startFlags" | "isJson">,
): Promise<void> {
  const { dataDirectory, configFile, config, clusterCommand } = setup;
  const cluster = findCluster(dataDirectory, { isThorough: verb === "stop", configFile });
  const { file, supervisor, replicas } = cluster;
  if (file && supervisor) {
    if (isJson) return printStatusObject(await askSupervisor(file, verb, ...ids, "--json"));
    if (setup.isPrivate && config.secret === undefined) {
      throw new Error(`the running cluster has no secret; stop it first: ${clusterCommand} stop`);
    }
    if (setup.isInsecure) {
      throw new Error(
        `a running cluster keeps the flags of its start; leave out --insecure, or stop it first: ${clusterCommand} stop`,
      );
    }
    if (file.configFile !== configFile) {
      writeNote(`the cluster in ${shortPath(dataDirectory)} was started from ${file.configFile}`);
    }
    // Check the secret before stopping anything. Otherwise a restart would stop a replica that then refuses to
    // start.
    if (verb === "restart" || verb === "start") requirePrivateSecret(config, configFile);
    // To restore several replicas, stop all of them before starting any. Otherwise a restored replica could learn from
    // a peer that is still running that it has missed deletes whose tombstones are gone. The replica would then be left
    // out of the cluster again, because it may still have the deleted values.
    const isRestore = startFlags.includes("--restore") && ids.length > 1;
    // If the stop fails, only print the error: an unclean exit must not keep the replicas down, and any other
    // cause makes the restart below fail too.
    if (isRestore) await askSupervisor(file, "stop", ...ids).then(print, (error) => writeNote(error.message));
    // An ordinary restart takes one replica at a time, so that the rest of the cluster keeps answering.
    const batches = verb === "restart" && !isRestore ? ids.map((id) => [id]) : [ids];
    for (const batch of batches) print(await askSupervisor(file, verb, ...batch, ...startFlags));
  } else if (replicas.length > 0) {
    if (verb === "stop" && ids.length === 0) {
      print(await endLeftovers(dataDirectory, cluster));
      const unknown = unknownUserOf(setup);
      if (unknown !== undefined) throw new Error(unknown);
      return;
    }
    const pidOf = (id: string): string => String(replicas.find((replica) => replica.id === id)?.pid ?? "-");
    const rows = config.members.map((member) => [member.id, placeText(member), pidOf(member.id)]);
    if (verb === "status" && !isJson) print(formatTable([["id", "address", "pid"], ...rows]).join("\n"));
    throw new Error(leftoverText(cluster, setup));
  } else if (verb === "start" && ids.length === 0) {
    // Without a supervisor, `start` starts the whole cluster.
    await superviseInBackground(setup);
  } else {
    const stale = file ? ` (the last supervisor, process ${file.supervisor.pid}, has exited)` : "";
    throw new Error(
      await elsewhereText(cluster, setup) ?? unknownUserOf(setup) ??
        `no cluster is running in ${shortPath(dataDirectory)}${stale}; start one: ${clusterCommand} -d`,
    );
  }
}

function unknownUserOf(setup: ClusterSetup): string | undefined {
  return replicaDirectories(setup).flatMap((each) => unknownUserText(each) ?? []).join("\n") || undefined;
}

async function showLogs(
  { config, dataDirectory }: ClusterSetup,
  ids: readonly string[],
  { isFollowing }: { isFollowing: boolean },
): Promise<void> {
  const all = config.members.map(({ id }) => id);
  const logs = (ids.length === 0 ? all : ids).map((id) => ({ id, path: join(dataDirectory, `${id}.log`) }));
  const show = logPrinter(all, print);
  if (isFollowing) followLogs(logs, show);
  const lines = mergedLines(logs, LOG_LINES);
  lines.forEach(show);
  if (isFollowing) return await new Promise<never>(() => {});
  if (lines.length === 0) writeNote(`there are no logs in ${shortPath(dataDirectory)}`);
}
