/**
 * `deno task package`: builds the npm package `dist/npm`, which contains the client library, its types,
 * helpers that start test clusters, and the `quartet` command.
 * @module
 */
import { dirname, join } from "@std/path";
import deno from "../deno.json" with { type: "json" };
import { ignoreMissing } from "../src/cli/local/os_process.ts";
import { shellWord } from "../src/cli/text/shell.ts";
import { bundleProgram } from "./compile/binary.ts";
import { bundleFile } from "./compile/bundler.ts";
import { CompileError } from "./compile/deno.ts";
import { NOTICES_FILE, noticesOf } from "./compile/notices.ts";
import { writeDeclarations } from "./package/declarations.ts";
import { DENO_VERSION } from "./package/find_deno.ts";
import { conditionsOf, ENTRIES, legacyFields, writeJson, writeModules } from "./package/modules.ts";
import { writeTarball } from "./package/tarball.ts";
import { packPlayground, writePlayground } from "./playground.ts";
import { print, printError } from "./print.ts";
import { ROOT } from "./repository.ts";
import { answerWords } from "./task.ts";

/**
 * The commands that install a tarball in an application. They copy it first, because npm records its path, which other
 * machines lack. The name of the copy has the version, because Yarn 1 caches a tarball by its name.
 */
export function installCommands(tarball: string): string[] {
  const copy = `vendor/quartet-${deno.version}.tgz`;
  return ["mkdir -p vendor", `cp ${shellWord(tarball)} ${copy}`, `npm install ./${copy}`];
}

const HELP = `Makes the npm package: the client library with its types, and the command quartet.

  deno task package               make dist/npm, and two tarballs with the same files
  npm install -g ./dist/npm.tgz   install only the command

To install it in the folder of an application:

  ${installCommands("PATH/dist/npm.tgz").join("\n  ")}

dist/npm-client.tgz is the same without Deno (100 MB), which only replicas need.`;

/** The programs beside `main.js`: the path in the package, the source, and the text before the code. */
const PROGRAMS = [
  { path: "bin/quartet.js", source: "scripts/package/command.ts", head: "#!/usr/bin/env node\n" },
  { path: "bin/watchdog.js", source: "src/testing/watchdog_main.ts", head: "" },
];

/** The content of `package.json`, without the dependency on Deno. */
function manifest(): Record<string, unknown> {
  const { name, version } = deno;
  return {
    name,
    version,
    description: "Client library and command-line tool for quartet, a replicated key-value store",
    license: "MIT",
    type: "module",
    sideEffects: false,
    engines: { ["node"]: ">=26" },
    bin: { quartet: "bin/quartet.js" },
    ...legacyFields("client", "."),
    exports: Object.fromEntries(
      Object.keys(ENTRIES).map((entry) => [entry === "client" ? "." : `./${entry}`, conditionsOf(entry)]),
    ),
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
      const bundled = await bundleFile(source, output);
      await Deno.writeTextFile(output, head + await Deno.readTextFile(output));
      return bundled;
    }),
  ]);
  const bundled = steps.flatMap((step) => {
    if (step.status === "rejected") throw step.reason;
    return Array.isArray(step.value) ? step.value : [];
  });
  await Deno.writeTextFile(join(directory, NOTICES_FILE), noticesOf(bundled, { hasRuntime: false }));
  await Deno.chmod(join(directory, "bin/quartet.js"), 0o755);
  for (const entry of Object.keys(ENTRIES).filter((entry) => entry !== "client")) {
    await writeJson(join(directory, entry, "package.json"), legacyFields(entry, ".."));
  }
  await Deno.copyFile(join(ROOT, "LICENSE"), join(directory, "LICENSE"));
  await Deno.copyFile(join(ROOT, "scripts/package/readme.md"), join(directory, "README.md"));
  await pack(directory, `${directory}-client.tgz`, manifest());
  await pack(directory, `${directory}.tgz`, { ...manifest(), optionalDependencies: { deno: DENO_VERSION } });
}

/** Makes a tarball. For a folder, npm would only create a link, and not install the dependencies. */
async function pack(directory: string, tarball: string, content: unknown): Promise<void> {
  await writeJson(join(directory, "package.json"), content);
  await writeTarball(directory, tarball);
}

if (import.meta.main) {
  const answered = answerWords(Deno.args, HELP);
  if (answered !== undefined) Deno.exit(answered);
  try {
    await makePackage(join(ROOT, "dist/npm"));
    print(`made ${deno.name} ${deno.version}; install it in the folder of an application:`);
    for (const command of installCommands(join(ROOT, "dist/npm.tgz"))) print(command);
  } catch (error) {
    if (!(error instanceof CompileError)) throw error;
    printError(`not made: ${error.message.trimEnd()}`);
    Deno.exitCode = 1;
  }
}
