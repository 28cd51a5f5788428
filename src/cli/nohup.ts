/**
 * Preserves the effect of `nohup`, which starts a process with SIGHUP ignored.
 *
 * In Deno, the first listener for any signal makes an ignored SIGHUP or SIGINT fatal again, also for child processes. Node's
 * streams add such a listener on a terminal, and from 2.9.2 on Deno adds one half a second after its start. So an entry point
 * must load this module first.
 * @module
 */
import { attempt } from "../base/attempt.ts";

const SIGNAL_NUMBERS = { SIGHUP: 1, SIGINT: 2 } as const;
const SIG_IGN = 1n;

/** Whether this process was started with SIGHUP ignored. Known only on Linux. */
export const IS_UNDER_NOHUP: boolean = ignoresSignal("self", "SIGHUP") ?? false;

/** Whether this process was started with SIGINT ignored, as by `&` in a shell script. Undefined except on Linux. */
export const IGNORES_INTERRUPT: boolean | undefined = ignoresSignal("self", "SIGINT");

/** Undefined if the system does not tell. Only Linux does. */
export function ignoresSignal(pid: number | "self", name: keyof typeof SIGNAL_NUMBERS): boolean | undefined {
  const status = attempt(() => Deno.readTextFileSync(`/proc/${pid}/status`)) ?? "";
  const lastDigit = /^SigIgn:.*(.)$/m.exec(status)?.[1];
  if (lastDigit === undefined) return undefined;
  return (parseInt(lastDigit, 16) & (1 << (SIGNAL_NUMBERS[name] - 1))) !== 0;
}

/** Call this at the start. Under `nohup`, no listener for SIGHUP runs afterwards. */
export function preserveNohup(): void {
  if (!IS_UNDER_NOHUP) return;
  preserveIgnoredInterrupt();
  // Deno installs its handler now, and never again. The listener also protects this process if libc cannot be loaded.
  Deno.addSignalListener("SIGHUP", doNothing);
  attempt(ignoreHangup);
}

/** Call this before adding a listener that stays for the life of the process. */
export function preserveIgnoredInterrupt(): void {
  if (IGNORES_INTERRUPT) Deno.addSignalListener("SIGINT", doNothing);
}

function doNothing(): void {}

/**
 * A child inherits an ignored signal, but Deno has no call to ignore one. Starting the child through `nohup` or `sh` would
 * change its streams or its environment, and the exit code if it cannot be run.
 */
function ignoreHangup(): void {
  const libc = Deno.dlopen("libc.so.6", { signal: { parameters: ["i32", "usize"], result: "usize" } });
  libc.symbols.signal(SIGNAL_NUMBERS.SIGHUP, SIG_IGN);
  libc.close();
}
