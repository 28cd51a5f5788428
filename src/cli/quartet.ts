/**
 * Dispatches the command line of the `quartet` binary: runs `quartet replica` or `quartet client`, or else
 * prints the version, help or an error.
 * @module
 */
import { clientCommand } from "./client_command.ts";
import { replicaCommand } from "./replica/command.ts";
import { topCommand, unlessOutputIsLost } from "./top_command.ts";

/** Runs `quartet ARGS` and returns the exit code. */
export function quartet(args: readonly string[]): Promise<number> {
  const [name, ...rest] = args;
  return unlessOutputIsLost(() => {
    const isCommand = name === "replica" || name === "client";
    if (isCommand && rest[0] === "--version") return topCommand(rest);
    if (name === "replica") return replicaCommand(rest);
    if (name === "client") return clientCommand(rest);
    return topCommand(args);
  });
}
