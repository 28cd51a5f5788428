/** Tells which files another process has open, and whether it shares our account and network. @module */
import { attempt } from "../../base/attempt.ts";

function descriptors(pid: number): string[] {
  const directory = `/proc/${pid}/fd`;
  return attempt(() => [...Deno.readDirSync(directory)])?.map(({ name }) => `${directory}/${name}`) ?? [];
}

/** The paths of the open files, including removed ones, and names such as `socket:[4711]`. Empty without /proc. */
export function openPaths(pid: number): string[] {
  return descriptors(pid).flatMap((each) =>
    attempt(() => Deno.readLinkSync(each).replace(/ \(deleted\)$/, "")) ?? []
  );
}

/** Whether the process has this file open. False if that cannot be determined. */
export function hasOpen(pid: number, path: string): boolean {
  const file = attempt(() => Deno.statSync(path));
  if (file === undefined) return false;
  if (Deno.build.os !== "linux") {
    return lsof(pid, "-t", "--", path).trim() === `${pid}`;
  }
  // Compare inodes and devices, not paths: for a process in a container, the same path may name another file.
  return descriptors(pid).map((each) => attempt(() => Deno.statSync(each)))
    .some((open) => open?.ino === file.ino && open.dev === file.dev);
}

export function workingDirectoryOf(pid: number): string | undefined {
  if (Deno.build.os === "linux") return attempt(() => Deno.readLinkSync(`/proc/${pid}/cwd`));
  return /^n(.+)$/m.exec(lsof(pid, "-d", "cwd", "-Fn"))?.[1];
}

/** Runs `lsof` for one process, and returns its output. The output is empty if `lsof` cannot be run. */
function lsof(pid: number, ...args: string[]): string {
  const command = new Deno.Command("lsof", { args: ["-a", "-p", `${pid}`, ...args], stderr: "null" });
  return attempt(() => new TextDecoder().decode(command.outputSync().stdout)) ?? "";
}

/**
 * Whether a process runs under this account and in this network namespace, so that it shares our loopback
 * addresses. Always true on systems other than Linux.
 */
export function isOwnAndNear(pid: number): boolean {
  if (Deno.build.os !== "linux") return true;
  const networkOf = (id: number): string | undefined =>
    attempt(() => Deno.readLinkSync(`/proc/${id}/ns/net`));
  return attempt(() => Deno.statSync(`/proc/${pid}`).uid) === Deno.uid() &&
    networkOf(pid) === networkOf(Deno.pid);
}
