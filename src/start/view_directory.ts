/**
 * Finds the data directory of a replica that starts without a cluster file; by default the directory is named
 * after the replica's address. If the letter case of the host name has changed since the directory was
 * created, the replica keeps its directory and its id.
 * @module
 */
import { basename, dirname, join, resolve } from "@std/path";
import { ok, type Result } from "../base/failure.ts";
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
  const names = (await namesIn(dirname(path))).filter((each) => each.toLowerCase() === name.toLowerCase());
  return names.includes(name) ? path : join(dirname(path), names.sort()[0] ?? name);
}

/** Whether no other replica is known to own the directory. All other problems are reported at startup. */
async function mayBelongTo(directory: string, { config, id }: ViewStart): Promise<boolean> {
  return await foreignProblem(siteAt(directory), { cluster: config.cluster, id }) === undefined;
}

async function namesIn(directory: string): Promise<string[]> {
  try {
    return (await Array.fromAsync(Deno.readDir(directory))).map(({ name }) => name);
  } catch {
    // The directory does not exist or cannot be read. An error that matters is reported at startup.
    return [];
  }
}
