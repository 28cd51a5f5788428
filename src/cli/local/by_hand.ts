/**
 * Finds and controls the replicas of a local cluster that a user has started with `quartet replica --id ID`.
 *
 * The command line alone does not identify a replica, because a shell or `timeout` that runs the replica has the
 * same words in its own command line. So the process must also have the lock file of a data directory open. On
 * Windows the open files of a process cannot be listed, so no replica is found there.
 *
 * @module
 */
import { basename, join, resolve } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { until } from "../../client/clock.ts";
import { REAL_CLOCK } from "../../client/real_clock.ts";
import { realFile } from "../../config/file/local_record.ts";
import { LOCK_FILE } from "../../storage/identity.ts";
import { DEFAULT_FILE, LOCAL_FILE } from "../cluster/default_file.ts";
import { hasOpen, isOwnAndNear, openPaths, workingDirectoryOf } from "./open_files.ts";
import { endProcess, isRunning, type ListedProcess, listProcesses, type OsProcess } from "./os_process.ts";
import { STOP_WITHIN_MS } from "./replica_process.ts";

export const SIGNALS = { kill: "SIGKILL", pause: "SIGSTOP", resume: "SIGCONT" } as const;
export type SignalVerb = keyof typeof SIGNALS;

export type ListedReplica = ListedProcess & { readonly id: string };

/** The replicas of a cluster file whose data directory is in `dataDirectory`, except the `known` ones. */
export function replicasIn(
  dataDirectory: string,
  configFile: string,
  known: readonly OsProcess[],
): ListedReplica[] {
  if (Deno.build.os === "windows") return [];
  return listReplicas().filter((replica) =>
    !known.some(({ pid }) => pid === replica.pid) &&
    hasOpen(replica.pid, join(dataDirectory, replica.id, LOCK_FILE)) && runsFrom(replica, configFile)
  );
}

/** The replicas that this account runs from a cluster file, wherever their data is. Finds them only on Linux. */
export function replicasOfFile(configFile: string): ListedReplica[] {
  if (Deno.build.os !== "linux") return [];
  return listReplicas().filter((replica) =>
    isOwnAndNear(replica.pid) && runsFrom(replica, configFile) &&
    openPaths(replica.pid).some((path) => basename(path) === LOCK_FILE)
  );
}

/** The processes whose command lines start a replica. */
function listReplicas(): ListedReplica[] {
  return listProcesses().flatMap((process) => {
    const [, id] = / replica (?:.* )?--id[ =](\S+)/.exec(process.command) ?? [];
    return id === undefined || / --check( |$)/.test(process.command) ? [] : [{ id, ...process }];
  });
}

function runsFrom({ pid, command }: ListedProcess, configFile: string): boolean {
  const directory = workingDirectoryOf(pid);
  if (directory === undefined) return false;
  const [, given] = / replica (?:.* )?--config[ =](.+?)(?: --|$)/.exec(command) ?? [];
  const hasDefault = attempt(() => Deno.lstatSync(join(directory, DEFAULT_FILE))) !== undefined;
  const path = resolve(directory, given ?? (hasDefault ? DEFAULT_FILE : LOCAL_FILE));
  return realFile(path) === realFile(configFile);
}

/** Stops a replica that is no child of this process. Returns a line for the user. */
export async function stopReplica(replica: OsProcess & { readonly id: string }): Promise<string> {
  const hasStopped = await endProcess(replica, STOP_WITHIN_MS);
  const how = hasStopped ? "stopped" : `was killed after failing to stop within ${STOP_WITHIN_MS / 1000} s`;
  return `${replica.id} ${how} (process ${replica.pid})`;
}

export function isPaused({ state }: ListedProcess): boolean {
  return state.startsWith("T");
}

/** Sends the signal for `verb` to the replica. After `kill` and `pause`, waits until the signal has taken effect. */
export async function signalReplica(replica: ListedReplica, verb: SignalVerb): Promise<void> {
  const { id, pid } = replica;
  if (verb === "pause" && isPaused(replica)) throw new Error(`${id} is paused, not ready`);
  if (verb === "resume" && !isPaused(replica)) throw new Error(`${id} is running, not paused`);
  if (isRunning(replica)) Deno.kill(pid, SIGNALS[verb]);
  if (verb === "resume") return;
  const isDone = (): boolean =>
    !isRunning(replica) || (verb === "pause" && listProcesses(pid).some(isPaused));
  await until({ clock: REAL_CLOCK, everyMs: 20, withinMs: Infinity }, isDone);
}
