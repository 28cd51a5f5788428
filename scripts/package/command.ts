/**
 * The `quartet` command of the npm package, which runs the bundled program on Deno. Under Deno, the command
 * uses the current runtime; otherwise the optional dependency `deno`, or else the `deno` in PATH.
 * @module
 */
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { ignoreDebugSignal, keepDebuggerClosed } from "../../src/cli/debugger.ts";
import { runArguments } from "../../src/cli/local/program.ts";
import { findDeno, missingDeno } from "./find_deno.ts";

/** The exit code if the program cannot be started, as in shells. */
const EXIT_MISSING = 127;

/** What users type to run this command; undefined if it has no short name, so that the program prints its path. */
function typedCommand(): string | undefined {
  // npx and npm's scripts put the command into the PATH of this process, but not into that of the user's shell.
  if (process.env.npm_command) return "npx quartet";
  const folders = (process.env.PATH ?? "").split(delimiter);
  if (folders.some((folder) => existsSync(join(folder, "quartet")))) return "quartet";
  return existsSync("node_modules/.bin/quartet") ? "npx quartet" : undefined;
}

const main = fileURLToPath(new URL("../main.js", import.meta.url));
const args = [...runArguments(main), ...process.argv.slice(2)];
// The program uses `QUARTET_COMMAND` as its own name when suggesting commands to the user.
const typed = typedCommand();
const env = typed === undefined ? process.env : { ...process.env, QUARTET_COMMAND: typed };
const child = spawn(findDeno(), args, { stdio: "inherit", env });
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
