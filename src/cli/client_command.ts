/** `quartet client`: runs a single verb, an interactive console, or a script. @module */
import { Caller } from "../client/caller.ts";
import { accessOf } from "./cluster/access.ts";
import { CLIENT_FLAGS, clientPage, SESSION_FLAGS, verbPage } from "./console/client_help.ts";
import { LOCAL_VERBS } from "./console/completion.ts";
import { isAtTerminal, sessionCommand } from "./console/session_command.ts";
import { findSessionVerb } from "./console/session_verbs.ts";
import { type Arguments, parseArguments, parseTimeoutMs, UsageError } from "./text/arguments.ts";
import { reportUsage } from "./text/exit_codes.ts";
import { showHelp } from "./text/help_text.ts";
import { Output } from "./text/output.ts";
import type { Verb } from "./text/verb.ts";
import { STATUS } from "./verbs/status.ts";
import { findVerb, flagsOf, refuseForeignFlags, refuseHelpAsValue, verbOf, VERBS } from "./verb_table.ts";

/** The names that may follow `quartet client` and need no cluster. */
const LOCAL_NAMES: readonly string[] = [...LOCAL_VERBS.map((verb) => verb.name), "help"];

/** Runs `quartet client …` and returns the exit code. */
export async function clientCommand(args: readonly string[]): Promise<number> {
  // Look for --json before parsing. Why: with --json, a parse error must be JSON too.
  const end = args.indexOf("--");
  const beforeEnd = args.slice(0, end < 0 ? undefined : end);
  const output = new Output({ isJson: beforeEnd.includes("--json") });
  try {
    refuseLevelFlag(beforeEnd);
    const given = parseArguments(args, {
      ...CLIENT_FLAGS,
      ...SESSION_FLAGS,
      ...flagsOf([...VERBS, ...LOCAL_VERBS]),
    }, { overridable: CLIENT_FLAGS });
    const [name, ...words] = given.words;
    if (name === "help" || given.flags.has("help")) {
      if (name !== undefined) refuseHelpAsValue(name, words);
      return help(name === "help" ? words[0] : name);
    }
    refuseSwallowedVerb(given);
    const local = LOCAL_VERBS.find((verb) => verb.name === name);
    if (local !== undefined) return await local.run({ words, flags: given.flags }, output);
    const ofVerb = { words, flags: given.flags };
    const verb = name === undefined ? undefined : checkedVerb(name, ofVerb);
    const alone = verb?.runAlone?.(ofVerb, output);
    if (alone !== undefined) return await alone;
    const action = verb?.parse(ofVerb);
    if (action === undefined) refuseVerbFlags(given);
    const keyspace = given.flags.get("keyspace");
    const timeoutText = given.flags.get("timeout");
    const timeoutMs = timeoutText === undefined ? undefined : parseTimeoutMs(timeoutText);
    const { options, config, file, found, credentials } = await accessOf(given.flags, timeoutMs);
    // Only the console and `status` report which cluster was found. Why: a shell script would repeat the note
    // for every command.
    const isAboutCluster = action === undefined ? isAtTerminal() : findVerb(name!)?.name === STATUS.name;
    if (found !== undefined && isAboutCluster) output.note(found);
    if (action === undefined) {
      const code = await sessionCommand({
        options,
        output,
        failsOver: given.flags.has("failover"),
        keepsGoing: given.flags.has("keep-going"),
        config,
        file,
        keyspace,
        timeoutMs,
      });
      if (code === undefined) throw noVerb();
      return code;
    }
    const caller = new Caller(options);
    try {
      return await action({
        caller,
        output,
        config,
        file,
        keyspace,
        timeoutMs,
        credentials,
        mayRepeat: true,
      });
    } finally {
      caller.close();
    }
  } catch (cause) {
    if (!(cause instanceof UsageError)) throw cause;
    return reportUsage(cause, output);
  }

  function help(word: string | undefined): number {
    const page = word === undefined
      ? clientPage(LOCAL_VERBS)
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

/** Throws `UsageError` if a flag needs a verb, or if stdin is a terminal and stdout is not. */
function refuseVerbFlags({ flags }: Arguments): void {
  const foreign = [...flags.keys()].find((flag) =>
    !Object.hasOwn(CLIENT_FLAGS, flag) && !Object.hasOwn(SESSION_FLAGS, flag)
  );
  if (foreign !== undefined) throw new UsageError(`--${foreign} needs a verb, but none was given`);
  if (Deno.stdin.isTerminal() && !isAtTerminal()) {
    throw new UsageError("no verb was given, and the console needs a terminal on stdout");
  }
}
