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

type Row = readonly [term: string, meaning: string];

/** The row with which other help pages refer to `environmentPage`. */
export const ENVIRONMENT_ROW: Row = [
  "quartet help environment",
  "environment variables, files and exit codes",
];

const CLIENT_ENVIRONMENT: readonly Row[] = [
  ...SECRET_ENVIRONMENT,
  ["QUARTET_TOKEN", "a token, which is used instead of any secret"],
  ["NO_COLOR", "any value except an empty one turns colours off; pipes and files never get colours"],
  ["TERM", "the value dumb turns colours off too"],
  ["QUARTET_HISTORY", "history file of the console; an empty value turns the history off"],
  ["XDG_STATE_HOME", "if it is set, the history file is quartet/history in this directory"],
];

const CLIENT_FILES: readonly Row[] = [
  ["cluster.toml", "the cluster file, in the current directory: replicas, addresses, keyspaces, secret"],
  [LOCAL_FILE, "the cluster file that quartet replica --local writes; used if there is no cluster.toml"],
  ["~/.quartet_history", "the last lines typed in the console"],
];

/**
 * The names of the verbs, grouped by task for the help pages. `watch-leader` is omitted in favour of
 * `show events`.
 */
const TASKS: Readonly<Record<string, string>> = {
  "READ AND WRITE": "get put delete expire resolve keys scan count watch",
  "COORDINATE CLIENTS": "cas increment txn lock",
  "BACK UP AND MOVE DATA": "backup restore export import",
  "OBSERVE THE CLUSTER": "status top inspect locate show wait",
  "SET UP AND CONFIGURE": "init config setting keyspace member apply completion",
  "MAINTAIN": "repair compact transfer-leader upgrade",
  "CONTROL ACCESS": "token secret certificate",
  "BREAK AND TEST": "fault workload check sim",
};

/** The names of the verbs, with one line for each task. */
export function verbOverview(): string {
  return rowLines(Object.entries(TASKS).map(([task, names]) => [task.toLowerCase(), names])).join("\n");
}

function verbSections(verbs: readonly CommandShape[]): string {
  return Object.entries(TASKS).map(([task, names]) => {
    const own = names.split(" ").flatMap((name) => verbs.filter((verb) => verb.name === name));
    return [task, ...rowLines(own.map(verbRow))].join("\n");
  }).join("\n\n");
}

/** The page of `quartet client --help`. */
export function clientPage(): string {
  return pageAround(`VERBS\n${verbOverview()}`, [
    ["quartet client help VERB", "one verb, with examples"],
    ["quartet help client", "what each verb does; the console and scripts"],
    ENVIRONMENT_ROW,
  ]);
}

/** The page of `quartet help client`. `localVerbs` are the verbs that need no cluster. */
export function clientReference(localVerbs: readonly CommandShape[]): string {
  const description = `DESCRIPTION
Any replica accepts any request; the default is the first reachable replica in the cluster file. Without a cluster file,
the client uses a running local cluster of your account, else one that answers on ${SEARCHED}, and says which.

A receipt shows which replicas acknowledged or answered, which replicas still need the write (owed), when and by which
replica the value was written, its version, and the coordinator. A value that starts with a dash and a letter must
follow --.`;
  return pageAround(`${description}\n\n${verbSections([...VERBS, ...localVerbs])}`, [
    ["quartet client help VERB", "one verb, with examples"],
    ENVIRONMENT_ROW,
  ]);
}

function pageAround(verbs: string, more: readonly Row[]): string {
  return `quartet client – reads and writes a replicated key-value store

EXAMPLES
  quartet client put 7 hello TWO
  quartet client get 7 TWO
  quartet client --coordinator r2 --json get 7 one
  quartet client --connect 127.0.0.1:7411 status
  quartet client --failover < commands.txt
  value=$(quartet client get 7) || echo "exit code $?"

USAGE
  quartet client [FLAG…] VERB [ARGUMENT…]
  quartet client [FLAG…]

Without a verb, the client opens a console, or runs the commands on stdin. A level such as TWO says how many replicas
must answer: ONE, TWO, THREE, QUORUM (more than half) or ALL, in upper or lower case.

${verbs}

FLAGS
${flagLines(CLIENT_FLAGS).join("\n")}

FLAGS OF CONSOLE AND SCRIPTS
${flagLines(SESSION_FLAGS).join("\n")}

MORE HELP
${rowLines(more).join("\n")}
`;
}

/** The page of `quartet help environment`. */
export function environmentPage(): string {
  return `quartet client – environment, files and exit codes

ENVIRONMENT
${rowLines(CLIENT_ENVIRONMENT).join("\n")}

FILES
${rowLines(CLIENT_FILES).join("\n")}

EXIT CODES
${rowLines(exitRows(CLIENT_EXITS)).join("\n")}

MORE HELP
  quartet help replica  the environment, files and exit codes of a replica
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
    "For the flags of all verbs, see quartet client --help; for exit codes, quartet help environment.",
    "",
    ...(Object.keys(flags).length === 0 ? [] : ["FLAGS", ...flagLines(flags), ""]),
    "DESCRIPTION",
    details,
  ].join("\n");
}

function verbRow({ name, words, summary }: CommandShape): Row {
  return [`${name} ${words}`.trimEnd(), summary];
}
