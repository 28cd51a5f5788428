/**
 * Builds the command that runs `quartet`, both for spawning a child process and for showing to users.
 * @module
 */
import { basename, fromFileUrl, isAbsolute, join, relative } from "@std/path";
import { attempt } from "../../base/attempt.ts";
import { shellWord } from "../../base/shell_word.ts";

/**
 * The V8 flags for replicas, used with `deno run` and `deno compile`. By default, V8 lets garbage grow to several
 * times the live data, which costs a replica with a million small values much memory and saves little CPU time. So the
 * heap may grow by only 70 percent between two collections. A much lower value makes puts slower.
 *
 * If the memory limit is low, `host/memory_gauge.ts` triggers garbage collection earlier, for which it uses
 * `--expose-gc`.
 */
export const V8_FLAGS = "--v8-flags=--max-semi-space-size=8,--heap-growing-percent=70,--expose-gc";

const BUNDLE_FLAGS = ["--no-config", "--no-lock", "--ext=js"];

/** The first line of a bundle that can be run as a command. */
export const SHEBANG = `#!/usr/bin/env -S deno run -A ${BUNDLE_FLAGS.join(" ")} ${V8_FLAGS}`;

/** A program and its first arguments, to which the arguments of `quartet` are added. */
export type Program = readonly [command: string, ...args: string[]];

/** The arguments with which Deno runs a main module, such as `main.ts`. */
export function runArguments(mainModule: string): string[] {
  // Run a bundle without any Deno configuration: it needs none, and must ignore that of the user's project. A
  // bundle may have any name, so every module that does not end in `.ts` counts as one.
  const alone = mainModule.endsWith(".ts") ? [] : BUNDLE_FLAGS;
  return ["run", "-A", ...alone, V8_FLAGS, mainModule];
}

/** The program that runs a main module with Deno. */
export function programOf(mainModule: string): Program {
  return [Deno.execPath(), ...runArguments(mainModule)];
}

/** The program that this process is running: the compiled binary, or Deno with the main module. */
export function runningProgram(): Program {
  return Deno.build.standalone ? [Deno.execPath()] : programOf(mainModule());
}

/** The path of the main module, or the URL if the module is not a file, such as a module of a package. */
function mainModule(): string {
  return Deno.mainModule.startsWith("file:") ? fromFileUrl(Deno.mainModule) : Deno.mainModule;
}

/**
 * The path of the running compiled binary, or of the running executable script from `deno task compile`;
 * otherwise undefined.
 */
export function runningExecutable(): string | undefined {
  if (Deno.build.standalone) return Deno.execPath();
  const main = mainModule();
  const isScript = !main.endsWith(".ts") && ((attempt(() => Deno.statSync(main).mode) ?? 0) & 0o111) !== 0;
  return isScript ? main : undefined;
}

/** The command that users type to run `deno`. */
export function typedDeno(): string {
  // Under npx, name the npx command: npx puts `deno` into the PATH of this process, but not of the user's shell.
  if (Deno.env.get("npm_command") === "exec") return `npx -y deno@${Deno.version.deno}`;
  return Deno.build.standalone || isDenoInPath() ? "deno" : shellWord(Deno.execPath());
}

/**
 * Whether `deno` in PATH is the running Deno, or a launcher such as npm and version managers install. Another
 * binary may be a Deno that is too old.
 */
function isDenoInPath(): boolean {
  const found = fileInPath("deno") ?? fileInPath("deno.exe");
  if (found === undefined) return false;
  return attempt(() =>
    found === Deno.realPathSync(Deno.execPath()) || Deno.statSync(found).size <= SCRIPT_BYTES_MAX
  ) === true;
}

/** The command that users type to run this program in the current directory. */
export function typedProgram(): string {
  // The `quartet` command of the npm package sets this variable to the command that users type.
  const named = Deno.env.get("QUARTET_COMMAND");
  if (named !== undefined) return named;
  const path = runningExecutable();
  if (path === undefined) {
    const installed = fileInPath("quartet");
    if (installed !== undefined && isScriptOfInstall(installed)) return "quartet";
    const main = mainModule();
    return `${typedDeno()} run -A ${isAbsolute(main) ? typedPath(main) : main}`;
  }
  // Prefer the bare name to the path. Why: a user may have a link to the binary in PATH.
  for (const name of new Set(["quartet", basename(path)])) {
    const found = fileInPath(name);
    if (found !== undefined && found === attempt(() => Deno.realPathSync(path))) return name;
  }
  const typed = typedPath(path);
  const hasDirectory = /[/\\]/.test(typed);
  if (hasDirectory) return typed;
  return Deno.build.os === "windows" ? `.\\${typed}` : `./${typed}`;
}

/** The file that runs when users type this name, with links resolved; undefined if there is none in PATH. */
function fileInPath(name: string): string | undefined {
  return (Deno.env.get("PATH") ?? "").split(Deno.build.os === "windows" ? ";" : ":")
    .map((directory) => attempt(() => Deno.realPathSync(join(directory, name))))
    .find((each) => each !== undefined);
}

/**
 * Maximum size of a script that only launches a program, such as the one that `deno install` writes.
 */
const SCRIPT_BYTES_MAX = 10_000;

/** Whether `path` is the script that `deno install` wrote for the running main module. */
function isScriptOfInstall(path: string): boolean {
  return attempt(() =>
    Deno.statSync(path).size <= SCRIPT_BYTES_MAX && Deno.readTextFileSync(path).includes(Deno.mainModule)
  ) === true;
}

/** The path relative to the working directory. A path outside this directory is returned unchanged. */
export function shortPath(path: string): string {
  const short = relative(Deno.cwd(), path);
  return short.startsWith("..") ? path : short || ".";
}

/** The path from `shortPath`, quoted for a shell if necessary. */
export function typedPath(path: string): string {
  return shellWord(shortPath(path));
}
