/**
 * `deno task package`: builds the npm package `dist/npm`, which contains the client library, its types,
 * helpers that start test clusters, and the `quartet` command.
 * @module
 */
import { basename, dirname, join } from "@std/path";
import deno from "../deno.json" with { type: "json" };
import { ignoreMissing } from "../src/cli/local/os_process.ts";
import { bundleProgram, CompileError } from "./compile/binary.ts";
import { writeDeclarations } from "./package/declarations.ts";
import { DENO_VERSION } from "./package/find_deno.ts";
import { bundle, conditionsOf, legacyFields, writeJson, writeModules } from "./package/modules.ts";
import { packPlayground, writePlayground } from "./playground.ts";
import { print, printError } from "./print.ts";
import { ROOT } from "./repository.ts";
import { answerWords } from "./task.ts";

const HELP = `Makes the npm package: the client library with its types, and the command quartet.

  deno task package                make dist/npm, and dist/npm.tgz with the same files
  npm install PATH/dist/npm.tgz    install it in the folder of an application
  npm install -g ./dist/npm.tgz    install only the command`;

/** The programs beside `main.js`: the path in the package, the source, and the text before the code. */
const PROGRAMS = [
  { path: "bin/quartet.js", source: "scripts/package/command.ts", head: "#!/usr/bin/env node\n" },
  { path: "bin/watchdog.js", source: "src/testing/watchdog_main.ts", head: "" },
];

/** The content of `package.json`. */
function manifest(): Record<string, unknown> {
  const { name, version } = deno;
  return {
    name,
    version,
    description: "Client library and command-line tool for quartet, a replicated key-value store",
    license: "MIT",
    type: "module",
    sideEffects: false,
    engines: { ["node"]: ">=20" },
    bin: { quartet: "bin/quartet.js" },
    ...legacyFields("client", "."),
    exports: { ".": conditionsOf("client"), "./testing": conditionsOf("testing") },
    // The dependency is optional, so `--omit=optional` skips it. Why: the client library does not need Deno,
    // which takes 100 MB.
    optionalDependencies: { deno: DENO_VERSION },
  };
}

/** Builds the package in `directory`, replacing any previous contents. Throws `CompileError`. */
export async function makePackage(directory: string): Promise<void> {
  ignoreMissing(() => Deno.removeSync(directory, { recursive: true }));
  const steps = await Promise.allSettled([
    writeDeclarations(join(directory, "lib/types")).then((problem) => {
      if (problem !== undefined) throw new CompileError(`cannot generate the type declarations:\n${problem}`);
    }),
    writeModules(directory),
    writePlayground(dirname(directory)),
    packPlayground().then((playground) => bundleProgram(join(directory, "main.js"), playground)),
    ...PROGRAMS.map(async ({ path, source, head }) => {
      const output = join(directory, path);
      await bundle("--output", output, source);
      await Deno.writeTextFile(output, head + await Deno.readTextFile(output));
    }),
  ]);
  for (const step of steps) if (step.status === "rejected") throw step.reason;
  await Deno.chmod(join(directory, "bin/quartet.js"), 0o755);
  await writeJson(join(directory, "package.json"), manifest());
  await writeJson(join(directory, "testing/package.json"), legacyFields("testing", ".."));
  await Deno.copyFile(join(ROOT, "LICENSE"), join(directory, "LICENSE"));
  await Deno.copyFile(join(ROOT, "scripts/package/readme.md"), join(directory, "README.md"));
  // Also makes a tarball. Why: for a folder, npm only creates a link, and does not install the dependencies
  // of the package.
  const args = ["-czf", `${directory}.tgz`, "-C", dirname(directory), basename(directory)];
  const { success, stderr } = await new Deno.Command("tar", { args }).output();
  if (!success) throw new CompileError(`tar failed: ${new TextDecoder().decode(stderr)}`);
}

if (import.meta.main) {
  const answered = answerWords(Deno.args, HELP);
  if (answered !== undefined) Deno.exit(answered);
  try {
    await makePackage(join(ROOT, "dist/npm"));
    const tarball = join(ROOT, "dist/npm.tgz");
    print(`made ${deno.name} ${deno.version}; install it in the folder of an application:`);
    print(`npm install ${tarball}`);
  } catch (error) {
    if (!(error instanceof CompileError)) throw error;
    printError(`not made: ${error.message.trimEnd()}`);
    Deno.exitCode = 1;
  }
}
