/**
 * Locks the data directory of a replica, and checks periodically that the directory still exists.
 * @module
 */
import type { ClusterConfig } from "../config/cluster.ts";
import { modeAdvice, replicaAccount } from "../config/file/mode_advice.ts";
import { isOpenToOthers, modeText } from "../config/file/secret.ts";
import { type ConfigurationStart, startKeysProblem } from "../replica/configuration/configuration_start.ts";
import type { Engine } from "../storage/engine.ts";
import { DirectoryError } from "../storage/identity.ts";
import type { Log } from "../ports.ts";
import { LOCK_FILE } from "../storage/identity.ts";
import type { Repeat } from "../transport/repeat.ts";
import { DenoDisk, type DirectoryLostError } from "./deno_disk.ts";

/** Interval between two checks of the directory. */
const CHECK_MS = 1000;

/** Another process has locked the directory. */
export class DirectoryInUseError extends Error {
  override readonly name = "DirectoryInUseError";
}

/** Opens and locks a data directory. */
export async function openLockedDisk(directory: string): Promise<DenoDisk> {
  const disk = await DenoDisk.open(directory);
  if (await disk.lock(LOCK_FILE)) return disk;
  throw new DirectoryInUseError(
    `the data directory ${directory} is in use by another replica; stop it, or choose another directory with --data`,
  );
}

/** Warns if the mode of the directory gives other users access. */
export async function warnOfLooseMode(directory: string, log: Log): Promise<void> {
  const found = await Deno.stat(directory);
  if (!isOpenToOthers(found)) return;
  const advice = modeAdvice(directory, found, replicaAccount(directory));
  log.write("warn", `other users have access to the data directory; ${advice}`, {
    data: directory,
    mode: modeText(found),
  });
}

/**
 * Checks the directory periodically and calls `onLost` once if the directory is lost. The returned function
 * stops the checks.
 */
export function watchDirectory(
  disk: DenoDisk,
  repeat: Repeat,
  onLost: (loss: DirectoryLostError) => void,
): () => void {
  let isStopped = false;
  let mayCheck = true;
  const stop = repeat(CHECK_MS, async () => {
    // Skip this check if the previous one has not ended, so that checks do not pile up when the disk hangs.
    if (!mayCheck) return;
    mayCheck = false;
    const loss = await disk.findLoss();
    if (loss === undefined) mayCheck = true;
    else if (!isStopped) onLost(loss);
  });
  return () => {
    isStopped = true;
    stop();
  };
}

/**
 * Checks that each stored keyspace has the same kind (mode, key type, siblings) as in the configuration. If the cluster
 * file has pending edits of members, keyspaces or placement, checks against that file too. Throws `DirectoryError`.
 */
export function checkKeys(
  engine: Engine,
  config: ClusterConfig,
  start: ConfigurationStart | undefined,
): void {
  const problem = startKeysProblem(engine.reader, config, start);
  if (problem !== undefined) throw new DirectoryError(problem);
}
