/**
 * `deno task package`: builds the npm package `dist/npm`, which contains the client library, its types,
 * helpers that start test clusters, and the `quartet` command.
 * @module
 */
import { basename, dirname, join } from "@std/path";
import deno from "../deno.json" with { type: "json" };
import { ignoreMissing } from "../src/cli/local/os_process.ts";
import { commitLine, CompileError, runDeno } from "./compile/binary.ts";
import { declarationOf, writeDeclarations } from "./package/declarations.ts";
import { print, printError } from "./print.ts";
import { ROOT } from "./repository.ts";
import { answerWords } from "./task.ts";

const HELP = `Makes the npm package: the client library with its types, and the command quartet.

  deno task package                make dist/npm, and dist/npm.tgz with the same files
  npm install PATH/dist/npm.tgz    install it in the folder of an application
  npm install -g dist/npm.tgz      install only the command`;

/** The version of the npm package `deno`. If that package is installed, the `quartet` command runs it. */
const DENO_VERSION = "2.8.3";

const { ".": CLIENT, "./testing": TESTING } = deno.exports;

/** For each bundle: its path in the package, its entry point, and the text to prepend to its code. */
const BUNDLES = [
  { path: "main.js", source: "main.ts", head: commitLine() },
  { path: "bin/quartet.js", source: "scripts/package/command.ts", head: "#!/usr/bin/env node\n" },
  { path: "lib/deno_on_node.js", source: "scripts/package/deno_on_node.ts", head: "" },
  // The bundle imports `Deno`. Why: the code then uses the imported `Deno` instead of the global one, which
  // Node does not have.
  { path: "lib/client.js", source: CLIENT, head: 'import { Deno } from "./deno_on_node.js";\n' },
  { path: "lib/testing.js", source: TESTING, head: "" },
];

/** The content of the file that Node gets instead of `lib/testing.js`. */
const NEEDS_DENO =
  `throw new Error("quartet-kv/testing runs only on Deno; run the tests with npx deno test -A");\n`;

/** The content of `package.json`. */
function manifest(): Record<string, unknown> {
  const { name, version } = deno;
  return {
    name,
    version,
    description: "Client library and command-line tool for quartet, a replicated key-value store",
    license: "MIT",
    type: "module",
    engines: { ["node"]: ">=20" },
    bin: { quartet: "bin/quartet.js" },
    exports: {
      ".": { types: `./types/${declarationOf(CLIENT)}`, default: "./lib/client.js" },
      "./testing": {
        types: `./types/${declarationOf(TESTING)}`,
        deno: "./lib/testing.js",
        default: "./lib/needs_deno.js",
      },
    },
    // The dependency is optional, so `--omit=optional` skips it. Why: the client library does not need Deno,
    // which takes 100 MB.
    optionalDependencies: { deno: DENO_VERSION },
  };
}

/** Builds the package in `directory`, replacing any previous contents. Throws `CompileError`. */
export async function makePackage(directory: string): Promise<void> {
  ignoreMissing(() => Deno.removeSync(directory, { recursive: true }));
  for (const { path, source, head } of BUNDLES) {
    const output = join(directory, path);
    await Deno.mkdir(dirname(output), { recursive: true });
    const args = ["bundle", "--quiet", "--platform", "deno", "--output", output, source];
    const problem = await runDeno(args, ROOT, Deno.env.toObject());
    if (problem !== undefined) throw new CompileError(`deno bundle ${source} failed:\n${problem}`);
    await Deno.writeTextFile(output, head + await Deno.readTextFile(output));
  }
  await Deno.chmod(join(directory, "bin/quartet.js"), 0o755);
  await Deno.writeTextFile(join(directory, "lib/needs_deno.js"), NEEDS_DENO);
  const problem = await writeDeclarations(join(directory, "types"));
  if (problem !== undefined) throw new CompileError(`cannot generate the type declarations:\n${problem}`);
  await Deno.writeTextFile(join(directory, "package.json"), `${JSON.stringify(manifest(), null, 2)}\n`);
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
