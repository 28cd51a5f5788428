/** Prints lines. If the reader of the output has closed the pipe, the task continues. @module */
import { writeAll } from "../src/cli/text/output.ts";

/** Prints text and a newline to stdout. */
export function print(text: string): void {
  writeAll(Deno.stdout, text + "\n");
}

/** Prints text and a newline to stderr. */
export function printError(text: string): void {
  writeAll(Deno.stderr, text + "\n");
}
