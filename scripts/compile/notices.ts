/** Collects the copyright notices and licences of everything that a build contains. @module */
import { join } from "@std/path";
import licence from "../../LICENSE" with { type: "text" };
import { filesIn, type PackageFile } from "./bundler.ts";
import { CompileError } from "./deno.ts";

/** The name of the file with the notices, beside a program and in the npm package. */
export const NOTICES_FILE = "quartet-NOTICES.txt";

const LICENCE_FILE = /^(licen[cs]e|copying|copyright|notice)/i;
const MIT_TERMS = licence.slice(licence.indexOf("Permission is hereby granted")).trim();

const RUNTIME = `The binary contains the Deno runtime, which is under the MIT licence:

Copyright 2018-2026 the Deno authors

${MIT_TERMS}

The runtime in turn contains V8, ICU, Rust crates and other libraries under
their own licences. Deno publishes the runtime without their notices, so they
are not reproduced here. Its sources name them: https://github.com/denoland/deno`;

/** The notices of quartet, of the packages, and for a binary of Deno. Throws `CompileError`. */
export function noticesOf(
  bundled: readonly PackageFile[],
  { hasRuntime }: { readonly hasRuntime: boolean },
): string {
  const packages = Map.groupBy(bundled, ({ id }) => id);
  const byText = Map.groupBy([...packages.keys()].sort(), (id) => licenceOf(packages.get(id)!));
  const sections = [
    ["quartet", licence.trim()],
    ...hasRuntime ? [["Deno", RUNTIME]] : [],
    ...[...byText].map(([text, ids]) => [ids.join("\n"), text]),
  ];
  const rule = "=".repeat(80);
  return sections.map(([title, text]) => `${rule}\n${title}\n${rule}\n\n${text}\n`).join("\n");
}

/** The licence text of a package, given its files in the bundle. */
function licenceOf(files: readonly PackageFile[]): string {
  const { id, directory } = files[0]!;
  const read = (path: string): string =>
    Deno.readTextFileSync(join(directory, path)).replaceAll("\r\n", "\n");
  const texts = filesIn(directory).filter((path) => LICENCE_FILE.test(path)).map((path) => read(path).trim());
  if (texts.some((text) => text !== "")) return texts.join("\n\n");

  // `deno-std` has no licence file, but names its licence and the holders of the copyright.
  const lines = files.flatMap(({ path }) => read(path).match(/(?<=^\/\/ )Copyright .*/gm) ?? []);
  const holders = [...new Set(lines)].sort();
  const isMit = JSON.parse(read("package.json")).license === "MIT" &&
    holders.every((line) => /\bMIT\b/.test(line));
  if (!isMit || holders.length === 0) {
    throw new CompileError(`${id} has no licence text in ${directory}, so it cannot be shipped`);
  }
  return "This package has no licence file. Its package.json names the MIT licence, whose\n" +
    `standard terms follow the copyright lines of the bundled files.\n\n${
      holders.join("\n")
    }\n\n${MIT_TERMS}`;
}
