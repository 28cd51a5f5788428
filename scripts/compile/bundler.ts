/**
 * Runs `deno bundle`, and removes the traces of this machine from its output, so that two builds of one commit are
 * equal.
 * @module
 */
import { createHash } from "node:crypto";
import { join, resolve } from "@std/path";
import lock from "../../deno.lock" with { type: "text" };
import { attempt } from "../../src/base/attempt.ts";
import { ROOT } from "../repository.ts";
import { CompileError, runDeno } from "./deno.ts";

/** A file of an npm package that is part of a bundle. */
export interface PackageFile {
  /** `NAME@VERSION` of the package. */
  readonly id: string;
  /** The package in Deno's cache. */
  readonly directory: string;
  /** Relative to `directory`. */
  readonly path: string;
}

/** `NAME/VERSION` of each locked package, which is how its directory in the cache ends. */
const LOCKED = Object.keys(JSON.parse(lock).npm).map((key) => key.replace(/^(.[^@]*)@([^_]*).*/, "$1/$2"));

/** The bundler writes the path of each module into a comment, and into the name of the function that loads it. */
const PACKAGE_PATH = new RegExp(
  `^(// | +(?:async )?")(.*)/(${LOCKED.map((each) => RegExp.escape(each)).join("|")})/(.*)`,
  "gm",
);
const FOREIGN_PATH = /^\/\/ (\.\.\/.*|.*\bnode_modules\/.*)\.[cm]?[jt]s$/m;

/** The end of the name of a chunk. The hash covers the paths of its modules. */
const CHUNK_HASH = /-[A-Z2-7]{8}\.js\b/g;

let fetched: Promise<void> | undefined;

/** Runs `deno bundle`. The last argument names the source in an error. Throws `CompileError`. */
export async function runBundler(args: readonly string[], cwd = ROOT): Promise<void> {
  await (fetched ??= fetchEsbuild());
  const problem = await runDeno(["bundle", "--quiet", ...args], cwd, Deno.env.toObject());
  if (problem !== undefined) throw new CompileError(`deno bundle ${args.at(-1)} failed:\n${problem}`);
}

/**
 * The first `deno bundle` on a machine downloads esbuild, copies it and deletes the download, which makes a second
 * one at that moment fail. So each build first bundles an empty file, under a lock that all users of the cache share.
 */
async function fetchEsbuild(): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "quartet-compile-" });
  try {
    const info = new Deno.Command(Deno.execPath(), {
      args: ["info", "--json", "--no-config"],
      cwd: directory,
    });
    const { denoDir } = JSON.parse(new TextDecoder().decode((await info.output()).stdout));
    attempt(() => Deno.mkdirSync(denoDir, { recursive: true }));
    // Nobody downloads into a cache that is read-only.
    using file = attempt(() =>
      Deno.openSync(join(denoDir, "quartet-esbuild.lock"), { create: true, write: true })
    );
    const isExclusive = true;
    await file?.lock(isExclusive);
    const empty = join(directory, "empty.js");
    await Deno.writeTextFile(empty, "");
    const problem = await runDeno(["bundle", "--quiet", empty], ROOT, Deno.env.toObject());
    if (problem !== undefined) {
      throw new CompileError(`Deno cannot get or run its bundler, esbuild:\n${problem}`);
    }
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Bundles a source of the repository into one file. Throws `CompileError`. */
export async function bundleFile(
  source: string,
  output: string,
  flags: string[] = [],
): Promise<PackageFile[]> {
  await runBundler(["--platform", "deno", ...flags, "--output", output, source]);
  const bundled: PackageFile[] = [];
  await Deno.writeTextFile(output, withoutCachePaths(await Deno.readTextFile(output), bundled));
  return bundled;
}

/** Bundles sources into an empty directory, with chunks for shared code and dynamic imports. Throws `CompileError`. */
export async function bundleChunks(sources: readonly string[], directory: string): Promise<PackageFile[]> {
  await runBundler(["--platform", "deno", "--code-splitting", "--outdir", directory, ...sources]);
  const bundled: PackageFile[] = [];
  const files = new Map<string, string>();
  for (const path of filesIn(directory)) {
    files.set(path, withoutCachePaths(await Deno.readTextFile(join(directory, path)), bundled));
    await Deno.remove(join(directory, path));
  }
  for (const [path, code] of withStableNames(files)) await Deno.writeTextFile(join(directory, path), code);
  return bundled;
}

/** The sorted paths of all files below a directory, relative to it and with `/` as the separator. */
export function filesIn(directory: string): string[] {
  return [...Deno.readDirSync(directory)].flatMap(({ name, isDirectory }) =>
    isDirectory ? filesIn(join(directory, name)).map((path) => `${name}/${path}`) : [name]
  ).sort();
}

/** Writes `npm:NAME@VERSION` for each directory in the cache, and adds the files to `bundled`. Throws `CompileError`. */
export function withoutCachePaths(code: string, bundled: PackageFile[]): string {
  const result = code.replaceAll(
    PACKAGE_PATH,
    (_, start: string, cache: string, folder: string, path: string) => {
      const id = folder.replace(/\/(?=[^/]*$)/, "@");
      // Only a comment has the path without escapes.
      if (start === "// ") bundled.push({ id, directory: resolve(ROOT, cache, folder), path });
      return `${start}npm:${id}/${path}`;
    },
  );
  const foreign = FOREIGN_PATH.exec(result)?.[0].slice("// ".length);
  if (foreign === undefined) return result;
  throw new CompileError(
    `the bundle contains ${foreign}, which is not from a package of deno.lock in Deno's cache`,
  );
}

/** Gives each chunk a hash of its code alone, in its name and in the imports of the other files. */
function withStableNames(files: ReadonlyMap<string, string>): Map<string, string> {
  const endings = new Map<string, string>();
  for (const [path, code] of files) {
    const [ending] = path.match(CHUNK_HASH) ?? [];
    if (ending === undefined) continue;
    const hash = createHash("sha256").update(`${path}\n${code}`.replaceAll(CHUNK_HASH, "")).digest("hex");
    endings.set(ending, `-${hash.slice(0, 8)}.js`);
  }
  const rename = (text: string): string =>
    text.replaceAll(CHUNK_HASH, (ending) => endings.get(ending) ?? ending);
  const renamed = new Map<string, string>();
  for (const [path, code] of files) {
    const [name, content] = [rename(path), rename(code)];
    if ((renamed.get(name) ?? content) !== content) {
      throw new CompileError(`two chunks have the name ${name}`);
    }
    renamed.set(name, content);
  }
  return renamed;
}
