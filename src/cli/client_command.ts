/**
 * `quartet client`: runs a single verb, an interactive console, or a script.
 *
 * Loads its code in three stages, and stops at the first that understands the command line: `get` and `put`, the
 * other verbs that need a cluster, and all the rest, which includes the simulator.
 * @module
 */
import { type Arguments, parseArguments, refuseReplacedBytes, UsageError } from "./text/arguments.ts";
import { reportUsage } from "./text/exit_codes.ts";
import { Output } from "./text/output.ts";
import type { Verb } from "./text/verb.ts";
import { CLIENT_FLAGS, runVerb } from "./verb_run.ts";
import { GET, PUT } from "./verbs/data/keys.ts";

/** Runs `quartet client …` and returns the exit code. */
export async function clientCommand(args: readonly string[]): Promise<number> {
  // Look for --json before parsing. Why: with --json, a parse error must be JSON too.
  const end = args.indexOf("--");
  const beforeEnd = args.slice(0, end < 0 ? undefined : end);
  const output = new Output({ isJson: beforeEnd.includes("--json") });
  try {
    refuseReplacedBytes(["client", ...args]);
    const plain = plainCall(args, [GET, PUT]) ?? plainCall(args, (await import("./verb_table.ts")).VERBS);
    if (plain !== undefined) return await runVerb(plain.verb, plain.given, output);
    return await (await import("./client_grammar.ts")).runAnyCommand(args, beforeEnd, output);
  } catch (cause) {
    if (!(cause instanceof UsageError)) throw cause;
    return reportUsage(cause, output);
  }
}

/**
 * Parses `args` as a plain call: one of `verbs` under its own name (no alias), with flags that the verb accepts, and
 * without `--help`. Returns undefined for any other command line.
 */
export function plainCall(
  args: readonly string[],
  verbs: readonly Verb[],
): { readonly verb: Verb; readonly given: Arguments } | undefined {
  for (const verb of verbs.filter(({ name }) => args.includes(name))) {
    try {
      const known = { ...CLIENT_FLAGS, ...verb.flags };
      const given = parseArguments(args, known, { overridable: CLIENT_FLAGS });
      const [name, ...words] = given.words;
      if (name === verb.name && !given.flags.has("help")) return { verb, given: { ...given, words } };
    } catch (cause) {
      // Ignore a usage error here. `runAnyCommand` reports it with all verbs loaded, so that the hint can name a flag
      // of another verb.
      if (!(cause instanceof UsageError)) throw cause;
    }
  }
  return undefined;
}
