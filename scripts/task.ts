/** Runs the tasks of `deno.json` and handles their errors. @module */
import { keepDebuggerClosed } from "../src/cli/debugger.ts";
import { UsageError } from "../src/cli/text/arguments.ts";
import { EXIT_MISUSE } from "../src/cli/text/exit_codes.ts";
import { print, printError } from "./print.ts";

/** Runs a task and exits with the task's exit code, or with 64 if the task throws `UsageError`. */
export async function runTask(
  name: string,
  run: (args: readonly string[]) => Promise<number>,
): Promise<never> {
  keepDebuggerClosed();
  try {
    Deno.exit(await run(Deno.args));
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    printError(`error: ${error.message}\nMore: deno task ${name} --help`);
    Deno.exit(EXIT_MISUSE);
  }
}

/**
 * Checks the command line of a task that takes no arguments. Returns undefined if there are no arguments and
 * the task should run. Otherwise prints the help text `page` and returns the exit code: 0 for `--help`, or 2
 * for any other argument.
 */
export function answerWords(args: readonly string[], page: string): number | undefined {
  if (args.length === 0) return undefined;
  if (args.includes("--help") || args.includes("-h")) {
    print(page);
    return 0;
  }
  printError(`this task takes no arguments: ${args.join(" ")}\n\n${page}`);
  return 2;
}
