/**
 * Keeps Deno's debugger closed.
 *
 * From Deno 2.9.2 on, `deno run` opens a debugger on SIGUSR1, through which any local account can run code. No flag
 * or listener prevents that, so this module closes the debugger after each such signal. Ignoring the signal would
 * keep the debugger from opening at all, but `lock` must receive SIGUSR1, and child processes would ignore it too.
 * @module
 */
import { attempt } from "../base/attempt.ts";
import { preserveIgnoredInterrupt } from "./nohup.ts";

/**
 * The delays after SIGUSR1 at which the debugger is closed. There are several, because Deno may open the debugger
 * before or after our listener runs.
 */
const CLOSE_AFTER_MS = [0, 20, 1000];

/**
 * Closes the debugger whenever SIGUSR1 opens it. Call this at the start of a program, never in the library. Does
 * nothing if the debugger is known to be open already, as with `--inspect`.
 */
export function keepDebuggerClosed(): void {
  if (!opensDebugger(Deno.version.deno) || Deno.build.standalone || Deno.build.os === "windows") return;
  const inspector = globalThis.process.getBuiltinModule("node:inspector");
  // Check for an open debugger only if the `sys` permission is granted, because `inspector.url()` would otherwise
  // prompt for it. Closing the debugger needs no permission.
  const mayAsk = Deno.permissions.querySync({ name: "sys" }).state === "granted";
  if (mayAsk && inspector.url() !== undefined) return;
  preserveIgnoredInterrupt();
  Deno.addSignalListener("SIGUSR1", () => {
    for (const ms of CLOSE_AFTER_MS) Deno.unrefTimer(setTimeout(() => attempt(inspector.close), ms));
  });
}

export function opensDebugger(version: string): boolean {
  return !/^(1\.|2\.[0-8]\.|2\.9\.[01]\b)/.test(version);
}
