/** Writes to the directories that `config/file/state_directory.ts` finds. @module */
import { dirname, join } from "@std/path";
import { attempt } from "../base/attempt.ts";
import {
  isPrivateDirectory,
  ownUid,
  stateDirectory,
  temporaryStateDirectory,
} from "../config/file/state_directory.ts";
import { retryIfBusySync } from "./busy_file.ts";

/** Creates a folder in the account's state directory, and returns its real path; undefined if it cannot be written. */
export function makeStateFolder(name: string): string | undefined {
  const root = stateDirectory();
  // Create nothing in another account's home, which `sudo -E` passes on. Its owner would be locked out of it.
  return root === undefined || isInForeignHome(root) ? undefined : makeFolder(root, name);
}

/** Whether the path, or else its nearest existing parent, belongs to neither this account nor root. */
function isInForeignHome(path: string): boolean {
  const found = attempt(() => Deno.statSync(path));
  if (found === undefined) return dirname(path) !== path && isInForeignHome(dirname(path));
  return Deno.build.os !== "windows" && found.uid !== 0 && found.uid !== ownUid();
}

/** Creates a folder for tokens or secrets, and returns its real path. Throws an error with a message for the user. */
export function makeSecretFolder(name: string, { isOfTest }: { readonly isOfTest: boolean }): string {
  const lasting = isOfTest ? undefined : makeStateFolder(name);
  const folder = lasting ?? makeFolder(temporaryStateDirectory(), name);
  if (folder !== undefined) return folder;
  throw new Error(
    `there is no private place for the cluster's ${name}: ${temporaryStateDirectory()} cannot be written, or is ` +
      `another account's; set ${isOfTest ? "TMPDIR" : "XDG_STATE_HOME"} to a directory of your own`,
  );
}

function makeFolder(root: string, name: string): string | undefined {
  return attempt(() => {
    Deno.mkdirSync(root, { recursive: true, mode: 0o700 });
    // Close a lasting directory that is open to others, because the user or the console may have created it.
    if (root === stateDirectory() && Deno.build.os !== "windows") Deno.chmodSync(root, 0o700);
    if (!isPrivateDirectory(root === stateDirectory() ? Deno.realPathSync(root) : root)) return undefined;
    const folder = join(root, name);
    Deno.mkdirSync(folder, { recursive: true, mode: 0o700 });
    // Try a write, because the folder may exist on a file system that is now read-only.
    Deno.removeSync(Deno.makeTempFileSync({ dir: folder }));
    return Deno.realPathSync(folder);
  });
}

/** Replaces a file atomically, so that it is never seen half written, not even after a power failure. */
export function replaceFile(path: string, text: string, mode: number): void {
  const draft = `${path}.new`;
  {
    using file = Deno.openSync(draft, { write: true, create: true, mode });
    Deno.writeTextFileSync(draft, text);
    file.syncDataSync();
  }
  retryIfBusySync(() => Deno.renameSync(draft, path));
}

/** A name that nobody can guess, for a file or directory in the state directory. */
export function randomName(): string {
  return crypto.getRandomValues(new Uint8Array(8)).toHex();
}
