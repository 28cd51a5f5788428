/**
 * Preserves the effect of `nohup`, which starts a process with SIGHUP ignored.
 *
 * In Deno, the first listener for any signal makes an ignored SIGHUP or SIGINT fatal again, also for child processes. Node's
 * streams add such a listener on a terminal, and Deno adds one half a second after its start. So an entry point
 * must load this module first.
 * @module
 */
import { attempt } from "../base/attempt.ts";
import { ifPermitted } from "../base/permission.ts";

const SIGNAL_NUMBERS = { SIGHUP: 1, SIGINT: 2 } as const;
const SIG_IGN = 1n;

/** Whether this process was started with SIGHUP ignored. Known only on Linux. */
export const IS_UNDER_NOHUP: boolean = ignoresSignal("self", "SIGHUP") ?? false;

/** Whether this process was started with SIGINT ignored, as by `&` in a shell script. Undefined except on Linux. */
export const IGNORES_INTERRUPT: boolean | undefined = ignoresSignal("self", "SIGINT");

/** Whether a process ignores the signal. Undefined if `/proc` cannot be read, as on all systems but Linux. */
export function ignoresSignal(pid: number | "self", name: keyof typeof SIGNAL_NUMBERS): boolean | undefined {
  const status = attempt(() => Deno.readTextFileSync(`/proc/${pid}/status`)) ?? "";
  const lastDigit = /^SigIgn:.*(.)$/m.exec(status)?.[1];
  if (lastDigit === undefined) return undefined;
  return (parseInt(lastDigit, 16) & (1 << (SIGNAL_NUMBERS[name] - 1))) !== 0;
}

/**
 * Keeps SIGHUP ignored if the process runs under `nohup`; listeners for SIGHUP then never run. Call this at startup.
 */
export function preserveNohup(): void {
  if (!IS_UNDER_NOHUP) return;
  preserveIgnoredInterrupt();
  // Add a listener first, because Deno installs its signal handler only once, and so will not undo `ignoreSignal`
  // later. If libc cannot be loaded, the listener still keeps SIGHUP from ending this process.
  Deno.addSignalListener("SIGHUP", doNothing);
  ignoreSignal(SIGNAL_NUMBERS.SIGHUP);
}

/**
 * Keeps SIGINT harmless if the process was started with SIGINT ignored. Call this before adding a permanent listener
 * for any signal, because the first listener makes SIGINT fatal again.
 */
export function preserveIgnoredInterrupt(): void {
  if (IGNORES_INTERRUPT) Deno.addSignalListener("SIGINT", doNothing);
}

function doNothing(): void {}

/**
 * Sets a signal to be ignored, so that child processes ignore it too. Calls libc, because Deno has no API for this, and
 * does nothing if libc cannot be loaded.
 *
 * Starting each child through `nohup` or `sh` is no alternative: that would change the child's streams or
 * environment, and the exit code if the child cannot be run.
 */
export function ignoreSignal(number: number): void {
  ifPermitted({ name: "ffi" }, () => {
    const name = Deno.build.os === "darwin" ? "libSystem.B.dylib" : "libc.so.6";
    const libc = Deno.dlopen(name, { signal: { parameters: ["i32", "usize"], result: "usize" } });
    libc.symbols.signal(number, SIG_IGN);
    libc.close();
  });
}
