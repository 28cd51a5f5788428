/** Runs quartet under accounts without root, on a `LoneMachine`. @module */
import { assertEquals } from "@std/assert";
import type { LoneMachine } from "./lone_machine.ts";
import { binaryUnderTest, runCommand } from "./processes.ts";

export async function asRoot(script: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand("sh", ["-ec", script, "sh", ...args]);
  assertEquals(code, 0, stderr);
  return stdout;
}

/** Installs Deno and the shipped program where all accounts can run them. */
export async function install(machine: LoneMachine): Promise<void> {
  const shipped = binaryUnderTest();
  await asRoot(
    `chmod 755 "$1"; cp "$2" "$1/deno"
    if [ -n "$3" ]; then cp "$3" "$1/quartet"; else "$2" task compile --script --output "$1/quartet"; fi`,
    machine.directory,
    Deno.execPath(),
    shipped ?? "",
  );
}

/** The command that runs a shell line under an account. Requires: `install` has run. */
export function commandAs(
  { machine, uid, home }: { readonly machine: LoneMachine; readonly uid: number; readonly home: string },
  line: string,
): string[] {
  return [
    ...["setpriv", `--reuid=${uid}`, `--regid=${uid}`, "--clear-groups"],
    ...["env", "-u", "QUARTET_BINARY", "-u", "QUARTET_BUNDLE", "-u", "DENO_COVERAGE_DIR", "SHELL=/bin/sh"],
    ...[`HOME=${home}`, `DENO_DIR=${home}/deno`, `PATH=${machine.directory}:/usr/bin:/bin`],
    ...["sh", "-c", line],
  ];
}
