/**
 * Keeps a replica of a private local cluster from serving without its secret.
 *
 * The secret file is loaded only if the cluster's record (`local.json`) can be read. A client
 * that misses the secret is merely refused. A replica that misses it would let everybody in, and so must not start.
 * @module
 */
import { join } from "@std/path";
import { advised, ProblemError } from "../base/problem.ts";
import type { ClusterConfig } from "../config/cluster.ts";
import {
  findRecord,
  isOnLoopback,
  ownAccount,
  RECORD_FILE,
  recordDirectories,
  secretFileIn,
} from "../config/file/local_record.ts";
import { ifReadable } from "../config/file/state_directory.ts";
import { isDenied, isMissing } from "../host/disk_error.ts";
import { UnreadableError } from "../host/unreadable.ts";

const WAY_OUT = "stop the cluster, and start it with quartet replica --local, which writes the file again";

export class DamagedRecordError extends ProblemError {}

/**
 * Throws `DamagedRecordError` or `UnreadableError` if the cluster has a secret file that could not be loaded.
 * `path` is the cluster file from which `config` was loaded.
 */
export function requirePrivateSecret(config: ClusterConfig, path: string): void {
  if (config.secret !== undefined || !isOnLoopback(config)) return;
  const { home, beside } = recordDirectories(path);
  const used = findRecord(path)?.directory;
  for (const directory of home === undefined ? [beside] : [home, beside]) {
    const isUsed = directory === used;
    // Ignore errors in looking for the secret in the home directory, unless the `local.json` in use is there. Most
    // home directories have no `local.json`, so an unreadable home directory should not prevent a start.
    const mayFail = directory === home && !isUsed;
    const problem = ifReadable(directory, () => problemIn(directory, { isUsed, mayFail }));
    if (problem !== undefined) throw problem;
    if (isUsed) return;
  }
}

/**
 * Why the secret file in the directory was not loaded. Undefined if this account has no secret file there, or if the
 * directory has no `local.json`.
 */
function problemIn(
  directory: string,
  { isUsed, mayFail }: { readonly isUsed: boolean; readonly mayFail: boolean },
): ProblemError | undefined {
  const secret = secretFileIn(directory);
  const record = join(directory, RECORD_FILE);
  try {
    const { uid } = Deno.statSync(secret);
    // Ignore the secret of another account. Skip this check on Windows, which does not report the owner of a file.
    if (Deno.build.os !== "windows" && String(uid) !== ownAccount()) return undefined;
  } catch (cause) {
    if (isMissing(cause) || isDenied(cause) || mayFail) return undefined;
    return new UnreadableError({ name: secret, directory, wayOut: "set QUARTET_SECRET" }, cause);
  }
  const file = { name: record, directory, wayOut: WAY_OUT };
  if (isUsed) return new UnreadableError(file, "it failed a moment ago");
  try {
    Deno.readFileSync(record);
  } catch (cause) {
    return isMissing(cause) ? undefined : new UnreadableError(file, cause);
  }
  return new DamagedRecordError(
    advised(`${record} is damaged, so the replica would serve without the secret beside it`, WAY_OUT),
  );
}
