/**
 * Reads the record that `quartet replica --local` keeps for a cluster file: the cluster's owner, any replacement
 * ports, and the place of its secret. These are stored apart from the cluster file, because that file may be
 * under version control or read-only. Replicas, commands and the library read the record together with the file.
 *
 * @module
 */
import { basename, dirname, join, resolve } from "@std/path";
import { splitAddress } from "../../base/address.ts";
import { contentHash, memberTables } from "../agreed.ts";
import { type ClusterConfig, isLoopback, parseClusterConfig, placeText } from "../cluster.ts";
import { isSameMark, type LocalMark, type Sender } from "../local.ts";
import { attempt } from "../../base/attempt.ts";
import { ifReadable, ownUid, variable } from "./state_directory.ts";

/** The content of `RECORD_FILE`. This is a disk format, so fields may only be added. */
export interface LocalRecord extends Omit<LocalMark, "file" | "private"> {
  /** The directory that has the data directories of the replicas. */
  readonly data: string;
  /**
   * Maps addresses in the cluster file to their replacements. Present once any start of the cluster has chosen other
   * ports than those in the file. It is empty if the cluster has returned to the file's ports, or if the new ports were
   * written into a generated cluster file.
   */
  readonly moved?: Readonly<Record<string, string>> | undefined;
}

export const RECORD_FILE = "local.json";
/** The secret itself, in the record of a test's cluster or of an earlier release. */
export const SECRET_FILE = "secret";
/** The path of the secret, which is in the account's state directory. */
export const SECRET_POINTER = "secret_path";

/** The file for the secret of the record in a directory. It does not exist if no start has made a secret. */
export function secretFileIn(directory: string): string {
  const inPlace = join(directory, SECRET_FILE);
  if (ifReadable(inPlace, () => Deno.statSync(inPlace)) !== undefined) return inPlace;
  const path = ifReadable(directory, () => Deno.readTextFileSync(join(directory, SECRET_POINTER)).trim());
  // Accept only a name that a start draws, because a start may remove the file.
  return path !== undefined && /[\\/]secrets[\\/][0-9a-f]{16}$/.test(path) ? path : inPlace;
}

/**
 * The two possible directories for the record of a cluster file: `beside` the file, and in the user's `home`. The
 * second is used if the first cannot be written.
 */
export function recordDirectories(path: string): { readonly beside: string; readonly home?: string } {
  const file = realFile(path);
  const home = variable(Deno.build.os === "windows" ? "USERPROFILE" : "HOME");
  return {
    beside: join(dirname(file), ".quartet", basename(file)),
    ...(home && { home: join(home, ".quartet", contentHash({ file })) }),
  };
}

export function findRecord(
  path: string,
): { readonly directory: string; readonly record: LocalRecord } | undefined {
  const { home, beside } = recordDirectories(path);
  for (const directory of home === undefined ? [beside] : [home, beside]) {
    const record = ifReadable(
      directory,
      () => JSON.parse(Deno.readTextFileSync(join(directory, RECORD_FILE))),
    );
    if (typeof record?.data === "string") return { directory, record };
  }
  return undefined;
}

/** The account of this process, as in `LocalMark.account`; undefined if the runtime does not report it. */
export function ownAccount(): string | undefined {
  if (Deno.build.os === "windows") return variable("USERNAME");
  return ownUid()?.toString();
}

/**
 * Whether all members have loopback addresses. Only such a cluster file gets a record: with any other file, other
 * machines rely on the addresses as written, so the ports must not move.
 */
export function isOnLoopback({ members }: ClusterConfig): boolean {
  return members.every(({ host }) => isLoopback(host));
}

/**
 * Applies the record of the cluster file at `path`: moves the ports, and adds the cluster's `LocalMark` and the secret
 * file of `--private`. `hasSecret` says whether the file or the environment already sets a secret.
 */
export function withRecord(
  config: ClusterConfig,
  path: string,
  { hasSecret, isOwnOnly }: { readonly hasSecret: boolean; readonly isOwnOnly: boolean },
): ClusterConfig {
  if (!isOnLoopback(config)) return config;
  const found = findRecord(path);
  const own = ownAccount() ?? attempt(() => Deno.statSync(path).uid?.toString());
  if (found === undefined || (isOwnOnly && found.record.account !== own)) {
    // No record says which local cluster belongs to this file, so reject only replicas of local clusters that other
    // accounts have started. A cluster of the same account must stay reachable: it may have been started from another
    // file, of which this file is an application's copy.
    const isStranger = ({ local }: Sender): boolean =>
      local !== undefined && local.account !== (own ?? local.account);
    return hasSecret ? config : { ...config, local: { account: own, chosen: [], isStranger } };
  }
  const { directory, record: { user, account, generation, data, moved } } = found;
  const secretFile = secretFileIn(directory);
  const isPrivate = !hasSecret && attempt(() => Deno.statSync(secretFile)) !== undefined;
  const mark = { user, account, generation, file: realFile(path), ...(isPrivate && { private: isPrivate }) };
  const { members, content } = withMoved(config, moved);
  const isStranger = (sender: Sender): boolean => {
    if (sender.local !== undefined) return !isSameMark(sender.local, mark);
    // The sender has no `LocalMark`, which would name its cluster's owner and file: it was started by hand from
    // another file. Accept it if a secret is set, if its id is not in the file (it was added later), if it runs under
    // the owner's account, or if its data directory is among those of this cluster.
    const isAdded = !members.some(({ id }) => id === sender.id);
    return !hasSecret && !isAdded && sender.account !== account && !hasDirectoryIn(data, sender);
  };
  return {
    ...config,
    members,
    content,
    local: { mark, chosen: moved ? members : [], isStranger, isPrivate },
    ...(isPrivate && { secretFile }),
  };
}

/**
 * Replaces the addresses in the configuration as `moved` says. The replicas treat the new ports as an edit of the
 * cluster file, and agree on it as on any other edit.
 */
function withMoved(config: ClusterConfig, moved: LocalRecord["moved"]): ClusterConfig {
  if (moved === undefined) return config;
  const movedTo = (address: unknown): unknown => moved[placeText(splitAddress(String(address)))] ?? address;
  const replica = memberTables(config.content).map((table) => ({
    ...table,
    address: movedTo(table.address),
    ...(table.http !== undefined && { http: movedTo(table.http) }),
  }));
  const parsed = parseClusterConfig({ ...config.content, replica });
  // Ignore the moved ports if they make the configuration invalid, as when a later edit of the file uses one of
  // them. The next start chooses new ports.
  return parsed.ok ? parsed.value : config;
}

function hasDirectoryIn(data: string, { id, epoch }: Sender): boolean {
  return ifReadable(data, () => Deno.readTextFileSync(join(data, id, "identity")))?.includes(`"${epoch}"`) ??
    false;
}

/**
 * The absolute path of a file, with links resolved in its directory but not in the file's own name. The cluster
 * files of several users may be links to one shared file, and must still count as different clusters.
 */
export function realFile(path: string): string {
  const directory = resolve(dirname(path));
  return join(ifReadable(directory, () => Deno.realPathSync(directory)) ?? directory, basename(path));
}
