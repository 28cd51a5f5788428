/** What the checks before the start of a replica see of its machine: a real one, or a simulated one. @module */
import { join } from "@std/path";
import type { Caller } from "../client/caller.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { Disk } from "../ports.ts";
import { memberCaller } from "../host/member_client.ts";
import { ReadOnlyDisk } from "../host/read_only_disk.ts";
import { isOfProcess, unlessMissing, UnreadableError } from "../host/unreadable.ts";
import { CorruptionError } from "../storage/corruption.ts";

export interface Site {
  /** The path of the data directory, for messages. */
  readonly directory: string;
  /** Only read. `list` throws if the directory is missing. */
  readonly disk: Disk;
  /** A client of these members, which the caller closes. */
  callerOf(config: ClusterConfig): Caller;
}

export function siteAt(directory: string): Site {
  return { directory, disk: new ReadOnlyDisk(directory), callerOf: memberCaller };
}

/** The names of the files; undefined if the directory is missing. Throws `UnreadableError`. */
export function namesAt({ directory, disk }: Site): Promise<string[] | undefined> {
  return unlessMissing(disk.list(), directory);
}

/** The refusal for what reading a file has thrown; undefined if the file was read, and is damaged. */
export function unreadableAt(
  { directory }: Site,
  thrown: unknown,
  file?: string,
): UnreadableError | undefined {
  if (thrown instanceof UnreadableError) return thrown;
  const cause = thrown instanceof CorruptionError ? thrown.cause : thrown;
  if (cause === undefined) return undefined;
  const name = file === undefined ? `a file in ${directory}` : join(directory, file);
  const wayOut = "start with --rebuild to refill the directory from the other replicas";
  return new UnreadableError({ name, directory, wayOut }, cause);
}

/**
 * For the checks of `--rebuild`, which is the way out for damage and for a failing disk. Throws `UnreadableError` if
 * reading has failed for another reason, such as denied access, because the file may then be intact.
 */
export function requireLost(site: Site, thrown: unknown, file?: string): undefined {
  const unreadable = unreadableAt(site, thrown, file);
  if (unreadable !== undefined && isOfProcess(unreadable.cause)) throw unreadable;
}
