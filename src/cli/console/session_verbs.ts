/** The verbs that control a session, such as `use`, `level` and `help`. @module */
import { typedId } from "../text/typed_id.ts";
import { plainWord } from "../../base/typed_text.ts";
import { parseLevel } from "../../protocol/level.ts";
import { UsageError, wordCountError } from "../text/arguments.ts";
import { flagLines, rowLines, showHelp } from "../text/help_text.ts";
import type { Output } from "../text/output.ts";
import { printable } from "../../base/printable.ts";
import type { CommandShape, Verb } from "../text/verb.ts";
import { LINE_VERBS, verbOf, VERBS } from "../verb_table.ts";
import { LOCAL_VERBS } from "./completion.ts";
import type { SessionState } from "./session_state.ts";

/** The part of `Session` that these verbs use. */
export interface SessionControl {
  readonly state: SessionState;
  readonly isScript?: boolean;
  /** A verb sets this flag to end the session. */
  isOver: boolean;
  /** The lines of the history, oldest first. */
  readonly history: () => readonly string[];
  /** Sends later requests to replica `id`, if that replica answers. */
  changeCoordinator(id: string, output: Output): Promise<number>;
}

/** A verb that controls the session. Without operands, a verb that sets a value shows the current value. */
export interface SessionVerb extends CommandShape {
  readonly details: string;
  /** Whether the verb needs the current replicas and keyspaces of the cluster. */
  readonly isAboutCluster?: true;
  /** Runs the verb and returns the exit code. Throws `UsageError`. */
  run(words: readonly string[], session: SessionControl, output: Output): number | Promise<number>;
}

/** Number of lines that `history` shows by default. */
const HISTORY_SHOWN = 50;

const USE: SessionVerb = {
  name: "use",
  words: "[KEYSPACE]",
  summary: "sets the keyspace for later commands",
  details: `Without KEYSPACE the console shows the keyspace in use, and a script fails.

EXAMPLES
  use main`,
  isAboutCluster: true,
  run(words, { state, isScript }, output): number {
    const [name] = atMostOne(this, words).map(plainWord);
    // Refuse a missing name, which may be an unset variable. The next lines would run in another keyspace.
    if (isScript && !name) throw new UsageError("in a script, use needs the name of a keyspace");
    const known = [...state.cluster.keyspaces.keys()];
    if (name !== undefined) {
      if (known.length > 0 && !known.includes(name)) {
        throw new UsageError(`unknown keyspace "${name}"; known: ${known.join(" ")}`);
      }
      state.keyspace = name;
    }
    const shown = state.keyspaceName;
    const others = known.length === 0 ? "" : `  known: ${known.join(" ")}`;
    const text = shown === undefined ? "keyspace: the default of the cluster" : `keyspace ${shown}`;
    return tell(output, text + others, { keyspace: shown });
  },
};

const LEVEL: SessionVerb = {
  name: "level",
  words: "[LEVEL|default]",
  summary: "sets the default level of later gets, puts and deletes",
  details: `"default" selects the default_level of the keyspace.

EXAMPLES
  level two
  level default`,
  isAboutCluster: true,
  run(words, { state }, output): number {
    const [word] = atMostOne(this, words).map(plainWord);
    if (word !== undefined) {
      const level = parseLevel(word);
      const { keyspaceName } = state;
      const levels = state.levelsIn(keyspaceName);
      if (word !== "default" && (level === undefined || !levels.includes(level))) {
        const problem = level === undefined
          ? `unknown level "${word}"`
          : `${keyspaceName} has no level ${level}`;
        throw new UsageError(`${problem}; allowed: ${levels.join(", ")}, default`);
      }
      state.level = level;
    }
    const { levelName } = state;
    const origin = state.level === levelName ? "" : ", the default";
    const text = levelName === undefined
      ? "level: the default_level of the keyspace"
      : `level ${levelName}${origin}`;
    return tell(output, text, { level: levelName });
  },
};

const COORDINATOR: SessionVerb = {
  name: "coordinator",
  words: "[REPLICA]",
  summary: "sets the replica that receives the next requests",
  details: `EXAMPLES
  coordinator r2`,
  isAboutCluster: true,
  async run(words, session, output): Promise<number> {
    const { state } = session;
    const [id] = atMostOne(this, words).map(plainWord).map(typedId);
    if (id !== undefined) {
      if (!state.cluster.replicas.includes(id)) {
        throw new UsageError(`unknown replica "${id}"; known: ${state.cluster.replicas.join(" ")}`);
      }
      const code = await session.changeCoordinator(id, output);
      if (code !== 0) return code;
    }
    const { coordinator } = state;
    return tell(output, `coordinator ${coordinator}  known: ${state.cluster.replicas.join(" ")}`, {
      coordinator,
    });
  },
};

const TRACE: SessionVerb = {
  name: "trace",
  words: "[on|off]",
  summary: "shows each step of later gets, puts and deletes",
  details: `A traced request waits for all replicas of the key, so it takes longer.

EXAMPLES
  trace on`,
  run(words, { state }, output): number {
    const [word] = atMostOne(this, words).map(plainWord);
    if (word !== undefined && word !== "on" && word !== "off") {
      throw new UsageError(`trace takes on or off, but "${word}" was given`);
    }
    if (word !== undefined) state.isTracing = word === "on";
    return tell(output, `trace ${state.isTracing ? "on" : "off"}`, { trace: state.isTracing });
  },
};

const HISTORY: SessionVerb = {
  name: "history",
  words: "[COUNT]",
  summary: "shows the last lines typed, including those of earlier consoles",
  details: `Shows ${HISTORY_SHOWN} lines, or COUNT. The history file is ~/.quartet_history, or
$XDG_STATE_HOME/quartet/history. QUARTET_HISTORY names another file; an empty value turns the history off.

EXAMPLES
  history 10`,
  run(words, session, output): number {
    const [word = String(HISTORY_SHOWN)] = atMostOne(this, words);
    if (!/^[1-9]\d{0,5}$/.test(word)) {
      throw new UsageError(`history takes a count from 1 to 999999, but "${word}" was given`);
    }
    const lines = session.history();
    const first = Math.max(0, lines.length - Number(word));
    if (output.isJson) output.json({ ok: true, lines: lines.slice(first) });
    else {
      const width = String(lines.length).length;
      for (const [index, line] of lines.slice(first).entries()) {
        output.verbatim(`${String(first + index + 1).padStart(width)}  ${printable(line)}`);
      }
    }
    return 0;
  },
};

const CLEAR: SessionVerb = {
  name: "clear",
  words: "",
  summary: "clears the screen",
  details: "",
  run(words, _session, output): number {
    none(this, words);
    // Moves the cursor home, and clears the screen and the scrollback.
    if (!output.isJson && Deno.stdout.isTerminal()) output.line("\x1b[H\x1b[2J\x1b[3J\x1b[A");
    return tell(output, undefined, {});
  },
};

const EXIT: SessionVerb = {
  name: "exit",
  words: "",
  summary: "leaves the console, as quit and Ctrl-D do",
  details: "",
  run(words, session, output): number {
    none(this, words);
    session.isOver = true;
    return tell(output, undefined, {});
  },
};

/** `help [VERB]` */
export const HELP: SessionVerb = {
  name: "help",
  words: "[VERB]",
  summary: "lists the verbs, or shows the help of one, with examples",
  details: `EXAMPLES
  help put`,
  run(words, _session, output): number {
    const [name] = atMostOne(this, words);
    showHelp(name === undefined ? allVerbsPage() : verbPage(name), output, { isAsked: true });
    return 0;
  },
};

/** The session verbs, in the order in which the help page lists them. */
export const SESSION_VERBS: readonly SessionVerb[] = [
  USE,
  LEVEL,
  COORDINATOR,
  TRACE,
  HISTORY,
  CLEAR,
  HELP,
  EXIT,
];

/** The names that other databases use for the session verbs. */
export const SESSION_ALIASES: ReadonlyMap<string, string> = new Map([
  ["select", "use"],
  ["consistency", "level"],
  ["tracing", "trace"],
  ["quit", "exit"],
  ["?", "help"],
]);

/** Finds a session verb by name or alias, ignoring case. */
export function findSessionVerb(name: string): SessionVerb | undefined {
  const word = name.toLowerCase();
  return SESSION_VERBS.find((verb) => verb.name === (SESSION_ALIASES.get(word) ?? word));
}

/** Finds a verb that needs the cluster and works in a console or a script. Throws `UsageError`. */
export function lineVerbOf(name: string): Verb {
  refuseShellVerb(name);
  return verbOf(name, SESSION_VERBS.map((other) => other.name), LINE_VERBS);
}

/** Throws `UsageError` for a verb that runs only from the shell. */
export function refuseShellVerb(name: string): void {
  const word = name.toLowerCase();
  const shellVerbs: readonly CommandShape[] = [...VERBS.filter(({ isOfShell }) => isOfShell), ...LOCAL_VERBS];
  const verb = shellVerbs.find((other) => other.name === word);
  if (verb === undefined) return;
  const line = `quartet client ${verb.name} ${verb.words}`.trimEnd();
  throw new UsageError(`${verb.name} runs only from the shell: ${line}`);
}

function verbPage(name: string): string {
  const verb = findSessionVerb(name) ?? lineVerbOf(name);
  const flags = flagLines(verb.flags ?? {});
  // The help of a verb is written for the shell: remove "quartet client", pipes and stdin.
  const details = verb.details.replaceAll(/^ .*\| quartet .*\n?/gm, "")
    .replace(/^A VALUE of - is read from stdin[^.]*\. /m, "")
    .replaceAll(/\bquartet client (?=\w|-)/g, "").trimEnd();
  const heading = details.startsWith("EXAMPLES") ? [] : ["DESCRIPTION"];
  return [
    `${verb.name} – ${verb.summary}`,
    "",
    "USAGE",
    `  ${verb.name} ${verb.words}`.trimEnd(),
    ...(flags.length === 0 ? [] : ["", "FLAGS", ...flags]),
    ...(details === "" ? [] : ["", ...heading, details]),
  ].join("\n");
}

function allVerbsPage(): string {
  const rows = (verbs: readonly CommandShape[]): string[] =>
    rowLines(verbs.map(({ name, words, summary }) => [`${name} ${words}`.trimEnd(), summary]));
  return [
    "The quartet console: each line is a verb with its arguments",
    "",
    "VERBS",
    ...rows(LINE_VERBS.filter(({ name }) => name !== "watch-leader")),
    "",
    "VERBS OF THE CONSOLE",
    ...rows(SESSION_VERBS),
    "",
    "KEYS",
    ...rowLines([
      ["Tab", "completes verbs, keys, levels, keyspaces, replicas, flags"],
      ["up, down", "go through earlier lines"],
      ["Ctrl-R", "searches earlier lines: type part of one, Ctrl-R for the next match, Enter to run it"],
      ["Ctrl-C", "clears the line, or stops the running verb"],
      ["Ctrl-D", "exits the console"],
    ]),
    "",
    `A value with spaces goes in quotes, '…' or "…", and may have several lines. A line that begins with # is a`,
    "comment. Outside quotes, a \\ escapes a blank, a quote, # or \\.",
  ].join("\n");
}

function tell(output: Output, text: string | undefined, fields: Record<string, unknown>): number {
  if (output.isJson) output.json({ ok: true, ...fields });
  else if (text !== undefined) output.note(text);
  return 0;
}

/** Normalizes the operand, if there is one. Throws `UsageError` for more than one. */
function atMostOne(verb: SessionVerb, words: readonly string[]): readonly string[] {
  if (words.length > 1) throw wordCountError(verb, words);
  return words.map(plainWord);
}

function none(verb: SessionVerb, words: readonly string[]): void {
  if (words.length > 0) throw new UsageError(`${verb.name} takes no arguments, but "${words[0]}" was given`);
}
