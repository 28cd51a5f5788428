/**
 * The interface through which the startup checks access a replica's machine, which may be real or simulated.
 * @module
 */
import { join } from "@std/path";
import type { Caller } from "../client/caller.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import type { Disk } from "../ports.ts";
import { memberCaller } from "../host/member_client.ts";
import { ReadOnlyDisk } from "../host/read_only_disk.ts";
import { isOfProcess, unlessMissing, UnreadableError } from "../host/unreadable.ts";
import { CorruptionError } from "../storage/corruption.ts";
import { IDENTITY_FILES, IDENTITY_FORMAT, type Owner, parseOwner } from "../storage/identity.ts";
import { readSealed } from "../storage/sealed_file.ts";

export interface Site {
  /** The path of the data directory, for messages. */
  readonly directory: string;
  /** The data directory, for reading only. `list` throws if the directory is missing. */
  readonly disk: Disk;
  /** Creates a client for the members of `config`. Close it after use. */
  callerOf(config: ClusterConfig): Caller;
}

export function siteAt(directory: string): Site {
  return { directory, disk: new ReadOnlyDisk(directory), callerOf: memberCaller };
}

/** The names of the files; undefined if the directory is missing. Throws `UnreadableError`. */
export function namesAt({ directory, disk }: Site): Promise<string[] | undefined> {
  return unlessMissing(disk.list(), directory);
}

/**
 * Converts an error from reading a file to an `UnreadableError`. Returns undefined if the file could be read, but
 * its content is damaged.
 */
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
 * Returns normally if `thrown` means that the file is lost, through damage or a failing disk. `--rebuild` exists
 * for these cases, and may go on. Throws `UnreadableError` if the read has failed for another reason, such as
 * denied access, because the file may then be intact.
 */
export function requireLost(site: Site, thrown: unknown, file?: string): undefined {
  const unreadable = unreadableAt(site, thrown, file);
  if (unreadable !== undefined && isOfProcess(unreadable.cause)) throw unreadable;
}

/**
 * The owner that the directory's identity files name. Undefined if all these files are missing or damaged; opening
 * the store reports that later. Throws `UnreadableError`.
 */
export async function ownerAt(site: Site): Promise<Owner | undefined> {
  const names = await namesAt(site) ?? [];
  for (const file of IDENTITY_FILES.filter((name) => names.includes(name))) {
    const sealed = await readSealed(site.disk, file, "identity", IDENTITY_FORMAT)
      .catch((cause) => requireLost(site, cause, file));
    const owner = sealed && parseOwner(file, sealed);
    if (owner?.ok) return owner.value;
  }
}
