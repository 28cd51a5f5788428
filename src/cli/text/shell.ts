/** Builds the words of shell commands that are printed for the user to run. @module */
import { resolve } from "@std/path";
import { shellWord } from "../../base/shell_word.ts";
import type { Arguments } from "./arguments.ts";

/** Formats each flag in `names` that the user has given, with its value, such as `--config lab.toml`. */
export function flagWords(flags: Arguments["flags"], names: readonly string[]): string[] {
  return names.filter((name) => flags.has(name)).map((name) =>
    flags.get(name) ? `--${name} ${shellWord(flags.get(name)!)}` : `--${name}`
  );
}

/**
 * Variable assignments to put before a printed command, which pass the secrets of this environment to a replica
 * without showing them, such as `QUARTET_SECRET="${QUARTET_SECRET:?}"`. In a shell that lacks the variable, the
 * command fails instead of starting the replica without a secret.
 */
export function secretWords(environment: { get(name: string): string | undefined }): string[] {
  return ["QUARTET_SECRET", "QUARTET_OLD_SECRET"].flatMap((name) => {
    const path = environment.get(`${name}_FILE`)?.trim();
    if (path) return [`${name}_FILE=${shellWord(resolve(path))}`];
    return environment.get(name) === undefined ? [] : [`${name}="\${${name}:?}"`];
  });
}
