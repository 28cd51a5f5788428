/** Finds the cluster file that commands read if `--config` is not given. @module */

/** The user's own cluster file, in the current directory. */
export const DEFAULT_FILE = "cluster.toml";

/** The cluster file that `quartet replica --local` writes if there is no `cluster.toml`. */
export const LOCAL_FILE = "quartet-local/cluster.toml";

/** Returns `LOCAL_FILE` if that file exists and `cluster.toml` does not. Otherwise returns `cluster.toml`. */
export async function defaultFile(): Promise<string> {
  return !await exists(DEFAULT_FILE) && await exists(LOCAL_FILE) ? LOCAL_FILE : DEFAULT_FILE;
}

/** Whether there is a file, directory or link at this path. Also true if the path cannot be checked. */
export async function exists(path: string): Promise<boolean> {
  try {
    await Deno.lstat(path);
    return true;
  } catch (cause) {
    const { NotFound, NotADirectory } = Deno.errors;
    return !(cause instanceof NotFound || cause instanceof NotADirectory);
  }
}
