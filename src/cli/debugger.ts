/**
 * Keeps Deno's debugger closed.
 *
 * `deno run` opens a debugger on SIGUSR1, through which any local account can run code. No flag
 * or listener prevents that, so a replica ignores the signal. Other programs close the debugger after each signal
 * instead, because `lock` must receive SIGUSR1, and the commands that they run would ignore it too.
 * @module
 */
import { attempt } from "../base/attempt.ts";
import { ignoreSignal, preserveIgnoredInterrupt } from "./nohup.ts";

/**
 * The delays after SIGUSR1 at which the debugger is closed. There are several, because Deno may open the debugger
 * before or after our listener runs.
 */
const CLOSE_AFTER_MS = [0, 20, 1000];
const SIGUSR1 = { linux: 10, darwin: 30 } as const;

/**
 * Closes the debugger whenever SIGUSR1 opens it. Call this at the start of a program, never in the library. Does
 * nothing if the debugger is known to be open already, as with `--inspect`.
 */
export function keepDebuggerClosed(): void {
  if (Deno.build.standalone || Deno.build.os === "windows") return;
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

/**
 * Ignores SIGUSR1, which would open the debugger, or end a compiled binary, which has none to open. Call this at the start
 * of a program that runs replicas, in place of `keepDebuggerClosed`.
 */
export function ignoreDebugSignal(): void {
  if (Deno.build.os === "windows") return;
  // Close the debugger as a fallback, in case libc cannot be loaded.
  keepDebuggerClosed();
  // Add a listener first, because Deno installs its signal handler only once, and so will not undo `ignoreSignal`.
  preserveIgnoredInterrupt();
  Deno.addSignalListener("SIGUSR1", () => {});
  ignoreSignal(Deno.build.os === "darwin" ? SIGUSR1.darwin : SIGUSR1.linux);
}
