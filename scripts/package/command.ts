/**
 * The `quartet` command of the npm package, which runs the bundled program on Deno. Under Deno, the command
 * uses the current runtime; otherwise the optional dependency `deno`, or else the `deno` in PATH.
 * @module
 */
import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { runArguments } from "../../src/cli/local/program.ts";

/** The exit code if the program cannot be started, as in shells. */
const EXIT_MISSING = 127;

/** Returns the path of the Deno executable, or `deno` to have the executable looked up in PATH. */
function findDeno(): string {
  // Set if the command itself runs on Deno, for example after `deno install -g npm:quartet-kv`.
  if (process.versions.deno !== undefined) return process.execPath;
  try {
    return createRequire(import.meta.url)("deno/install_api.cjs").runInstall();
  } catch {
    return "deno";
  }
}

const main = fileURLToPath(new URL("../main.js", import.meta.url));
const args = [...runArguments(main), ...process.argv.slice(2)];
// The program uses `QUARTET_COMMAND` as its own name when suggesting commands to the user.
const env = {
  ...process.env,
  QUARTET_COMMAND: process.env.npm_command === "exec" ? "npx quartet" : "quartet",
};
const child = spawn(findDeno(), args, { stdio: "inherit", env });
child.on("error", (error) => {
  process.stderr.write(
    `quartet needs Deno, which could not be started (${error.message}); run npm install deno@2.8.3\n`,
  );
  process.exit(EXIT_MISSING);
});
// Ctrl-C also reaches the child, which decides when to end.
process.on("SIGINT", () => {});
for (const signal of ["SIGTERM", "SIGHUP"] as const) process.on(signal, () => child.kill(signal));
child.on("exit", (code, signal) => {
  if (signal === null) process.exit(code ?? 1);
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
});
