/** The path and the commit of the repository, and a function that runs Deno there. @module */
import { fromFileUrl, relative, resolve } from "@std/path";
import { attempt } from "../src/base/attempt.ts";
import { commitOf } from "../src/host/commit.ts";

/** The path of the repository, with a separator at its end. */
export const ROOT = fromFileUrl(new URL("..", import.meta.url));

/**
 * Returns the short commit hash, or `unknown`. Appends `+` if tracked files other than `except` may have
 * changed.
 */
export function commitName(except: readonly string[] = []): string {
  // Git refuses paths outside the repository.
  return commitOf(ROOT, except.filter((path) => !relative(ROOT, resolve(ROOT, path)).startsWith(".."))) ??
    "unknown";
}

/** The first of the seeds that belong to this commit; 0 without git. It has at most nine digits, and room to count on. */
export function freshSeed(): number {
  const hash = Number.parseInt(commitOf(ROOT) ?? "0", 16);
  return hash % 900_000 * 1000;
}

/**
 * Runs the current Deno executable in the repository, with the terminal of this process. Resolves to the exit
 * code.
 */
export async function runDeno(args: readonly string[], env: Record<string, string> = {}): Promise<number> {
  const child = new Deno.Command(Deno.execPath(), { args: [...args], cwd: ROOT, env }).spawn();
  // Why: Ctrl-C also reaches the child, and this process must wait for the exit code of the child.
  const signals: Deno.Signal[] = Deno.build.os === "windows" ? ["SIGINT"] : ["SIGINT", "SIGTERM"];
  const forward = signals.map((signal) => ({
    signal,
    // If the child has already ended, the signal may fail.
    listener: (): void => void (signal === "SIGTERM" && attempt(() => child.kill(signal))),
  }));
  for (const { signal, listener } of forward) Deno.addSignalListener(signal, listener);
  const { code } = await child.status;
  for (const { signal, listener } of forward) Deno.removeSignalListener(signal, listener);
  return code;
}
