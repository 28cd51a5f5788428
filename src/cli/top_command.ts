/**
 * `quartet` without a subcommand: prints the version, the help or a page of the manual, or an error with a
 * hint.
 * @module
 */
import { parseArgs } from "@std/cli/parse-args";
import { buildText, QUARTET_VERSION } from "../base/quartet_version.ts";
import { runningCommit } from "../host/commit.ts";
import pythonClient from "../python/quartet.py" with { type: "text" };
import djangoCache from "../python/quartet_cache.py" with { type: "text" };
import pythonQueue from "../python/quartet_queue.py" with { type: "text" };
import alerts from "../manual/files/alerts.yml" with { type: "text" };
import service from "../manual/files/quartet@.service" with { type: "text" };
import sshScript from "../manual/files/start_over_ssh" with { type: "text" };
import { manualText, manualTopics } from "../manual/manual.ts";
import { BUNDLED_NOTICES } from "../manual/notices.ts";
import { clientReference, ENVIRONMENT_ROW, environmentPage, verbOverview } from "./console/client_help.ts";
import { LOCAL_VERBS } from "./console/completion.ts";
import { replicaPage } from "./replica/help.ts";
import { nearestOf } from "../base/nearest.ts";
import { withoutSecrets } from "../protocol/secret_text.ts";
import { shownWord } from "./text/arguments.ts";
import { EXIT_MISUSE } from "./text/exit_codes.ts";
import { rowLines, showHelp } from "./text/help_text.ts";
import { Output, writeAll } from "./text/output.ts";
import { printable } from "../base/printable.ts";
import { findVerb } from "./verb_table.ts";

/** The files that `quartet help NAME` prints, for those who have no sources. */
const FILES: ReadonlyMap<string, string> = new Map([
  ["start_over_ssh", sshScript],
  ["quartet@.service", service],
  ["alerts.yml", alerts],
  ["quartet.py", pythonClient],
  ["quartet_cache.py", djangoCache],
  ["quartet_queue.py", pythonQueue],
  ["notices", BUNDLED_NOTICES],
]);

/** The pages of `quartet help NAME` that are generated from the tables of the commands. */
const REFERENCES: ReadonlyMap<string, () => string> = new Map([
  ["replica", replicaPage],
  ["client", () => clientReference(LOCAL_VERBS)],
  ["environment", environmentPage],
]);

/** The topics of the manual, each with its title. */
function topicsWithTitles(): string[] {
  return rowLines(manualTopics().map(({ name, title }) => [name, title]));
}

/** Only the names of the topics, so that `--help` fits on two screens. */
function topicsBySection(): string[] {
  const sections = [...Map.groupBy(manualTopics(), ({ section }) => section)];
  return rowLines(sections.map(([section, topics]) => [section, topics.map(({ name }) => name).join(" ")]));
}

/** The page of `quartet help`. */
export function topPage(topics = topicsWithTitles()): string {
  const examples = rowLines([
    ["quartet replica --local 4", "start four replicas on this machine"],
    ["quartet client put 7 hi TWO", "store a value, and wait for two replicas"],
    ["quartet client get 7 TWO", "read it from two replicas"],
    ["quartet client", "open a console, or run the commands on stdin"],
  ]);
  const more = rowLines([
    ["quartet replica --help", "how to run one replica"],
    ["quartet client --help", "the flags of the client; help VERB has examples"],
    ENVIRONMENT_ROW,
    ["quartet help start_over_ssh", "a script that starts replicas over ssh"],
    ["quartet help quartet@.service", "a service file for systemd"],
    ["quartet help alerts.yml", "alert rules for Prometheus"],
    ["quartet help quartet.py", "a client for Python"],
    ["quartet help quartet_cache.py", "a cache backend for Django"],
    ["quartet help quartet_queue.py", "a job queue for Python"],
    ["quartet help notices", "the licences of quartet and its libraries"],
  ]);
  return `quartet – a replicated key-value store

EXAMPLES
${examples.join("\n")}

USAGE
  quartet replica --local [N|VERB]
  quartet replica --config FILE --id ID
  quartet client [VERB …]
  quartet help [TOPIC]
  quartet --version

VERBS OF THE CLIENT
${verbOverview()}

TOPICS
${topics.join("\n")}

MORE HELP
${more.join("\n")}
`;
}

/** Runs `quartet` without a known subcommand, and returns the exit code. */
export function topCommand(args: readonly string[]): number {
  const unknownFlags: string[] = [];
  const firstWord: string[] = [];
  const flags = parseArgs(args, {
    boolean: ["help", "version"],
    alias: { h: "help", V: "version" },
    stopEarly: true,
    unknown: (arg, key) => {
      // Keep the first word here, because `parseArgs` would turn `007` into a number. It leaves later words alone.
      if (key === undefined) firstWord.push(arg);
      else unknownFlags.push(arg);
      return false;
    },
  });
  const [word, about] = [...flags.help ? ["help"] : [], ...firstWord, ...flags._.map(String)];
  const output = new Output({ isJson: false });
  // Print the version unless the command line begins with an unknown flag. Later arguments are ignored, as in
  // `quartet client --version --json`.
  if ((flags.version || word === "version") && unknownFlags[0] !== args[0]) {
    writeAll(Deno.stdout, `quartet ${buildText(QUARTET_VERSION, runningCommit())}\n`);
    return 0;
  }
  if (word === "help" && unknownFlags.length === 0) {
    if (!flags.help || about !== undefined) return help(about, output);
    showHelp(topPage(topicsBySection()), output, { isAsked: true });
    return 0;
  }
  const wrong = unknownFlags[0] ?? args[0];
  if (wrong !== undefined) {
    const shown = printable(shownWord(withoutSecrets(wrong)));
    output.note(`error: unknown subcommand "${shown}"; ${hintFor(wrong)}\n`);
  }
  showHelp(topPage(topicsBySection()), output, { isAsked: false });
  return EXIT_MISUSE;
}

/**
 * Implements `quartet help [WORD]`. Prints the subcommand reference and the page or file named WORD, or an
 * error for an unknown WORD. Without WORD, prints the overview.
 */
function help(about: string | undefined, output: Output): number {
  const reference = about === undefined ? topPage : REFERENCES.get(about);
  const page = about === undefined ? undefined : FILES.get(about) ?? manualText(about);
  if (reference === undefined && page === undefined) {
    output.note(`error: no help page for "${printable(shownWord(about!))}"; ${pageHintFor(about!)}`);
    return EXIT_MISUSE;
  }
  if (reference !== undefined) showHelp(reference(), output, { isAsked: true });
  if (page !== undefined) output.verbatim(reference === undefined ? page.trimEnd() : `\n${page.trimEnd()}`);
  return 0;
}

/** Finds a verb of the client by name or alias, whether or not it needs a cluster. */
function clientVerb(word: string): { readonly name: string } | undefined {
  return findVerb(word) ?? LOCAL_VERBS.find(({ name }) => name === word.toLowerCase());
}

function pageHintFor(word: string): string {
  const verb = clientVerb(word);
  if (verb !== undefined) return `${verb.name} is a verb of the client: quartet client help ${verb.name}`;
  const pages = [
    ...new Set([...REFERENCES.keys(), ...manualTopics().map(({ name }) => name), ...FILES.keys()]),
  ];
  const nearest = nearestOf(word, pages);
  return nearest === undefined ? `known: ${pages.join(", ")}` : `did you mean ${nearest}?`;
}

function hintFor(word: string): string {
  const verb = clientVerb(word);
  if (verb !== undefined) return `${verb.name} is a verb of the client: quartet client ${verb.name} …`;
  const nearest = nearestOf(word, ["replica", "client", "help", "--help", "--version"]);
  return nearest === undefined ? "known: replica, client" : `did you mean ${nearest}?`;
}
