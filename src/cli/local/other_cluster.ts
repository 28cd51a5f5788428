/**
 * Messages that point to the local clusters that this account runs in other directories. They only say how to
 * reach or stop such a cluster, and leave the decision to the user. A start that is refused for such a cluster also
 * leaves a note for the project's clients.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { dirname, join } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { shellWord } from "../../base/shell_word.ts";
import { Connection } from "../../client/connection.ts";
import { type HostAndPort, type Member, placeText } from "../../config/cluster.ts";
import { ownAccount, realFile } from "../../config/file/local_record.ts";
import { refusalNotes } from "../../config/file/refused_start.ts";
import type { Sender } from "../../config/local.ts";
import {
  findOwnCluster,
  findOwnClusterAt,
  flagsOf,
  type OwnPaths,
  startDirectoryOf,
} from "../cluster/own_cluster.ts";
import type { ClusterSetup } from "./data_directory.ts";
import { missingFileText } from "./missing_file.ts";
import { isGuest } from "./data_pointer.ts";
import { placesOf } from "./ports.ts";

const HELLO_WITHIN_MS = 1000;

type Start = Pick<ClusterSetup, "configFile" | "bareCommand" | "dataDirectory">;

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

/**
 * The reason to refuse other ports if a cluster of this account has those of `members`; otherwise undefined. Another
 * account's cluster would refuse this project's programs, but the account's own would let them overwrite its keys.
 * With a reason, leaves the note that keeps them from doing so, unless the other cluster may be this project's too.
 */
export async function refuseOwnPorts(setup: Start, members: readonly Member[]): Promise<string | undefined> {
  const holder = await findOwnClusterAt(placesOf(members).map(placeText), { except: setup.configFile });
  const problem = await ownPortsProblem(setup, members, holder);
  const isSibling = holder !== undefined && dirname(holder.file) === dirname(realFile(setup.configFile));
  const mayBeHost = holder === undefined && isGuest(setup.dataDirectory);
  if (problem === undefined || isSibling || mayBeHost) return problem;
  for (const note of refusalNotes(setup.configFile)) {
    if (!attempt(() => writeRefusalNote(note, members))) continue;
    return `${problem}\nUntil this cluster starts, commands and programs here send nothing to its ports. ` +
      `To undo that: rm ${shellWord(note)}`;
  }
  return problem;
}

function writeRefusalNote(note: string, members: readonly Member[]): true {
  const directory = dirname(note);
  Deno.mkdirSync(directory, { recursive: true, mode: 0o755 });
  Deno.writeTextFileSync(join(dirname(directory), ".gitignore"), "*\n");
  Deno.writeTextFileSync(note, placesOf(members).map(({ port }) => port).join(" "));
  return true;
}

async function ownPortsProblem(
  { bareCommand }: Start,
  members: readonly Member[],
  holder: OwnPaths | undefined,
): Promise<string | undefined> {
  const harm = "has the ports of this cluster, and would get the requests of this project's programs";
  const other = "To run both, add --other-ports, and give your programs the addresses that the start prints.";
  if (holder !== undefined) {
    return `your cluster in ${startDirectoryOf(holder.file)} ${harm}.\n` +
      `Stop it, which keeps its data: ${bareCommand} ${flagsOf(holder)} stop\n${other}`;
  }
  const areOwn = await Promise.all(members.map(isOwnReplica));
  const place = members.find((_, index) => areOwn[index]);
  return place && `your replica on ${placeText(place)} ${harm}; stop it where you have started it.\n${other}`;
}

/** Whether a replica of this account answers at an address. This also finds one that was started by hand. */
async function isOwnReplica({ host, port }: HostAndPort): Promise<boolean> {
  let account: string | undefined;
  const onHello = (hello: Sender): void => {
    account = hello.local?.account ?? hello.account;
  };
  const connection = await Connection.open({ host, port, timeoutMs: HELLO_WITHIN_MS, onHello }).catch(() =>
    undefined
  );
  connection?.close();
  return account !== undefined && account === ownAccount();
}

function otherClusterText(cluster: OwnPaths, typed: string, state = "runs"): string {
  return `Another cluster of yours ${state} in ${startDirectoryOf(cluster.file)}. ` +
    `If you no longer need it, stop it, which keeps its data: ${typed} ${flagsOf(cluster)} stop`;
}
