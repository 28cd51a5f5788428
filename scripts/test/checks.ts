/** Runs commands that pass or fail as a whole, such as a linter, as jobs beside the tests. @module */
import { ROOT } from "../repository.ts";
import type { TestResult } from "./results.ts";

/** A command that passes if it exits with 0. It counts as one test. */
export interface Check {
  readonly name: string;
  /** The program and its arguments. The program `deno` is the Deno that is running. */
  readonly command: readonly [string, ...string[]];
  /** What to do after a failure. */
  readonly advice: string;
}

/** The result of a check has this word in place of a test file. */
const CHECK_FILE = "checks";

/** Runs a check in the repository. `signal` ends it early. A check whose program is not installed is ignored. */
export async function runCheck({ name, command, advice }: Check, signal: AbortSignal): Promise<TestResult> {
  const [program, ...args] = command;
  const beganMs = performance.now();
  let ended: Deno.CommandOutput;
  try {
    const path = program === "deno" ? Deno.execPath() : program;
    const options = { args, cwd: ROOT, stdin: "null", stdout: "piped", stderr: "piped", signal } as const;
    ended = await new Deno.Command(path, options).spawn().output();
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
    const reason = `${name} needs ${program}, which is not installed`;
    return { file: CHECK_FILE, name: `${name} (ignored: ${reason})`, outcome: "ignored", seconds: 0 };
  }
  const result = { file: CHECK_FILE, name, seconds: (performance.now() - beganMs) / 1000 };
  if (ended.success) return { ...result, outcome: "passed" };
  const output = [ended.stdout, ended.stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
  // Indent the output. Otherwise CI would add a line of counts in it to the counts of the whole run.
  const lines = output.trim().split("\n").map((line) => `  ${line}`);
  const error = [...lines, `exit code ${ended.code}; ${advice}`, `repeat: ${command.join(" ")}`].join("\n");
  return { ...result, outcome: "failed", error };
}

/** The text that is printed when a check has ended. */
export function describeCheck({ file, name, outcome, seconds, error }: TestResult): string {
  if (outcome === "failed") return `\nFAILED ${file}: ${name}\n${error}\n`;
  return outcome === "ignored" ? name : `${name}: passed in ${Math.round(seconds)} s`;
}
