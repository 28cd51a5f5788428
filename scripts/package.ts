/**
 * `deno task package`: builds the npm package `dist/npm`, which contains the client library, its types,
 * helpers that start test clusters, and the `quartet` command.
 * @module
 */
import { dirname, join } from "@std/path";
import manifest from "../package.json" with { type: "json" };
import { ignoreMissing } from "../src/cli/local/os_process.ts";
import { shellWord } from "../src/base/shell_word.ts";
import { bundleProgram } from "./compile/binary.ts";
import { bundleFile } from "./compile/bundler.ts";
import { CompileError } from "./compile/deno.ts";
import { NOTICES_FILE, noticesOf } from "./compile/notices.ts";
import { writeDeclarations } from "./package/declarations.ts";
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
  const copy = `vendor/quartet-${manifest.version}.tgz`;
  return ["mkdir -p vendor", `cp ${shellWord(tarball)} ${copy}`, `npm install ./${copy}`];
}

const HELP = `Makes the npm package: the client library with its types, and the command quartet.

  deno task package               make dist/npm, and two tarballs with the same files
  npm install -g ./dist/npm.tgz   install only the command
  deno task package --in-place    make dist/npm, and point package.json at it; npm runs this in its own
                                  clone when it installs from git

To install it in the folder of an application:

  ${installCommands("PATH/dist/npm.tgz").join("\n  ")}

dist/npm-client.tgz is the same without Deno (100 MB), which only replicas need.`;

/** The programs beside `main.js`: the path in the package, the source, and the text before the code. */
const PROGRAMS = [
  { path: "bin/quartet.js", source: "scripts/package/command.ts", head: "#!/usr/bin/env node\n" },
  { path: "bin/watchdog.js", source: "src/testing/watchdog_main.ts", head: "" },
];

/** The fields of `package.json` that lead to the built modules. `top` is the path from that file to the build. */
function moduleFields(top: string): Record<string, unknown> {
  const exports = Object.keys(ENTRIES).map((entry) => [
    entry === "client" ? "." : `./${entry}`,
    conditionsOf(entry, top),
  ]);
  return { ...legacyFields("client", top), exports: Object.fromEntries(exports) };
}

/** The `package.json` inside the build, without the dependency on Deno. */
function clientManifest(): Record<string, unknown> {
  const { name, version, description, license, type, sideEffects, engines } = manifest;
  const common = { name, version, description, license, type, sideEffects, engines };
  return { ...common, bin: { quartet: "bin/quartet.js" }, ...moduleFields(".") };
}

/** Builds the package in `directory`, replacing any previous contents. Throws `CompileError`. */
async function build(directory: string): Promise<void> {
  ignoreMissing(() => Deno.removeSync(directory, { recursive: true }));
  const steps = await Promise.allSettled([
    writeDeclarations(join(directory, "lib/types")),
    writeModules(directory),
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
  await writeJson(join(directory, "package.json"), clientManifest());
}

/**
 * Builds the package in `directory`, and beside it the playground and both tarballs. For a folder, npm would only create
 * a link, and not install the dependencies. Throws `CompileError`.
 */
export async function makePackage(directory: string): Promise<void> {
  await build(directory);
  await writePlayground(dirname(directory));
  await writeTarball(directory, `${directory}-client.tgz`);
  const { optionalDependencies } = manifest;
  await writeJson(join(directory, "package.json"), { ...clientManifest(), optionalDependencies });
  await writeTarball(directory, `${directory}.tgz`);
}

/**
 * Turns this clone into the package, for an installation from git. Until then its `package.json` exports only
 * `unbuilt.js`, which explains a blocked build. Throws `CompileError`.
 */
async function makeInPlace(): Promise<void> {
  // npm before 12 passes `-g` on to its preparation of the clone. It would link to the clone, delete that, and succeed.
  const { _PACOTE_NO_PREPARE_: preparedUrl, npm_config_global, npm_config_install_links } = Deno.env
    .toObject();
  if (preparedUrl && npm_config_global === "true" && npm_config_install_links !== "true") {
    throw new CompileError("this npm cannot install a git URL with -g alone; add --install-links");
  }
  await build(join(ROOT, "dist/npm"));
  // Build only once: npm would run `prepare` again, and pnpm then runs `prepack`, which only Yarn 4 needs.
  const scripts = { prepack: "exit 0" };
  await writeJson(join(ROOT, "package.json"), { ...manifest, ...moduleFields("./dist/npm"), scripts });
}

if (import.meta.main) {
  const isInPlace = Deno.args.join(" ") === "--in-place";
  const answered = isInPlace ? undefined : answerWords(Deno.args, HELP);
  if (answered !== undefined) Deno.exit(answered);
  try {
    if (isInPlace) {
      await makeInPlace();
      print("this clone is now the npm package; before you commit, run git restore package.json");
    } else {
      await makePackage(join(ROOT, "dist/npm"));
      print(`made ${manifest.name} ${manifest.version}; install it in the folder of an application:`);
      for (const command of installCommands(join(ROOT, "dist/npm.tgz"))) print(command);
    }
  } catch (error) {
    if (!(error instanceof CompileError)) throw error;
    printError(`not made: ${error.message.trimEnd()}`);
    Deno.exitCode = 1;
  }
}
