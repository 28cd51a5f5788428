/** Generates the type declarations of the npm package with TypeScript's compiler. @module */
import { dirname, join } from "@std/path";
import { cpSync } from "node:fs";
import deno from "../../deno.json" with { type: "json" };
import { CompileError, runDeno } from "../compile/deno.ts";
import { ROOT } from "../repository.ts";

const SOURCES = Object.values(deno.exports);

const TSCONFIG = {
  compilerOptions: {
    ...deno.compilerOptions,
    allowImportingTsExtensions: true,
    module: "preserve",
    target: "esnext",
    types: [],
    rootDir: ROOT,
  },
  files: SOURCES.map((source) => join(ROOT, source)),
};

/** Writes a declaration file for each entry, at the path of its source, and those that they share. Throws `CompileError`. */
export async function writeDeclarations(directory: string): Promise<void> {
  // Run a copy of `types/`, because TypeScript finds its executable only in a `node_modules`, and the clone gets none.
  // Keep the copy beside the output, because the system's temporary directory may forbid executables.
  await Deno.mkdir(dirname(directory), { recursive: true });
  const copy = await Deno.makeTempDir({ dir: dirname(directory) });
  try {
    cpSync(join(ROOT, "scripts/package/types"), copy, { recursive: true });
    await Deno.writeTextFile(join(copy, "tsconfig.json"), JSON.stringify(TSCONFIG));
    await runTool(["install", ...flagsFor(copy)]);
    await runTool(["run", "-A", ...flagsFor(copy), join(copy, "bundle.ts"), directory, ...SOURCES]);
  } finally {
    await Deno.remove(copy, { recursive: true });
  }
}

/** Chooses a `node_modules` without links, which some file systems lack. */
function flagsFor(copy: string): string[] {
  const layout = ["--node-modules-dir=manual", "--node-modules-linker=hoisted"];
  return ["--quiet", ...layout, "--config", join(copy, "deno.json")];
}

async function runTool(args: string[]): Promise<void> {
  const problem = await runDeno(args, ROOT, Deno.env.toObject());
  if (problem !== undefined) throw new CompileError(`cannot generate the type declarations:\n${problem}`);
}
