/**
 * From 2.9.2 on, `deno run` opens a debugger on SIGUSR1, through which any local account can run code. No flag or listener
 * prevents that, so the debugger is closed again. Ignoring the signal would leave no window, but `lock` needs it, and child
 * processes would inherit that.
 * @module
 */
import { attempt } from "../base/attempt.ts";
import { preserveIgnoredInterrupt } from "./nohup.ts";

/** Deno may open the debugger before or after our listener runs. */
const CLOSE_AFTER_MS = [0, 20, 1000];

/** Call this at the start of a program, never in the library. A debugger that is open already, as with `--inspect`, stays. */
export function keepDebuggerClosed(): void {
  if (!opensDebugger(Deno.version.deno) || Deno.build.standalone || Deno.build.os === "windows") return;
  const inspector = globalThis.process.getBuiltinModule("node:inspector");
  // Closing needs no permission, but asking would prompt for one.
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
