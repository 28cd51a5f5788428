/** Advises how to close a file to other accounts, without locking out the replica that needs the file. @module */
import { dirname } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { shellWord } from "../../base/shell_word.ts";
import { ownAccount } from "./local_record.ts";

const ROOT = "0";

/**
 * The user id of the replica with this data directory. That is the id of this process, except for root, who may check
 * the files of a service. The service then is the owner of the directory, or of its parent before the first start.
 */
export function replicaAccount(dataDirectory: string): string | undefined {
  const own = ownAccount();
  if (own !== ROOT) return own;
  const ownerOf = (path: string): string | undefined => attempt(() => Deno.statSync(path).uid?.toString());
  return ownerOf(dataDirectory) ?? ownerOf(dirname(dataDirectory)) ?? own;
}

/**
 * The advice to make a file or directory private. `replica` is the user id of the replica that needs it, and undefined
 * in a client. A client is not told to take over the file of another account, because a replica may need that file too.
 */
export function modeAdvice(path: string, file: Deno.FileInfo, replica: string | undefined): string {
  const mode = file.isDirectory ? "700" : "600";
  const chmod = `chmod ${mode} ${shellWord(path)}`;
  const reader = replica ?? ownAccount() ?? ROOT;
  if (reader === ROOT || reader === String(file.uid)) return `run ${chmod}`;
  if (replica === undefined) return `use a copy of your own with mode ${mode}`;
  return `run chown ${replica} ${shellWord(path)} && ${chmod}, both as root`;
}
