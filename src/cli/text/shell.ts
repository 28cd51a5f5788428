/** Words of a command that is printed for a person to run. @module */
import { resolve } from "@std/path";
import type { Arguments } from "./arguments.ts";

export function shellWord(word: string): string {
  // Windows shells take a backslash literally, and no Windows path contains a double quote.
  if (Deno.build.os === "windows") return /[^\w.:\\/~+-]/.test(word) ? `"${word}"` : word;
  return /^[\w./:@%+,=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** Those of the named flags that were given, with their values. */
export function flagWords(flags: Arguments["flags"], names: readonly string[]): string[] {
  return names.filter((name) => flags.has(name)).map((name) =>
    flags.get(name) ? `--${name} ${shellWord(flags.get(name)!)}` : `--${name}`
  );
}

/**
 * The assignments that give a replica the secrets of this environment, without showing them. A shell that lacks a secret
 * fails, and does not start the replica open.
 */
export function secretWords(environment: { get(name: string): string | undefined }): string[] {
  return ["QUARTET_SECRET", "QUARTET_OLD_SECRET"].flatMap((name) => {
    const path = environment.get(`${name}_FILE`)?.trim();
    if (path) return [`${name}_FILE=${shellWord(resolve(path))}`];
    return environment.get(name) === undefined ? [] : [`${name}="\${${name}:?}"`];
  });
}
