/**
 * Finds the data directory of a replica that starts without a cluster file; by default the directory is named
 * after the replica's address. If the letter case of the host name has changed since the directory was
 * created, the replica keeps its directory and its id.
 * @module
 */
import { basename, dirname, join, resolve } from "@std/path";
import { ok, type Result } from "../base/failure.ts";
import { isAbsent, isDenied } from "../host/disk_error.ts";
import { unlessMissing } from "../host/unreadable.ts";
import { foreignProblem } from "./owner.ts";
import { siteAt } from "./site.ts";
import { parseView, SPELLINGS, type ViewStart } from "./view_start.ts";

/**
 * Parses the environment like `parseView`, but keeps the ids of an existing data directory. `data` is the
 * value of `--data`.
 */
export async function findView(
  env: ReadonlyMap<string, string>,
  data: string | undefined,
): Promise<Result<ViewStart, string>> {
  const typed = parseView(env);
  if (!typed.ok) return typed;
  const dataDirectory = data === undefined ? await directoryLike(typed.value.dataDirectory) : resolve(data);
  for (const spell of SPELLINGS) {
    const view = parseView(env, spell);
    if (view.ok && await mayBelongTo(dataDirectory, view.value)) return ok({ ...view.value, dataDirectory });
  }
  return ok({ ...typed.value, dataDirectory });
}

/**
 * Returns the path of an existing directory whose name matches ignoring case, preferring an exact match.
 * Returns `path` if there is no such directory.
 */
export async function directoryLike(path: string): Promise<string> {
  const name = basename(path);
  const names = (await namesBeside(path)).filter((each) => each.toLowerCase() === name.toLowerCase());
  return names.includes(name) ? path : join(dirname(path), names.sort()[0] ?? name);
}

/** Whether no other replica is known to own the directory. All other problems are reported at startup. */
async function mayBelongTo(directory: string, { config, id }: ViewStart): Promise<boolean> {
  return await foreignProblem(siteAt(directory), { cluster: config.cluster, id }) === undefined;
}

/** The names in the parent of `path`. Throws `UnreadableError` if a failing disk may hide the replica's directory. */
async function namesBeside(path: string): Promise<string[]> {
  const parent = dirname(path);
  const listing = Array.fromAsync(Deno.readDir(parent)).catch((cause) => {
    // Treat the parent as empty if listing it is denied, because a user may own a directory in a parent that only
    // others may list. Do the same if `path` itself may exist, because the listing only serves to find a directory
    // whose name differs from `path` in letter case.
    if (isDenied(cause) || !isAbsent(path)) return [];
    throw cause;
  });
  return (await unlessMissing(listing, parent) ?? []).map(({ name }) => name);
}
