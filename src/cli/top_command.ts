/**
 * `quartet` without a subcommand: prints the version, the help or a page of the manual, or an error with a
 * hint.
 * @module
 */
import { buildText, QUARTET_VERSION } from "../base/quartet_version.ts";
import { runningCommit } from "../host/commit.ts";
import service from "../manual/files/quartet@.service" with { type: "text" };
import sshScript from "../manual/files/start_over_ssh" with { type: "text" };
import { manualPage, manualSections, manualTopics } from "../manual/manual.ts";
import { clientPage, TASKS } from "./console/client_help.ts";
import { LOCAL_VERBS } from "./console/completion.ts";
import { replicaPage } from "./replica/help.ts";
import { nearestOf } from "../base/nearest.ts";
import { withoutSecrets } from "../protocol/secret_text.ts";
import { EXIT_MISUSE } from "./text/exit_codes.ts";
import { rowLines, showHelp } from "./text/help_text.ts";
import { Output, writeAll } from "./text/output.ts";
import { printable } from "../base/printable.ts";
import { findVerb } from "./verb_table.ts";

/** The files that `quartet help NAME` prints, for those who have no sources. */
const FILES: ReadonlyMap<string, string> = new Map([["start_over_ssh", sshScript], [
  "quartet@.service",
  service,
]]);

function topPage(): string {
  const sections = manualSections().map(([section, topics]) =>
    [`${section.toUpperCase()} TOPICS`, ...rowLines(topics.map(({ name, title }) => [name, title]))].join(
      "\n",
    )
  );
  return `quartet – a replicated key-value store

USAGE
${
    rowLines([
      ["quartet replica --local N", "start N replicas on this machine"],
      ["quartet replica --config FILE --id ID", "run one replica"],
      [
        "quartet client VERB …",
        "run a verb",
      ],
      ["quartet client", "open a console, or run the commands on stdin"],
      ["quartet help replica|client", "flags, environment and exit codes"],
      ["quartet help TOPIC", "a page of the manual"],
      ["quartet help start_over_ssh", "a script that starts replicas over ssh"],
      ["quartet help quartet@.service", "a service file for systemd"],
      ["quartet --version", "the version and its commit"],
    ]).join("\n")
  }

VERBS
${rowLines(Object.entries(TASKS).map(([task, names]) => [task.toLowerCase(), names])).join("\n")}

${sections.join("\n\n")}

DESCRIPTION
Each key is stored on several replicas. A request can set how many of them must answer, from ONE to ALL.

EXAMPLES
  quartet replica --local 4
  quartet replica --config cluster.toml --id r1
  quartet client put 7 hello TWO
  quartet client get 7 TWO
`;
}

/** Runs `quartet` without a known subcommand, and returns the exit code. */
export function topCommand(args: readonly string[]): number {
  const [word, about] = args;
  const output = new Output({ isJson: false });
  if (word === "--version" || word === "-V" || word === "version") {
    writeAll(Deno.stdout, `quartet ${buildText(QUARTET_VERSION, runningCommit())}\n`);
    return 0;
  }
  if (word === "--help" || word === "-h" || word === "help") return help(about, output);
  if (word !== undefined) {
    output.note(`error: unknown subcommand "${printable(withoutSecrets(word))}"; ${hintFor(word)}\n`);
  }
  showHelp(topPage(), output, { isAsked: false });
  return EXIT_MISUSE;
}

/**
 * Implements `quartet help [WORD]`. Prints the subcommand reference and the page or file named WORD, or an
 * error for an unknown WORD. Without WORD, prints the overview.
 */
function help(about: string | undefined, output: Output): number {
  const references = new Map([["replica", replicaPage], ["client", () => clientPage(LOCAL_VERBS)]]);
  const reference = about === undefined ? topPage : references.get(about);
  const page = about === undefined ? undefined : FILES.get(about) ?? manualPage(about);
  if (reference === undefined && page === undefined) {
    output.note(`error: no help page for "${printable(about!)}"; ${pageHintFor(about!)}`);
    return EXIT_MISUSE;
  }
  if (reference !== undefined) showHelp(reference(), output, { isAsked: true });
  if (page !== undefined) output.line(reference === undefined ? page.trimEnd() : `\n${page.trimEnd()}`);
  return 0;
}

/** Finds a verb of the client by name or alias, whether or not it needs a cluster. */
function clientVerb(word: string): { readonly name: string } | undefined {
  return findVerb(word) ?? LOCAL_VERBS.find(({ name }) => name === word.toLowerCase());
}

function pageHintFor(word: string): string {
  const verb = clientVerb(word);
  if (verb !== undefined) return `${verb.name} is a verb of the client: quartet client help ${verb.name}`;
  const pages = ["replica", ...manualTopics().map(({ name }) => name), ...FILES.keys()];
  const nearest = nearestOf(word, pages);
  return nearest === undefined ? `known: ${pages.join(", ")}` : `did you mean ${nearest}?`;
}

function hintFor(word: string): string {
  const verb = clientVerb(word);
  if (verb !== undefined) return `${verb.name} is a verb of the client: quartet client ${verb.name} …`;
  const nearest = nearestOf(word, ["replica", "client", "help", "--help", "--version"]);
  return nearest === undefined ? "known: replica, client" : `did you mean ${nearest}?`;
}
