/** The programs that a benchmark needs. @module */
import { UsageError } from "../../src/cli/text/arguments.ts";
import { hasProgram } from "../../tests/harness/abilities.ts";
import { runCommand } from "../../tests/harness/processes.ts";

/**
 * Runs a program and returns its output. If the program is not installed, throws a `UsageError` that names
 * the Debian packages to install.
 */
export async function outputOf(program: string, args: readonly string[], packages: string): Promise<string> {
  if (!await hasProgram(program)) {
    throw new UsageError(`${program} is not on PATH; on Debian: apt-get install ${packages}`);
  }
  const { stdout, stderr } = await runCommand(program, args);
  return stdout + stderr;
}
