/** The help pages of `quartet client` and its verbs. @module */
import { LOCAL_FILE } from "../cluster/default_file.ts";
import { SEARCHED } from "../cluster/running_cluster.ts";
import { SECRET_ENVIRONMENT } from "../replica/help.ts";
import type { Flags } from "../text/arguments.ts";
import { CLIENT_EXITS, exitRows } from "../text/exit_codes.ts";
import { flagLines, rowLines } from "../text/help_text.ts";
import type { CommandShape, Verb } from "../text/verb.ts";
import { CLIENT_FLAGS } from "../verb_run.ts";
import { ALIASES, VERBS } from "../verb_table.ts";

/** Flags for the console and for scripts. These flags apply only if the command line has no verb. */
export const SESSION_FLAGS: Flags = {
  failover: { help: "switch to another coordinator when the current one does not answer" },
  "keep-going": { help: "continue a script after a failure; exit with the code of the first failure" },
};

const CLIENT_ENVIRONMENT: readonly (readonly [name: string, meaning: string])[] = [
  ...SECRET_ENVIRONMENT,
  ["QUARTET_TOKEN", "a token, which is used instead of any secret"],
  ["NO_COLOR", "any value except an empty one turns colours off; pipes and files never get colours"],
  ["TERM", "the value dumb turns colours off too"],
  ["QUARTET_HISTORY", "history file of the console; an empty value turns the history off"],
  ["XDG_STATE_HOME", "if it is set, the history file is quartet/history in this directory"],
];

const CLIENT_FILES: readonly (readonly [path: string, meaning: string])[] = [
  ["cluster.toml", "the cluster file, in the current directory: replicas, addresses, keyspaces, secret"],
  [LOCAL_FILE, "the cluster file that quartet replica --local writes; used if there is no cluster.toml"],
  ["~/.quartet_history", "the last lines typed in the console"],
];

/** The overview of the verbs. It leaves out `watch-leader` in favour of `show events`. */
export const TASKS: Readonly<Record<string, string>> = {
  "READ AND WRITE": "get put delete expire resolve keys scan count watch",
  "COORDINATE CLIENTS": "cas increment txn lock",
  "BACK UP AND MOVE DATA": "backup restore export import",
  "OBSERVE THE CLUSTER": "status top inspect locate show wait",
  "SET UP AND CONFIGURE": "init config setting keyspace member apply completion",
  "MAINTAIN": "repair compact transfer-leader upgrade",
  "CONTROL ACCESS": "token secret certificate",
  "BREAK AND TEST": "fault workload check sim",
};

function verbSections(verbs: readonly CommandShape[]): string {
  return Object.entries(TASKS).map(([task, names]) => {
    const own = names.split(" ").flatMap((name) => verbs.filter((verb) => verb.name === name));
    return [task, ...rowLines(own.map(verbRow))].join("\n");
  }).join("\n\n");
}

/** The page of `quartet client --help`. `localVerbs` are the verbs that need no cluster. */
export function clientPage(localVerbs: readonly CommandShape[]): string {
  return `quartet client – reads and writes a replicated key-value store

USAGE
  quartet client [FLAG…] VERB [ARGUMENT…]
  quartet client [FLAG…]
  quartet client help VERB    the help of a verb, with examples
  quartet help                the manual: topics such as client, faults, http

DESCRIPTION
Runs one verb. Any replica accepts any request; the default is the first reachable replica in
the cluster file. Without a cluster file, the client uses the cluster that "quartet replica --local" started in
this directory, else one that answers on ${SEARCHED}. LEVEL is the number of replicas that must answer: ONE, TWO, THREE, QUORUM (more than
half) or ALL, in upper or lower case.

Values, tables and --json go to stdout; receipts, warnings and errors go to stderr. A receipt shows which
replicas acknowledged or answered, which replicas still need the write (owed), when and by which replica
the value was written, its version, and the coordinator. A value that starts with a dash and a letter
must follow --.

Without a verb, quartet client is a console with line editing, history, completion and help. If stdin is
not a terminal, it runs the commands on stdin, one on each line, and stops at the first failure with its
exit code.

${verbSections([...VERBS, ...localVerbs])}

FLAGS
${flagLines(CLIENT_FLAGS).join("\n")}

FLAGS OF CONSOLE AND SCRIPTS
${flagLines(SESSION_FLAGS).join("\n")}

ENVIRONMENT
${rowLines(CLIENT_ENVIRONMENT).join("\n")}

FILES
${rowLines(CLIENT_FILES).join("\n")}

EXIT CODES
${rowLines(exitRows(CLIENT_EXITS)).join("\n")}

EXAMPLES
  quartet client put 7 hello TWO
  quartet client get 7 TWO
  quartet client --coordinator r2 --json get 7 one
  quartet client --connect 127.0.0.1:7411 status
  quartet client --failover < commands.txt
  value=$(quartet client get 7) || echo "exit code $?"
`;
}

/** The page of one verb. */
export function verbPage(verb: Omit<Verb, "parse">): string {
  const { name, words, summary, details, flags } = verb;
  const aliases = [...ALIASES].filter(([, meant]) => meant === name).map(([alias]) => alias);
  return [
    `quartet client ${name} – ${summary}`,
    "",
    "USAGE",
    `  quartet client [FLAG…] ${name} ${words}`.trimEnd(),
    "",
    ...(aliases.length === 0 ? [] : [`Aliases: ${aliases.join(", ")}.`]),
    "For the flags of all verbs, and exit codes: quartet client --help",
    "",
    ...(Object.keys(flags).length === 0 ? [] : ["FLAGS", ...flagLines(flags), ""]),
    "DESCRIPTION",
    details,
  ].join("\n");
}

function verbRow({ name, words, summary }: CommandShape): [term: string, meaning: string] {
  return [`${name} ${words}`.trimEnd(), summary];
}
