/** The command that runs `quartet` from a binary or from the sources. @module */
import { type Program, programOf } from "../src/cli/local/program.ts";
import { PROGRAM } from "./repository.ts";

/**
 * The program that runs `binary`. Without one it runs the sources, or their bundle in `QUARTET_BUNDLE`, which
 * `deno task test --shipped` sets because a bundle starts much faster.
 */
export function quartetProgram(binary: string | undefined): Program {
  const file = binary ?? Deno.env.get("QUARTET_BUNDLE");
  return file ? [file] : programOf(PROGRAM);
}

/** The command and the arguments that run `quartet` with `args`. */
export function quartetCommand(binary: string | undefined, args: readonly string[]): [string, string[]] {
  const [command, ...first] = quartetProgram(binary);
  return [command, [...first, ...args]];
}
