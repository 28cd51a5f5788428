/** Checks whether this machine and user can run the tests with special requirements. @module */
import { isAbsolute, join } from "@std/path";
import { runCommand } from "./processes.ts";
import { SmallDisk } from "./small_disk.ts";

/**
 * The name and the `ignore` option of a test that needs a special ability. `why` is the reason if the ability
 * is missing. The test runner prints only the names of ignored tests, so the name contains the reason.
 */
export function unless(
  why: string | undefined,
  name: string,
): { readonly name: string; readonly ignore: boolean } {
  return { name: why === undefined ? name : `${name} (ignored: ${why})`, ignore: why !== undefined };
}

/** Like `unless`, but in CI the test must run: there it is not ignored, and fails for what is missing. */
export function requiredInCi(why: string | undefined, name: string): ReturnType<typeof unless> {
  return Deno.env.get("CI") && why !== undefined
    ? unless(undefined, `${name} (CI requires it, but ${why})`)
    : unless(why, name);
}

/** The reason why a test that needs Linux cannot run here; undefined if it can. */
export const WHY_NOT_LINUX: string | undefined = Deno.build.os === "linux" ? undefined : "it needs Linux";

/** On Windows, only administrators and developers may create symbolic links. */
export const WHY_NO_LINKS: string | undefined = Deno.build.os === "windows"
  ? "it needs symbolic links"
  : undefined;

/** macOS has programs with these names, but `script -c` and `nc -N` mean something else there. */
const OF_LINUX = ["script", "nc"];

/** On Windows these may come with WSL or Git, and have paths and pipes of their own. */
const OF_UNIX = ["sh", "bash", "tar"];

/** The reason why a test that runs these programs cannot run here; undefined if it can. */
export async function whyNoProgram(...names: readonly string[]): Promise<string | undefined> {
  for (const name of names) {
    if (OF_LINUX.includes(name) && Deno.build.os !== "linux") return `it needs the ${name} of Linux`;
    if (OF_UNIX.includes(name) && Deno.build.os === "windows") return `it needs the ${name} of Unix`;
    if (await findProgram(name) === undefined) return `there is no ${name} here`;
  }
  return undefined;
}

/** Whether a program is installed. */
export async function hasProgram(name: string): Promise<boolean> {
  return await whyNoProgram(name) === undefined;
}

/** The path of a program in `PATH`. */
export async function findProgram(name: string): Promise<string | undefined> {
  const [separator, suffix] = Deno.build.os === "windows" ? [";", ".exe"] : [":", ""];
  for (const directory of (Deno.env.get("PATH") ?? "").split(separator)) {
    const path = isAbsolute(name) ? name : join(directory, name + suffix);
    if (await Deno.stat(path).then(({ isFile }) => isFile, () => false)) return path;
  }
  return undefined;
}

/** The reason why `strace` cannot attach to another process here; undefined if it can. */
export async function whyNoStrace(): Promise<string | undefined> {
  if (!await hasProgram("strace")) return "there is no strace here";
  const child = new Deno.Command("sleep", { args: ["60"] }).spawn();
  try {
    const attach = ["strace", "-p", String(child.pid), "-o", "/dev/null"];
    const { stderr } = await runCommand("timeout", ["--signal=INT", "1", ...attach]);
    return stderr.includes("attached") ? undefined : "strace cannot attach to processes here";
  } finally {
    child.kill("SIGKILL");
    await child.status;
  }
}

/** The reason why this user cannot mount a small file system here; undefined if mounting works. */
export async function whyNoMount(): Promise<string | undefined> {
  if (Deno.build.os !== "linux") return "it needs Linux";
  try {
    await using _disk = await SmallDisk.mount(64 * 1024);
    return undefined;
  } catch {
    return "file systems cannot be mounted here";
  }
}
