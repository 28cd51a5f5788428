/**
 * Reads a command line of `quartet client` with all verbs loaded: aliases, help, the verbs that need no cluster,
 * the console, scripts, and the hints for mistakes.
 * @module
 */
import { accessOf } from "./cluster/access.ts";
import { clientPage, SESSION_FLAGS, verbPage } from "./console/client_help.ts";
import { LOCAL_VERBS } from "./console/completion.ts";
import { isAtTerminal, sessionCommand } from "./console/session_command.ts";
import { findSessionVerb } from "./console/session_verbs.ts";
import { type Arguments, parseArguments, UsageError } from "./text/arguments.ts";
import { showHelp } from "./text/help_text.ts";
import type { Output } from "./text/output.ts";
import type { Verb } from "./text/verb.ts";
import { CLIENT_FLAGS, runVerb, timeoutIn } from "./verb_run.ts";
import { findVerb, flagsOf, refuseForeignFlags, refuseHelpAsValue, verbOf, VERBS } from "./verb_table.ts";

/** The names that may follow `quartet client` and need no cluster. */
const LOCAL_NAMES: readonly string[] = [...LOCAL_VERBS.map((verb) => verb.name), "help"];

/**
 * Parses and runs any command line of `quartet client`, and returns the exit code. `beforeEnd` has the arguments
 * before `--`. Throws `UsageError`.
 */
export async function runAnyCommand(
  args: readonly string[],
  beforeEnd: readonly string[],
  output: Output,
): Promise<number> {
  refuseLevelFlag(beforeEnd);
  const given = parseArguments(
    args,
    { ...CLIENT_FLAGS, ...SESSION_FLAGS, ...flagsOf([...VERBS, ...LOCAL_VERBS]) },
    { overridable: CLIENT_FLAGS, findVerb },
  );
  const [name, ...words] = given.words;
  if (name === "help" || given.flags.has("help")) {
    if (name !== undefined) refuseHelpAsValue(name, words);
    return help(name === "help" ? words[0] : name);
  }
  refuseSwallowedVerb(given);
  const local = LOCAL_VERBS.find((verb) => verb.name === name);
  if (local !== undefined) return await local.run({ words, flags: given.flags }, output);
  const ofVerb = { ...given, words };
  if (name !== undefined) return await runVerb(checkedVerb(name, ofVerb), ofVerb, output);
  refuseVerbFlags(given);
  const timeoutMs = timeoutIn(given.flags);
  const { options, config, file, found } = await accessOf(given.flags, timeoutMs, output);
  if (found !== undefined && isAtTerminal()) output.note(found);
  const code = await sessionCommand({
    options,
    output,
    failsOver: given.flags.has("failover"),
    keepsGoing: given.flags.has("keep-going"),
    config,
    file,
    keyspace: given.flags.get("keyspace"),
    timeoutMs,
  });
  if (code === undefined) throw noVerb();
  return code;

  function help(word: string | undefined): number {
    const page = word === undefined
      ? clientPage()
      : verbPage(LOCAL_VERBS.find((verb) => verb.name === word) ?? verbOf(word, LOCAL_NAMES));
    showHelp(page, output, { isAsked: true });
    return 0;
  }
}

function noVerb(): UsageError {
  const names = [...VERBS, ...LOCAL_VERBS].map((verb) => verb.name).join(" ");
  return new UsageError(`no verb was given, and stdin is empty; known: ${names} (see --help)`);
}

/**
 * Throws `UsageError` if the value of a flag was probably forgotten and the verb was read as the value, as in
 * `--coordinator get 7`.
 */
function refuseSwallowedVerb({ words, flags }: Arguments): void {
  if (words[0] !== undefined && findVerb(words[0]) !== undefined) return;
  for (const [flag, { value }] of Object.entries(CLIENT_FLAGS)) {
    const word = flags.get(flag);
    const verb = value === undefined || word === undefined ? undefined : findVerb(word);
    if (verb === undefined) continue;
    throw new UsageError(
      `--${flag} ${word}: ${verb.name} is a verb; is the ${value} missing? --${flag} ${value} ${verb.name} …`,
    );
  }
}

/**
 * Throws `UsageError` for `--level` and `--consistency`, unless `args` names a verb that has a `--level`
 * flag. Verbs such as `get` take the consistency level as an argument.
 */
function refuseLevelFlag(args: readonly string[]): void {
  const flag = args.find((word) => /^--(level|consistency)(=|$)/.test(word));
  if (flag === undefined || args.some((word) => Object.hasOwn(findVerb(word)?.flags ?? {}, "level"))) return;
  const name = flag.split("=")[0];
  throw new UsageError(
    `${name}: the level is an argument, not a flag; write get KEY LEVEL, put KEY VALUE LEVEL, delete KEY LEVEL`,
  );
}

function checkedVerb(name: string, given: Arguments): Verb {
  const sessionVerb = findVerb(name) === undefined ? findSessionVerb(name) : undefined;
  if (sessionVerb !== undefined) {
    throw new UsageError(
      `${sessionVerb.name} works only in the console and in scripts; run quartet client without a verb`,
    );
  }
  const verb = verbOf(name, LOCAL_NAMES);
  refuseForeignFlags(verb, given, { common: CLIENT_FLAGS, others: LOCAL_VERBS });
  return verb;
}

/**
 * Checks a command line without a verb. Throws `UsageError` if it has a flag that needs a verb, or if stdin is a
 * terminal and stdout is not, because the console needs both.
 */
function refuseVerbFlags({ flags }: Arguments): void {
  const foreign = [...flags.keys()].find((flag) =>
    !Object.hasOwn(CLIENT_FLAGS, flag) && !Object.hasOwn(SESSION_FLAGS, flag)
  );
  if (foreign !== undefined) throw new UsageError(`--${foreign} needs a verb, but none was given`);
  if (Deno.stdin.isTerminal() && !isAtTerminal()) {
    throw new UsageError("no verb was given, and the console needs a terminal on stdout");
  }
}
