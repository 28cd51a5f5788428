/**
 * Finds the directories in which an account keeps the data, tokens and secrets of its local clusters. They lie outside
 * of projects, because development servers, image builds and Dropbox pass a project's files on.
 * @module
 */
import { isAbsolute, join, SEPARATOR } from "@std/path";
import { ifPermitted } from "../../base/permission.ts";

/** The account's lasting directory, which may not exist yet; undefined if the account has no home. */
export function stateDirectory(): string | undefined {
  const home = variable("HOME");
  const usual = Deno.build.os === "windows"
    ? variable("LOCALAPPDATA")
    : home && join(home, ".local", "state");
  const base = [variable("XDG_STATE_HOME"), usual].find((each) => each !== undefined && isAbsolute(each));
  return base && join(base, "quartet");
}

/**
 * The substitute for `stateDirectory` in tests, and for an account that cannot write there. It does not last, so it
 * gets no data. Another account may have taken its name, so check it with `isPrivateDirectory`.
 */
export function temporaryStateDirectory(): string {
  return join(temporaryDirectory(), `quartet-state-${ownUid() ?? "own"}`);
}

/** Whether only this account can use the directory. Windows reports no modes, but gives each account its own `TEMP`. */
export function isPrivateDirectory(path: string): boolean {
  const found = ifReadable(path, () => Deno.lstatSync(path));
  if (found === undefined) return false;
  return Deno.build.os === "windows" || (found.uid === ownUid() && (found.mode! & 0o077) === 0);
}

/** Whether a cluster file is below the temporary directory, and so counts as a test's. Requires: `file` is a real path. */
export function isOfTest(file: string): boolean {
  const directory = temporaryDirectory();
  return file.startsWith(
    join(ifReadable(directory, () => Deno.realPathSync(directory)) ?? directory, SEPARATOR),
  );
}

function temporaryDirectory(): string {
  return variable("TMPDIR") || variable("TEMP") || variable("TMP") || "/tmp";
}

export function ownUid(): number | undefined {
  return ifPermitted({ name: "sys", kind: "uid" }, () => Deno.uid() ?? undefined);
}

export function ifReadable<T>(path: string, action: () => T): T | undefined {
  return ifPermitted({ name: "read", path }, action);
}

export function variable(name: string): string | undefined {
  return ifPermitted({ name: "env", variable: name }, () => Deno.env.get(name));
}
