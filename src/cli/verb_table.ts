/** The verbs of `quartet client` that send requests to a cluster, and their aliases. @module */
import { type Arguments, type Flags, UsageError } from "./text/arguments.ts";
import { nearestOf } from "../base/nearest.ts";
import { cut } from "./text/table.ts";
import type { CommandShape, Verb } from "./text/verb.ts";
import { APPLY } from "./verbs/apply.ts";
import { BACKUP } from "./verbs/backup/backup.ts";
import { COUNT, DELETE } from "./verbs/backup/count_and_delete.ts";
import { EXPORT, IMPORT } from "./verbs/backup/export_and_import.ts";
import { RESTORE } from "./verbs/backup/restore.ts";
import { COMPACT } from "./verbs/compact.ts";
import { CONFIG } from "./verbs/config.ts";
import { KEYSPACE } from "./verbs/keyspace.ts";
import { MEMBER } from "./verbs/member.ts";
import { SETTING } from "./verbs/setting.ts";
import { CAS } from "./verbs/data/cas.ts";
import { EXPIRE } from "./verbs/data/expire.ts";
import { FAULT } from "./verbs/fault.ts";
import { INSPECT } from "./verbs/inspect.ts";
import { INCREMENT } from "./verbs/data/increment.ts";
import { GET, PUT } from "./verbs/data/keys.ts";
import { LOCK } from "./verbs/data/lock.ts";
import { TRANSFER_LEADER, WATCH_LEADER } from "./verbs/leader.ts";
import { LOCATE } from "./verbs/locate.ts";
import { REPAIR } from "./verbs/repair.ts";
import { RESOLVE } from "./verbs/data/resolve.ts";
import { KEYS, SCAN } from "./verbs/data/scan.ts";
import { WATCH } from "./verbs/data/watch.ts";
import { TXN } from "./verbs/data/txn.ts";
import { SHOW } from "./verbs/show.ts";
import { STATUS } from "./verbs/status.ts";
import { CERTIFICATE, SECRET } from "./verbs/secret.ts";
import { TOKEN } from "./verbs/token.ts";
import { TOP } from "./verbs/top.ts";
import { UPGRADE } from "./verbs/upgrade.ts";
import { WAIT } from "./verbs/wait.ts";
import { WORKLOAD } from "./workload/verb.ts";

/** The verbs that send requests to a cluster. */
export const VERBS: readonly Verb[] = [
  GET,
  PUT,
  CAS,
  DELETE,
  INCREMENT,
  TXN,
  RESOLVE,
  EXPIRE,
  KEYS,
  SCAN,
  COUNT,
  WATCH,
  LOCK,
  EXPORT,
  IMPORT,
  BACKUP,
  RESTORE,
  STATUS,
  TOP,
  INSPECT,
  LOCATE,
  SHOW,
  REPAIR,
  COMPACT,
  WAIT,
  WATCH_LEADER,
  TRANSFER_LEADER,
  CONFIG,
  SETTING,
  KEYSPACE,
  MEMBER,
  APPLY,
  UPGRADE,
  TOKEN,
  SECRET,
  CERTIFICATE,
  FAULT,
  WORKLOAD,
];

/** Aliases of the verbs. Some aliases are the command names of other stores. */
export const ALIASES: ReadonlyMap<string, string> = new Map([
  ["read", "get"],
  ["set", "put"],
  ["write", "put"],
  ["del", "delete"],
  ["rm", "delete"],
  ["remove", "delete"],
  ["list", "keys"],
  ["ls", "keys"],
  ["where", "locate"],
  ["sync", "repair"],
  ["compare-and-set", "cas"],
  ["incr", "increment"],
  ["incrby", "increment"],
  ["transaction", "txn"],
  ["move-leader", "transfer-leader"],
]);

/** Error messages truncate a typed word that is longer than this. */
const NAME_WIDTH_MAX = 40;

/** The `VERBS` that work in a console or a script. */
export const LINE_VERBS: readonly Verb[] = VERBS.filter(({ isOfShell }) => isOfShell !== true);

/**
 * Finds one of `verbs` by name or alias, ignoring case. Throws `UsageError` if no verb matches. The error
 * message may also suggest a name from `others`.
 */
export function verbOf(name: string, others: readonly string[], verbs: readonly Verb[] = VERBS): Verb {
  const verb = findVerb(name);
  if (verb !== undefined && verbs.includes(verb)) return verb;
  const names = [...verbs.map((candidate) => candidate.name), ...others];
  const nearest = nearestOf(name.toLowerCase(), names);
  throw new UsageError(
    `unknown verb "${cut(name, NAME_WIDTH_MAX)}"; ` +
      (nearest === undefined ? `known: ${names.join(" ")}` : `did you mean ${nearest}?`),
  );
}

/** Finds a verb by name or alias, ignoring case. */
export function findVerb(typed: string): Verb | undefined {
  const word = typed.toLowerCase();
  return VERBS.find(({ name }) => name === (ALIASES.get(word) ?? word));
}

/** All flags of these verbs. The parser accepts them all, so that a later error can name the right verb. */
export function flagsOf(verbs: readonly CommandShape[]): Flags {
  return Object.assign({}, ...verbs.map(({ flags }) => flags));
}

/**
 * Throws `UsageError` for a flag that is neither in `common` nor a flag of the verb. The message names the
 * verbs that accept the flag, searching `VERBS` first and then `others`.
 */
export function refuseForeignFlags(
  verb: Verb,
  { flags }: Arguments,
  { common, others = [] }: { readonly common: Flags; readonly others?: readonly CommandShape[] },
): void {
  for (const name of flags.keys()) {
    if (Object.hasOwn(common, name) || Object.hasOwn(verb.flags, name)) continue;
    const ownersIn = (verbs: readonly CommandShape[]): string =>
      verbs.filter((other) => Object.hasOwn(other.flags ?? {}, name)).map((other) => other.name).join(", ");
    const owner = ownersIn(VERBS) || ownersIn(others) ||
      "the console and scripts: quartet client without a verb";
    throw new UsageError(`${verb.name} takes no --${name}; it belongs to ${owner}`);
  }
}

/** Whether the verb takes a value. Such a value may look like a flag, as in `put 7 -h`. */
export function takesValue(verb: Verb | undefined): boolean {
  return verb !== undefined && /\b(VALUE|NEW)\b/.test(verb.words);
}

/**
 * Called for a command with `-h` or `--help`. Throws `UsageError` if the verb takes a value and has other
 * arguments, as in `put 7 -h`: the user may want to store the text `-h`.
 */
export function refuseHelpAsValue(name: string, words: readonly string[]): void {
  const verb = findVerb(name);
  if (words.length === 0 || !takesValue(verb)) return;
  throw new UsageError(
    `-h and --help are flags, so nothing was stored; to see the help: help ${
      verb!.name
    }; to store -h as text: ` +
      `${verb!.name} -- ${cut(words[0]!, NAME_WIDTH_MAX)} -h`,
  );
}
