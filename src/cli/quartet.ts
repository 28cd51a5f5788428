/**
 * Dispatches the command line of the `quartet` binary: runs `quartet replica` or `quartet client`, or else
 * prints the version, help or an error.
 *
 * Each command is imported when it runs. Why: loading all of them takes longer than a request does.
 * @module
 */
import { EXIT_OUTPUT_LOST } from "./text/exit_codes.ts";
import { OutputLostError, writeNote } from "./text/output.ts";

/** Runs `quartet ARGS` and returns the exit code. */
export async function quartet(args: readonly string[]): Promise<number> {
  const [name, ...rest] = args;
  try {
    const isCommand = name === "replica" || name === "client";
    if (!isCommand || rest[0] === "--version") {
      return (await import("./top_command.ts")).topCommand(isCommand ? rest : args);
    }
    if (name === "replica") return await (await import("./replica/command.ts")).replicaCommand(rest);
    return await (await import("./client_command.ts")).clientCommand(rest);
  } catch (cause) {
    if (!(cause instanceof OutputLostError)) throw cause;
    writeNote(
      `error: the command may have run, but its output cannot be written to stdout: ${cause.message}`,
    );
    return EXIT_OUTPUT_LOST;
  }
}
