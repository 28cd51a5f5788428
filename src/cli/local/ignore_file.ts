/** The `.gitignore` in the data directory of a local cluster. It names our files, so git still sees a user's. @module */
import { existsSync } from "node:fs";
import { join } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { LOCK_FILE } from "../../storage/identity.ts";

export const IGNORE_FILE = ".gitignore";

const HEADER = "# Written by quartet, to keep the data of a local cluster out of git.\n";

/** Release 0.9.0 wrote this. */
const IGNORE_ALL = `${HEADER}*\n`;

/** The files that a supervisor makes beside those of the replicas. */
export const SUPERVISOR_FILES = ["cluster.json", "cluster.json.new", "supervisor.lock", "supervisor.log"];

const CLUSTER_FILES = [`${IGNORE_FILE}*`, ...SUPERVISOR_FILES];

/** Whether the directory has a `.gitignore` that quartet wrote and nobody has edited. */
export function hasOurIgnoreFile(directory: string): boolean {
  const text = readIgnoreFile(directory);
  return text === IGNORE_ALL || text === ignoreText(idsIn(text));
}

/** Ignores the files of these replicas, and of those that have used the directory before. */
export function writeIgnoreFile(directory: string, ids: readonly string[]): void {
  const former = readIgnoreFile(directory);
  const text = ignoreText([...ids, ...idsIn(former), ...storedIds(directory)]);
  if (text === former) return;
  // A full disk must not leave an empty file, which would ignore nothing.
  const path = join(directory, IGNORE_FILE);
  Deno.writeTextFileSync(`${path}.new`, text);
  Deno.renameSync(`${path}.new`, path);
}

function readIgnoreFile(directory: string): string {
  return attempt(() => Deno.readTextFileSync(join(directory, IGNORE_FILE))) ?? "";
}

/** A replica has a directory, a log, and the old data that `--rebuild` sets aside under a date. */
function ignoreText(ids: readonly string[]): string {
  const ofReplicas = [...new Set(ids)].sort().flatMap((id) => [id, `${id}.log`, `${id}.????-??-??T*`]);
  return HEADER + [...CLUSTER_FILES, ...ofReplicas].map((pattern) => `/${pattern}\n`).join("");
}

function idsIn(text: string): string[] {
  return [...text.matchAll(/^\/([\w-]+)\.\?/gm)].map(([, id]) => id!);
}

/** The replicas that have data here. The cluster file may no longer list them. */
function storedIds(directory: string): string[] {
  return [...Deno.readDirSync(directory)]
    .filter(({ name }) => existsSync(join(directory, name, LOCK_FILE)))
    .flatMap(({ name }) => /^[\w-]+/.exec(name)?.[0] ?? []);
}
