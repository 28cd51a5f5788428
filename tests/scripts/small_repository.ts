/** A copy of the code without its tests, in which a test can run whole tasks. @module */
import { cpSync } from "node:fs";
import { dirname, join } from "@std/path";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { ROOT } from "../../scripts/repository.ts";
import { COSTLY_LIST, SHIPPED_LIST } from "../../scripts/test/selection.ts";
import { type CommandResult, runCommand } from "../harness/processes.ts";

/** Writes texts to their paths in the copy. */
export function writeFiles({ root }: PlantedCopy, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    Deno.mkdirSync(dirname(join(root, path)), { recursive: true });
    Deno.writeTextFileSync(join(root, path), text);
  }
}

/** Copies the sources, the scripts and the harness, and adds these files. */
export async function smallRepository(files: Readonly<Record<string, string>>): Promise<PlantedCopy> {
  const copy = await PlantedCopy.make([], ["deno.json", "package.json", "main.ts", "src", "scripts"]);
  cpSync(join(ROOT, "tests/harness"), join(copy.root, "tests/harness"), { recursive: true });
  writeFiles(copy, { [COSTLY_LIST]: "", [SHIPPED_LIST]: "", ...files });
  return copy;
}

/** Runs a script of the copy. `words` are its path and its arguments. */
export function runScript(
  { root }: PlantedCopy,
  words: readonly [string, ...string[]],
  env: Readonly<Record<string, string>> = {},
): Promise<CommandResult> {
  const [script, ...args] = words;
  const flags = ["-A", "--no-check", "--config", join(root, "deno.json")];
  return runCommand(Deno.execPath(), ["run", ...flags, join(root, script), ...args], "", env);
}
