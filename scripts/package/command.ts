/**
 * The `quartet` command of the npm package, which runs the bundled program on Deno. Under Deno, the command
 * uses the current runtime; otherwise the optional dependency `deno`, or else the `deno` in PATH.
 *
 * Where it can, this process becomes the program, so that SIGKILL and SIGSTOP reach a replica. Elsewhere the program
 * runs as a child.
 * @module
 */
import { spawn } from "node:child_process";
import { accessSync, constants, existsSync, statSync } from "node:fs";
import { delimiter, isAbsolute, join } from "node:path";
import { fileURLToPath } from "node:url";
import { attempt } from "../../src/base/attempt.ts";
import { ignoreDebugSignal, keepDebuggerClosed } from "../../src/cli/debugger.ts";
import { runArguments } from "../../src/cli/local/program.ts";
import { findDeno, missingDeno } from "./find_deno.ts";

// Do not import `node:process`: that opens the standard streams, and so makes pipes non-blocking, also for the program.
const process: NodeJS.Process = globalThis.process;

const PATH_FOLDERS = (process.env.PATH ?? "").split(delimiter);

/** The exit code if the program cannot be started, as in shells. */
const EXIT_MISSING = 127;

/** What users type to run this command; undefined if it has no short name, so that the program prints its path. */
function typedCommand(): string | undefined {
  // npx and npm's scripts put the command into the PATH of this process, but not into that of the user's shell.
  if (process.env.npm_command) return "npx quartet";
  if (PATH_FOLDERS.some((folder) => existsSync(join(folder, "quartet")))) return "quartet";
  return existsSync("node_modules/.bin/quartet") ? "npx quartet" : undefined;
}

function isExecutable(path: string): boolean {
  return attempt(() => {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  }) === true;
}

/** Replaces this process with a program. Returns only if that is impossible. */
function become(program: string, args: readonly string[], env: NodeJS.ProcessEnv): void {
  if (process.platform === "win32" || "Deno" in globalThis) return;
  // Look for the file first, because `execve` does not search PATH, and aborts Node 26.0 if it fails.
  const paths = isAbsolute(program) ? [program] : PATH_FOLDERS.map((folder) => join(folder, program));
  const path = paths.find(isExecutable);
  if (path === undefined) return;
  // After a failure, Node would warn that `execve` is experimental.
  process.removeAllListeners("warning");
  attempt(() => process.execve?.(path, [path, ...args], env));
}

/** Runs a program, passes signals on to it, and ends as it does. */
function runAsChild(program: string, args: readonly string[], env: NodeJS.ProcessEnv): void {
  const child = spawn(program, args, { stdio: "inherit", env });
  child.on("error", (error) => {
    process.stderr.write(`${missingDeno(error)}\n`);
    process.exit(EXIT_MISSING);
  });
  // A process manager signals only this process. Ctrl-C also reaches the child, which then counts the two as one. On
  // Windows, `kill` would end the child at once.
  process.on("SIGINT", () => process.platform === "win32" || child.kill("SIGINT"));
  for (const signal of ["SIGTERM", "SIGHUP"] as const) process.on(signal, () => child.kill(signal));
  // Without a listener, Node would open its debugger.
  if (process.platform !== "win32") process.on("SIGUSR1", () => {});
  if ("Deno" in globalThis) {
    if (process.argv[2] === "replica") ignoreDebugSignal();
    else keepDebuggerClosed();
  }
  child.on("exit", (code, signal) => {
    if (signal === null) process.exit(code ?? 1);
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
}

const main = fileURLToPath(new URL("../main.js", import.meta.url));
const args = [...runArguments(main), ...process.argv.slice(2)];
// The program uses `QUARTET_COMMAND` as its own name when suggesting commands to the user.
const typed = typedCommand();
const env = typed === undefined ? process.env : { ...process.env, QUARTET_COMMAND: typed };
const deno = findDeno();
become(deno, args, env);
runAsChild(deno, args, env);
