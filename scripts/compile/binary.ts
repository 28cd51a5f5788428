/**
 * Builds binaries, each of which contains the Deno runtime for its platform and a bundle of the sources and
 * their dependencies. Why: without the bundle, Deno would embed every package in the lock file.
 * @module
 */
import { join } from "@std/path";
import { ROOT } from "../repository.ts";
import { ignoreMissing } from "../../src/cli/local/os_process.ts";
import { SHEBANG, V8_FLAGS } from "../../src/cli/local/program.ts";
import { commitOf } from "../../src/host/commit.ts";
import { bundleChunks, bundleFile, filesIn, type PackageFile } from "./bundler.ts";
import { CompileError, runDeno } from "./deno.ts";
import { noticesOf } from "./notices.ts";
import { HEAD_BYTES, systemOf, type Target, targetName } from "./target.ts";

/**
 * The `require` of the bundle. Most commands import the modules in the pattern and never use them, so these load
 * when one of their names is first read.
 */
const REQUIRE = `const require = (name) => {
  const load = () => globalThis.process.getBuiltinModule(name);
  if (!/^node:(crypto|http|net|tls)$/.test(name)) return load();
  const known = Object.create(null);
  return new Proxy(known, { get: (_, key) => known[key] ??= load()[key] });
};
`;

/**
 * Bundles `main.ts` into one file, with the `playground` from `packPlayground`. Resolves to the files of packages in it.
 * Throws `CompileError`.
 *
 * The file runs as an ES module, but is bundled as CommonJS. Why: the bundler would move every import of `node:` to
 * the top, and each command would load them all, which doubles the time that Deno needs to start.
 */
export async function bundleProgram(output: string, playground: string): Promise<PackageFile[]> {
  const bundled = await bundleFile("main.ts", output, ["--format", "cjs"]);
  await finish(output, commitLine() + REQUIRE, playground, noticesOf(bundled, { hasRuntime: false }));
  return bundled;
}

/**
 * Bundles `main.ts` into `main.js` and a file for each dynamic import, so that a command parses only the code that
 * it needs. A binary has no code cache, and parsing everything would nearly double the time of `client get`.
 * Resolves to the notices.
 */
async function bundleInParts(directory: string, playground: string): Promise<string> {
  const notices = noticesOf(await bundleChunks(["main.ts"], directory), { hasRuntime: true });
  const head = commitLine();
  for (const path of filesIn(directory)) await finish(join(directory, path), head, playground, notices);
  return notices;
}

/** `src/host/commit.ts` reads the commit. */
function commitLine(): string {
  return `const QUARTET_COMMIT = ${JSON.stringify(commitOf(ROOT) ?? null)};\n`;
}

/** Puts `head` in front of a file from the bundler, fills in the playground and the notices, and makes it ASCII. */
async function finish(output: string, head: string, playground: string, notices: string): Promise<void> {
  const filled = (await Deno.readTextFile(output))
    .replace(/(?<=\bPACKED_PLAYGROUND = ")(?=")/, playground)
    .replace(/(?<=\bBUNDLED_NOTICES = )"[^"]*"/, () => JSON.stringify(notices));
  // V8 needs half the memory for a source in ASCII, and loads it faster. The bundler escapes strings, but not comments
  // and regular expressions. It also leaves `String.raw` alone, whose text must therefore be ASCII.
  const code = filled.replaceAll(
    /[\u0080-\uffff]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
  await Deno.writeTextFile(output, head + code);
}

/**
 * Writes the program as one executable file that runs on the `deno` in PATH. Resolves to its notices. Throws
 * `CompileError`.
 */
export async function writeScript(output: string, playground: string): Promise<string> {
  const bundle = await Deno.makeTempFile({ prefix: "quartet-compile-", suffix: ".js" });
  try {
    const bundled = await bundleProgram(bundle, playground);
    // The old file may be a binary that is running, which cannot be overwritten.
    ignoreMissing(() => Deno.removeSync(output));
    await Deno.writeTextFile(output, `${SHEBANG}\n${await Deno.readTextFile(bundle)}`, { mode: 0o755 });
    return noticesOf(bundled, { hasRuntime: false });
  } finally {
    await Deno.remove(bundle);
  }
}

/** One bundle, from which any number of binaries can be made. Disposing removes the bundle. */
export class Bundle implements AsyncDisposable {
  readonly #directory: string;
  /** The notices of a binary. */
  readonly notices: string;

  private constructor(directory: string, notices: string) {
    this.#directory = directory;
    this.notices = notices;
  }

  /** Bundles the sources. Throws `CompileError`. */
  static async make(playground: string): Promise<Bundle> {
    const directory = await Deno.makeTempDir({ prefix: "quartet-compile-" });
    try {
      return new Bundle(directory, await bundleInParts(directory, playground));
    } catch (cause) {
      await Deno.remove(directory, { recursive: true });
      throw cause;
    }
  }

  /** Builds `output` for this machine, using the runtime in `DENORT_BIN` if set. Throws `CompileError`. */
  async compile(output: string): Promise<void> {
    const problem = await keepingUnlessMade(output, () => this.#compile(output, [], Deno.env.toObject()));
    if (problem === undefined) return;
    const runtime = Deno.env.get("DENORT_BIN");
    if (runtime !== undefined) {
      throw new CompileError(
        `deno compile failed with DENORT_BIN (${runtime}); the file must be a denort that Deno ` +
          `${Deno.version.deno} accepts:\n${problem}`,
      );
    }
    if (!isRuntimeMissing(problem)) throw new CompileError(`deno compile failed:\n${problem}`);
    throw new CompileError(
      `${missingRuntime(problem)}\n` +
        "deno task compile --script downloads nothing, and makes one executable file that needs Deno",
    );
  }

  /** Builds `output` for the given platform. Throws `CompileError`. */
  async compileFor(target: Target, output: string): Promise<void> {
    if (target.triple === Deno.build.target) return await this.compile(output);
    // Why: DENORT_BIN is the runtime for this machine, but Deno would silently use it for every platform.
    const { DENORT_BIN: _, ...env } = Deno.env.toObject();
    const problem = await this.#compile(output, ["--target", target.triple], env);
    if (problem !== undefined) {
      throw new CompileError(
        isRuntimeMissing(problem) ? missingRuntime(problem) : `deno compile failed:\n${problem}`,
      );
    }
    using file = await Deno.open(output);
    const head = new Uint8Array(HEAD_BYTES);
    const made = systemOf(head.subarray(0, await file.read(head) ?? 0));
    if (made === targetName(target)) return;
    throw new CompileError(`deno compile made a binary for ${made ?? "an unknown system"} instead`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Deno.remove(this.#directory, { recursive: true });
  }

  #compile(output: string, flags: string[], env: Record<string, string>): Promise<string | undefined> {
    const args = [
      "compile",
      "--quiet",
      "-A",
      "--no-check",
      // Deno would load bytecode from a fixed name in the shared temporary directory, whoever owns that file.
      "--no-code-cache",
      V8_FLAGS,
      ...flags,
      "--output",
      output,
      "main.js",
    ];
    // Deno runs in the directory of the bundle. Why: without a deno.json and a lock file, Deno embeds only
    // the bundle.
    return runDeno(args, this.#directory, env);
  }
}

/**
 * Calls `make` to build a file. If `make` resolves to an error, restores the previous file, if any. Why: Deno
 * removes the previous file before compiling.
 */
export async function keepingUnlessMade(
  path: string,
  make: () => Promise<string | undefined>,
): Promise<string | undefined> {
  const kept = `${path}.before`;
  ignoreMissing(() => Deno.removeSync(kept));
  ignoreMissing(() => Deno.linkSync(path, kept));
  const problem = await make();
  if (problem !== undefined) ignoreMissing(() => Deno.renameSync(kept, path));
  // The link is removed even after the rename. Why: a rename has no effect if both names refer to the same
  // file.
  ignoreMissing(() => Deno.removeSync(kept));
  return problem;
}

function isRuntimeMissing(problem: string): boolean {
  return problem.includes("base binary");
}

function missingRuntime(problem: string): string {
  const line = problem.split("\n").find((text) => text.includes("url (")) ?? problem;
  return `Deno's runtime for compiled binaries (denort ${Deno.version.deno}) could not be downloaded: ${line.trim()}`;
}
