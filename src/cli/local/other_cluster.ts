/**
 * Messages that point to the local clusters that this account runs in other directories. They only say how to
 * reach or stop such a cluster, and leave the decision to the user.
 *
 * @module
 */
import { existsSync } from "node:fs";
import {
  findOwnCluster,
  findOwnClusterAt,
  flagsOf,
  type OwnPaths,
  startDirectoryOf,
} from "../cluster/own_cluster.ts";
import { missingFileText } from "./missing_file.ts";

/** The error for a verb in a directory without a cluster file. `typed` is the command without its verb. */
export async function noClusterText(typed: string): Promise<string> {
  const own = await findOwnCluster();
  const none = `there is no cluster here; start one: ${typed} -d`;
  if (own === undefined) return none;
  if (!own.isInParent) return `${none}\n${otherClusterText(own, typed)}`;
  if (!existsSync(own.file)) return await missingFileText(own, typed);
  return `your cluster runs in ${startDirectoryOf(own.file)}; to reach it from here, add ${flagsOf(own)}`;
}

/** Says how to stop the cluster that has one of these addresses; undefined if this account runs none. */
export async function portHolderText(
  addresses: readonly string[],
  { configFile, typed }: { readonly configFile: string; readonly typed: string },
): Promise<string | undefined> {
  const holder = await findOwnClusterAt(addresses, { except: configFile });
  return holder && otherClusterText(holder, typed, "has the usual ports, and runs");
}

function otherClusterText(cluster: OwnPaths, typed: string, state = "runs"): string {
  return `Another cluster of yours ${state} in ${startDirectoryOf(cluster.file)}. ` +
    `If you no longer need it, stop it, which keeps its data: ${typed} ${flagsOf(cluster)} stop`;
}
