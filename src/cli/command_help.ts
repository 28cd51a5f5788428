/** Collects the help of every command, for the manual that a replica serves. @module */
import type { CommandHelp } from "../manual/command_help.ts";
import { clientReference, environmentPage, verbPage } from "./console/client_help.ts";
import { LOCAL_VERBS } from "./console/completion.ts";
import { LOCAL_EXITS, localPage } from "./local/help.ts";
import { replicaPage } from "./replica/help.ts";
import { inspectorPage, INSPECTORS } from "./replica/inspect/inspectors.ts";
import { helpMarkdown } from "./text/help_markdown.ts";
import { helpText, withExamplesFirst } from "./text/help_text.ts";
import { NO_COLOURS } from "./text/output.ts";
import { topPage } from "./top_command.ts";
import { VERBS } from "./verb_table.ts";

const LOCAL = "quartet replica --local";

/** The help of the commands, and then of the client's verbs in alphabetical order. */
export function* commandHelp(): Generator<CommandHelp> {
  const commands: (readonly [command: string, source: string])[] = [
    ["quartet", topPage()],
    ["quartet replica", replicaPage()],
    [LOCAL, localPage(LOCAL, LOCAL_EXITS)],
    ...INSPECTORS.map((each) => [`quartet replica ${each.name}`, inspectorPage(each)] as const),
    ["quartet client", clientReference(LOCAL_VERBS)],
    ["quartet help environment", environmentPage()],
  ];
  const verbs = [...VERBS, ...LOCAL_VERBS].sort((one, other) => one.name < other.name ? -1 : 1);
  for (const [command, source] of commands) yield helpOf(command, "Commands", source);
  for (const verb of verbs) {
    yield helpOf(`quartet client ${verb.name}`, "Verbs of the client", verbPage(verb));
  }
}

function helpOf(command: string, section: string, source: string): CommandHelp {
  const text = `${helpText(withExamplesFirst(source), { paint: NO_COLOURS })}\n`;
  return { command, section, text, markdown: helpMarkdown(command, source) };
}
