/**
 * What `quartet replica --local` has recorded about a cluster file: its owner, other ports, and the secret of
 * `--private`. Replicas, commands and the library read the record with the file, which may be tracked or read-only.
 * @module
 */
import { basename, dirname, join, resolve } from "@std/path";
import { splitAddress } from "../../base/address.ts";
import { contentHash, memberTables } from "../agreed.ts";
import { type ClusterConfig, isLoopback, parseClusterConfig, placeText } from "../cluster.ts";
import { isSameMark, type LocalMark, type Sender } from "../local.ts";
import { attempt } from "../../base/attempt.ts";
import { ifPermitted } from "../../base/permission.ts";

/** Disk format: fields may only be added. */
export interface LocalRecord extends Omit<LocalMark, "file"> {
  /** The directory that has the data directories of the replicas. */
  readonly data: string;
  /** The addresses that replace those of the file. Present, perhaps empty, once a start has moved the ports. */
  readonly moved?: Readonly<Record<string, string>> | undefined;
}

export const RECORD_FILE = "local.json";
export const SECRET_FILE = "secret";

/** The directories for the record of a cluster file. The one in the user's home serves if the other is read-only. */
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

/** See `LocalMark.account`. Undefined if the runtime does not tell it. */
export function ownAccount(): string | undefined {
  if (Deno.build.os === "windows") return variable("USERNAME");
  return ifPermitted({ name: "sys", kind: "uid" }, () => Deno.uid()?.toString());
}

/** Other machines rely on the addresses in any other file, so such a file has no record. */
export function isOnLoopback({ members }: ClusterConfig): boolean {
  return members.every(({ host }) => isLoopback(host));
}

/** Applies the record of the cluster file at `path`. `hasSecret` says whether the file or the environment sets one. */
export function withRecord(
  config: ClusterConfig,
  path: string,
  { hasSecret, isOwnOnly }: { readonly hasSecret: boolean; readonly isOwnOnly: boolean },
): ClusterConfig {
  if (!isOnLoopback(config)) return config;
  const found = findRecord(path);
  const own = ownAccount() ?? attempt(() => Deno.statSync(path).uid?.toString());
  if (found === undefined || (isOwnOnly && found.record.account !== own)) {
    // The file may be a copy that an application uses to reach its owner's cluster.
    const isStranger = ({ local }: Sender): boolean =>
      local !== undefined && local.account !== (own ?? local.account);
    return hasSecret ? config : { ...config, local: { account: own, chosen: [], isStranger } };
  }
  const { directory, record: { user, account, generation, data, moved } } = found;
  const mark = { user, account, generation, file: realFile(path) };
  const { members, content } = withMoved(config, moved);
  const isStranger = (sender: Sender): boolean => {
    if (sender.local !== undefined) return !isSameMark(sender.local, mark);
    // A replica has no mark if it runs an earlier release, or was started by hand with another file.
    const isAdded = !members.some(({ id }) => id === sender.id);
    return !hasSecret && !isAdded && sender.account !== account && !hasDirectoryIn(data, sender);
  };
  const secretFile = join(directory, SECRET_FILE);
  const isPrivate = !hasSecret && attempt(() => Deno.statSync(secretFile)) !== undefined;
  return {
    ...config,
    members,
    content,
    local: { mark, chosen: moved ? members : [], isStranger },
    ...(isPrivate && { secretFile }),
  };
}

/** To the replicas, other ports are an edit of the file, on which they agree like on any other. */
function withMoved(config: ClusterConfig, moved: LocalRecord["moved"]): ClusterConfig {
  if (moved === undefined) return config;
  const movedTo = (address: unknown): unknown => moved[placeText(splitAddress(String(address)))] ?? address;
  const replica = memberTables(config.content).map((table) => ({
    ...table,
    address: movedTo(table.address),
    ...(table.http !== undefined && { http: movedTo(table.http) }),
  }));
  const parsed = parseClusterConfig({ ...config.content, replica });
  // A later edit may collide with a moved port. The next start chooses again.
  return parsed.ok ? parsed.value : config;
}

function hasDirectoryIn(data: string, { id, epoch }: Sender): boolean {
  return ifReadable(data, () => Deno.readTextFileSync(join(data, id, "identity")))?.includes(`"${epoch}"`) ??
    false;
}

/** Resolves links only in the directory, because everybody's file may be a link to the same one. */
export function realFile(path: string): string {
  const directory = resolve(dirname(path));
  return join(ifReadable(directory, () => Deno.realPathSync(directory)) ?? directory, basename(path));
}

export function ifReadable<T>(path: string, action: () => T): T | undefined {
  return ifPermitted({ name: "read", path }, action);
}

function variable(name: string): string | undefined {
  return ifPermitted({ name: "env", variable: name }, () => Deno.env.get(name));
}
