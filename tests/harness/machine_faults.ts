/** Faults of the machine that hit one process on Linux. Each lasts until it is disposed of. @module */
import { assertEquals } from "@std/assert";
import { eventually } from "../../src/testing/eventually.ts";
import { runCommand } from "./processes.ts";

/** Leaves the process no free file descriptor. Needs `prlimit`, but no root. */
export async function takeDescriptors(pid: number, { leftCount = 0 } = {}): Promise<AsyncDisposable> {
  const prlimit = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await runCommand("prlimit", [`--pid=${pid}`, ...args]);
    assertEquals(code, 0, stderr);
    return stdout.trim();
  };
  const usual = await prlimit("--nofile", "--output=SOFT", "--noheadings");
  const used = new Set([...Deno.readDirSync(`/proc/${pid}/fd`)].map(({ name }) => Number(name)));
  const free = [...Array(used.size + leftCount + 1).keys()].filter((descriptor) => !used.has(descriptor));
  await prlimit(`--nofile=${leftCount === 0 ? 3 : free[leftCount]}:`);
  return { [Symbol.asyncDispose]: async () => void await prlimit(`--nofile=${usual}:`) };
}

/** Makes a system call fail with `error`; with `path`, only for that file. Needs `strace`. */
export async function failCall(
  pid: number,
  { call, error, path }: { readonly call: string; readonly error: string; readonly path?: string },
): Promise<AsyncDisposable> {
  const args = ["-f", "-p", `${pid}`, "-e", `trace=${call}`, "-e", `inject=${call}:error=${error}`];
  if (path !== undefined) args.push("-P", path);
  const strace = new Deno.Command("strace", { args, stderr: "null" }).spawn();
  await eventually(() => /^TracerPid:\s+[1-9]/m.test(Deno.readTextFileSync(`/proc/${pid}/status`)), {
    withinMs: 20_000,
    what: "strace is attached",
  });
  return {
    async [Symbol.asyncDispose](): Promise<void> {
      strace.kill("SIGINT");
      await strace.status;
    },
  };
}

export function hideFile(path: string): AsyncDisposable {
  Deno.renameSync(path, `${path}.away`);
  return { [Symbol.asyncDispose]: () => Deno.rename(`${path}.away`, path) };
}
