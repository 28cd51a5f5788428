/** `completion`: prints a shell completion script, or the candidates that such a script requests. @module */
import { manualTopics } from "../../manual/manual.ts";
import { LEVELS } from "../../protocol/level.ts";
import { readConfigFile } from "../../config/file/config_file.ts";
import { defaultFile } from "../cluster/default_file.ts";
import { INIT } from "../cluster/init.ts";
import { CHECK } from "../judge/check.ts";
import { SIM } from "../judge/sim.ts";
import { LOCAL_FLAGS } from "../local/help.ts";
import { REPLICA_FLAGS } from "../replica/help.ts";
import { INSPECTORS } from "../replica/inspect/inspectors.ts";
import { type Arguments, UsageError } from "../text/arguments.ts";
import type { Output } from "../text/output.ts";
import type { CommandShape, LocalVerb } from "../text/verb.ts";
import { ALIASES, VERBS } from "../verb_table.ts";
import { levelsOf } from "../view/holders.ts";
import { CLIENT_FLAGS } from "../verb_run.ts";
import { SESSION_FLAGS } from "./client_help.ts";
import { complete, type Completion, flagValue, type Knowledge } from "./completer.ts";
import { COMPLETION_SCRIPTS, FILES_MARK, SHELLS } from "./completion_scripts.ts";

/** `completion bash|zsh|fish` */
const COMPLETION: LocalVerb = {
  name: "completion",
  words: "bash|zsh|fish",
  summary: "prints the completion script of a shell",
  details: `The script completes verbs, flags, levels, and the keyspaces and replicas of the cluster file.

  bash  in ~/.bashrc:                source <(quartet client completion bash)
  zsh   in ~/.zshrc, after compinit: source <(quartet client completion zsh)
  fish  once: quartet client completion fish > ~/.config/fish/completions/quartet.fish

For other shells: "quartet client completion words -- WORD…" takes the words after "quartet" and prints
the candidates for the last one. Each line has a candidate, a tab and its description. The single line
"${FILES_MARK}" stands for any file name.

EXAMPLES
  source <(quartet client completion bash)
  quartet client completion words -- client get 7 t`,
  flags: {},
  run: completionCommand,
};

/** All verbs that need no cluster. */
export const LOCAL_VERBS: readonly LocalVerb[] = [INIT, CHECK, SIM, COMPLETION];

const HELP: CommandShape = {
  name: "help",
  words: "[VERB]",
  summary: "shows the help of a verb, with examples",
};

const TOP: readonly CommandShape[] = [
  { name: "client", words: "", summary: "reads and writes the keys of a cluster" },
  { name: "replica", words: "", summary: "runs one replica" },
  {
    name: "help",
    words: `[${["replica", "environment", ...manualTopics().map(({ name }) => name)].join("|")}]`,
    summary: "shows a page of the manual",
  },
];

async function completionCommand({ words, flags }: Arguments, output: Output): Promise<number> {
  const [what, ...rest] = words;
  const foreign = [...flags.keys()][0];
  if (foreign !== undefined) throw new UsageError(`completion takes no --${foreign}`);
  if (what === "words") {
    const typed = joinAssignments(rest);
    const completion = completeShell(typed, await knowledgeOf(typed));
    if (completion === "files") output.line(FILES_MARK);
    else for (const { text, summary } of completion) output.verbatim(`${text}\t${summary ?? ""}`);
    return 0;
  }
  const shell = SHELLS.find((name) => name === what);
  if (shell === undefined || rest.length > 0) {
    const given = words.length === 0 ? "nothing" : `"${words.join(" ")}"`;
    throw new UsageError(`completion takes one of ${SHELLS.join(", ")}, but ${given} was given`);
  }
  output.line(COMPLETION_SCRIPTS[shell].trimEnd());
  return 0;
}

/** Candidates for the last word of a command line; `typed` are the words after `quartet`. */
export function completeShell(typed: readonly string[], knowledge: Knowledge): Completion {
  const words = typed.slice(0, -1);
  const partial = typed.at(-1) ?? "";
  const grammar = { aliases: new Map<string, string>(), flags: {}, knowledge };
  switch (words[0]) {
    case "client":
      return complete(words.slice(1), partial, {
        commands: [...VERBS, ...LOCAL_VERBS, HELP],
        aliases: ALIASES,
        flags: CLIENT_FLAGS,
        flagsAlone: SESSION_FLAGS,
        knowledge,
      });
    case "replica": {
      const inspector = INSPECTORS.find(({ name }) => name === words[1]);
      const [given, flags] = inspector === undefined
        ? [words.slice(1), { ...LOCAL_FLAGS, ...REPLICA_FLAGS }]
        : [words.slice(2), inspector.flags];
      const completion = complete(given, partial, { ...grammar, commands: [], flags });
      if (words.length > 1 || completion === "files") return completion;
      const commands = INSPECTORS.filter(({ name }) => name.startsWith(partial));
      return [...completion, ...commands.map(({ name, summary }) => ({ text: name, summary }))];
    }
    default:
      return complete(words, partial, {
        ...grammar,
        commands: TOP,
        flags: { help: { help: "shows help" }, version: { help: "shows the version" } },
      });
  }
}

/** Joins `--flag=value`, which bash splits into three words. */
export function joinAssignments(words: readonly string[]): string[] {
  const joined: string[] = [];
  for (const [at, word] of words.entries()) {
    const last = joined.at(-1);
    const isValue = words[at - 1] === "=" && last?.endsWith("=");
    if (last?.startsWith("--") && (word === "=" || isValue)) joined[joined.length - 1] = last + word;
    else joined.push(word);
  }
  return joined;
}

/**
 * Reads keyspace and replica names from the cluster file. Errors are ignored. Why: a completion script cannot
 * show them.
 */
async function knowledgeOf(typed: readonly string[]): Promise<Knowledge> {
  const path = flagValue(typed, "--config") || await defaultFile();
  const config = await readConfigFile(path.replace(/^~(?=\/)/, Deno.env.get("HOME") ?? "~"));
  if (!config.ok) return { keyspaces: [], replicas: [], keys: [], levelsOf: () => LEVELS };
  const { keyspaces, members, defaultKeyspace } = config.value;
  return {
    keyspaces: [...keyspaces.keys()],
    replicas: members.map(({ id }) => id),
    keys: [],
    levelsOf: (name = defaultKeyspace) => levelsOf(keyspaces.get(name)?.mode),
  };
}
