/**
 * `bundle.ts DIRECTORY SOURCE…` writes the type declarations of these sources of the repository, with only the types
 * that they need. This folder has its own `deno.json`, so that only a build of the package downloads the compiler.
 * @module
 */
import { build } from "rolldown";
import { dts } from "rolldown-plugin-dts";

/** Removes the mark of private fields from classes. With it, a wrapper or a fake of a client would not count as one. */
const STRUCTURAL_CLASSES = {
  name: "structural-classes",
  renderChunk: (code: string): string => code.replaceAll(/^\s*#private;\n/gm, ""),
};

const [directory, ...sources] = Deno.args;
await build({
  input: Object.fromEntries(sources.map((source) => [source.replace(/^\.\/|\.ts$/g, ""), source])),
  plugins: dts({ dtsOnly: true, generator: "tsgo", tsconfig: `${import.meta.dirname}/tsconfig.json` }),
  output: { dir: directory, plugins: [STRUCTURAL_CLASSES] },
});
