/** The command that runs `quartet` from a binary or from the sources. @module */
import { fromFileUrl } from "@std/path";
import { type Program, programOf } from "../cli/local/program.ts";

const IS_PACKAGED = import.meta.url.endsWith(".js");

/** The top of the repository, or of the npm package, with a separator at its end. */
export const PROGRAM_ROOT: string = fromFileUrl(new URL(IS_PACKAGED ? ".." : "../..", import.meta.url));

/** The path of the main module. */
export const PROGRAM = `${PROGRAM_ROOT}main.${IS_PACKAGED ? "js" : "ts"}`;

/**
 * The program that runs `quartet`: `binary`, if that is given. Otherwise it is the bundle in `QUARTET_BUNDLE`, or
 * else the sources. `deno task test --shipped` sets that variable, because a bundle starts much faster.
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
