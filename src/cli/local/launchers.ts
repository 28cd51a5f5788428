/**
 * On Linux, watches the launchers of this process: `npx`, its shell, `deno task`, and the npm package's
 * `quartet` command. Killing a launcher does not kill this process, so a foreground supervisor must stop
 * itself.
 * @module
 */
import { findProcess, isRunning, type ListedProcess } from "./os_process.ts";

const POLL_MS = 500;

/**
 * The command line of `deno task cluster` or `quartet replica --local`, with or without `npx`. npm renames
 * its process to `npm exec …`.
 *
 * No other command counts as a launcher. Why: a shell or script may start a cluster in the background and end
 * while the cluster continues, as in `bash -c "deno task cluster &"`.
 */
const LAUNCHER =
  /^(npm exec|(\S*node )?\S*(deno|npx|quartet(\.js)?)) (\S+ )*(task cluster|replica (\S+ )*--local)( |$)/;

/** Whether `command` is the command line of a launcher. */
export function isLauncher(command: string): boolean {
  return LAUNCHER.test(command);
}

/** Calls `onGone` once, when any launcher has exited. Returns a function that ends the watch. */
export function watchLaunchers(onGone: () => void): () => void {
  if (Deno.build.os !== "linux") return () => {};
  const above: ListedProcess[] = [];
  for (let next = findProcess(Deno.ppid); next; next = findProcess(next.parent)) above.push(next);
  // Watch all ancestors up to the outermost launcher, because there may be a shell between two launchers.
  const launchers = above.slice(0, above.findLastIndex(({ command }) => isLauncher(command)) + 1);
  const timer = setInterval(() => {
    if (launchers.every(isRunning)) return;
    clearInterval(timer);
    onGone();
  }, POLL_MS);
  Deno.unrefTimer(timer);
  return () => clearInterval(timer);
}
