/**
 * Builds the modules that applications import. The entries share their code in chunks, and `import` and `require` get
 * the same format, so that a process loads the library only once:
 *
 * - `lib/` is CommonJS, for Node and Deno. `import` gets a wrapper around it. The types are here too.
 * - `esm/` has ES modules, for bundlers, which cannot put `require("node:net")` into an ES module.
 * @module
 */
import { dirname, join, relative } from "@std/path";
import { posix } from "node:path";
import deno from "../../deno.json" with { type: "json" };
import { bundleChunks, bundleFile, filesIn, type PackageFile, runBundler } from "../compile/bundler.ts";

/** The source of each entry, by its name in the package. */
export const ENTRIES: Readonly<Record<string, string>> = Object.fromEntries(
  Object.entries(deno.exports).map(([path, source]) => [path.slice("./".length) || "client", source]),
);

/** Makes the code use the imported `Deno` instead of the global one, which Node does not have. */
const IMPORT_DENO = 'import { Deno } from "./deno_on_node.js";\n';
/** Replaces `IMPORT_DENO` in the entry `testing`, which is the only module that starts processes. */
const IMPORT_DENO_WITH_PROCESSES = `import { Deno as DenoOfClient } from "./deno_on_node.js";
import { withProcesses } from "./processes_on_node.js";
const Deno = withProcesses(DenoOfClient);
`;

/** In CommonJS, the bundler replaces `import.meta` with an empty object. */
const EMPTY_META = /\bimport_meta = \{\}/;
/** A getter, so that the client still loads if it is bundled into an ES module, which has no `__filename`. */
const META = 'import_meta = { get url() { return require("node:url").pathToFileURL(__filename).href; } }';

/** jest refuses `import()` in CommonJS. */
const LATE_IMPORT = /\bawait import\(("node:[^"]+")\)/g;

/** The comment with which the bundler names a file of `esm/`, by its path from the repository. */
const ESM_PATH = /^\/\/ .*\/(?=esm\/[\w-]+\.js$)/gm;

/** The conditions of an entry in `exports` of `package.json`. `top` is the path to the package. */
export function conditionsOf(entry: string, top: string): Record<string, unknown> {
  return {
    types: { import: `${top}/lib/${entry}.d.mts`, require: `${top}/lib/${entry}.d.ts` },
    module: `${top}/esm/${entry}.js`,
    import: `${top}/lib/${entry}.mjs`,
    require: `${top}/lib/${entry}.js`,
  };
}

/** The fields of `package.json` for tools that do not know `exports`. `top` is the path to the package. */
export function legacyFields(entry: string, top: string): { main: string; types: string } {
  return { main: `${top}/lib/${entry}.js`, types: `${top}/lib/${entry}.d.ts` };
}

/**
 * Writes `esm/` and `lib/` into the package, except for `lib/types/`. Resolves to the files of packages in them. Throws
 * `CompileError`.
 */
export async function writeModules(directory: string): Promise<PackageFile[]> {
  const [esm, lib] = [join(directory, "esm"), join(directory, "lib")];
  const bundled = [
    ...await bundleFile("scripts/package/deno_on_node.ts", join(esm, "deno_on_node.js")),
    ...await bundleFile("scripts/package/processes_on_node.ts", join(esm, "processes_on_node.js")),
    ...await writeEntries(esm),
  ];
  const names = filesIn(esm);
  const sources = names.map((name) => join(esm, name));
  await bundle("--format", "cjs", "--inline-imports=false", "--outdir", lib, ...sources);
  for (const path of names.map((name) => join(lib, name))) {
    const code = (await Deno.readTextFile(path)).replaceAll(ESM_PATH, "// ");
    await Deno.writeTextFile(path, code.replace(EMPTY_META, META).replaceAll(LATE_IMPORT, "require($1)"));
  }
  await writeJson(join(lib, "package.json"), { type: "commonjs" });
  for (const [entry, source] of Object.entries(ENTRIES)) {
    const [, list] = /^export \{([^}]*)\};$/m.exec(await Deno.readTextFile(join(esm, `${entry}.js`)))!;
    const exported = list!.match(/\w+(?=,|\s*$)/g)!.join(", ");
    const wrapper = `import all from "./${entry}.js";\nexport const { ${exported} } = all;\n`;
    await Deno.writeTextFile(join(lib, `${entry}.mjs`), wrapper);
    const types = '/// <reference lib="es2022" />\n/// <reference lib="esnext.disposable" />\n' +
      `export * from "./${posix.join("types", source).replace(/\.ts$/, ".js")}";\n`;
    for (const ending of ["d.ts", "d.mts"]) await Deno.writeTextFile(join(lib, `${entry}.${ending}`), types);
  }
  return bundled;
}

/** Writes an ES module for each entry, and those with the code that they share. */
async function writeEntries(esm: string): Promise<PackageFile[]> {
  const split = await Deno.makeTempDir({ prefix: "quartet-modules-" });
  try {
    const bundled = await bundleChunks(Object.values(ENTRIES), split);
    const chunks = [...Deno.readDirSync(split)].filter(({ isFile }) => isFile).map(({ name }) => name);
    const files = [
      ...Object.entries(ENTRIES).map(([name, source]) => [name, relative("src", source)] as const),
      ...chunks.map((name) => [name.replace(/\.js$/, ""), name] as const),
    ];
    for (const [name, source] of files) {
      const code = await Deno.readTextFile(join(split, source.replace(/\.ts$/, ".js")));
      // The entries move out of the folders of their sources.
      const moved = code.replaceAll(/"(\.\.\/)+(?=chunk-)/g, '"./');
      const head = name === "testing" ? IMPORT_DENO_WITH_PROCESSES : IMPORT_DENO;
      await Deno.writeTextFile(join(esm, `${name}.js`), head + moved);
    }
    return bundled;
  } finally {
    await Deno.remove(split, { recursive: true });
  }
}

/** Runs `deno bundle` in the repository. Throws `CompileError`. */
export function bundle(...args: readonly string[]): Promise<void> {
  return runBundler(["--platform", "deno", ...args]);
}

/** Writes a JSON file, and creates its folder if necessary. */
export async function writeJson(path: string, content: unknown): Promise<void> {
  await Deno.mkdir(dirname(path), { recursive: true });
  await Deno.writeTextFile(path, `${JSON.stringify(content, null, 2)}\n`);
}
