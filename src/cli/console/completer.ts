/**
 * Completes the last word of a command line, for the console and for shells. The candidates come from the
 * operands and flags that a verb declares.
 * @module
 */
import type { Level } from "../../protocol/level.ts";
import type { Flags } from "../text/arguments.ts";
import type { CommandShape } from "../text/verb.ts";
import { FAULT_FORMS } from "../verbs/fault_words.ts";

/** The keyspaces, replicas, keys and levels that completion can offer. */
export interface Knowledge {
  readonly keyspaces: readonly string[];
  readonly replicas: readonly string[];
  readonly keys: readonly string[];
  /**
   * The consistency levels of a keyspace. `undefined` means the current keyspace in the console, and the
   * default keyspace in a shell.
   */
  levelsOf(keyspace: string | undefined): readonly Level[];
}

/** Commands, flags and names that may be typed. */
export interface Grammar {
  readonly commands: readonly CommandShape[];
  /** Aliases of commands, offered only if no command matches. */
  readonly aliases: ReadonlyMap<string, string>;
  /** Flags that are offered for every command. */
  readonly flags: Flags;
  /** Flags that are offered only if the line has no command. */
  readonly flagsAlone?: Flags;
  readonly knowledge: Knowledge;
}

/** A possible replacement for the word being typed. */
export interface Candidate {
  readonly text: string;
  readonly summary?: string;
}

/** Candidates, or `files` if any file name may follow. */
export type Completion = readonly Candidate[] | "files";

/** Candidates for the word `partial` after `words`. */
export function complete(words: readonly string[], partial: string, grammar: Grammar): Completion {
  const { positionals, valueFlag, isOver } = walk(words, grammar);
  const levels = grammar.knowledge.levelsOf(flagValue(words, "--keyspace"));
  const command = commandOf(positionals[0], grammar);
  if (valueFlag !== undefined) return fitting(wordsOfKind(valueFlag, grammar, levels), partial);
  const isFlag = grammar.commands.length === 0 || /^-(?!\d)/.test(partial);
  if (!isOver && isFlag) return flagCandidates(partial, words, command, grammar);
  if (positionals.length === 0) return commandCandidates(partial, grammar);
  if (command === undefined) return [];
  return fitting(wordsOfKind(kindAt(command.words, positionals.length - 1), grammar, levels), partial);
}

/** The value of a flag such as `--keyspace` in a line that is being typed. */
export function flagValue(words: readonly string[], flag: string): string | undefined {
  const at = words.findLastIndex((word) => word === flag || word.startsWith(`${flag}=`));
  if (at < 0) return undefined;
  return words[at] === flag ? words[at + 1] : words[at]!.slice(flag.length + 1);
}

interface Walk {
  /** The command and its operands. */
  readonly positionals: readonly string[];
  /** The kind of value that must follow, if the last word is a flag that takes a value. */
  readonly valueFlag?: string;
  /** Whether `--` was typed, after which no word is a flag. */
  readonly isOver: boolean;
}

function walk(words: readonly string[], grammar: Grammar): Walk {
  const positionals: string[] = [];
  const flags = allFlags(grammar);
  for (let at = 0; at < words.length; at++) {
    const word = words[at]!;
    if (word === "--") return { positionals: [...positionals, ...words.slice(at + 1)], isOver: true };
    const name = /^--[^=]+$/.test(word) ? word.slice(2) : "";
    // Prefer the command's own flag, because another command may have a flag with the same name but a different
    // kind of value.
    const flag = commandOf(positionals[0], grammar)?.flags?.[name] ?? flags[name];
    if (flag?.value !== undefined) {
      at++;
      if (at === words.length) return { positionals, valueFlag: flag.value, isOver: false };
    } else if (!/^-(?!\d)./.test(word)) positionals.push(word);
  }
  return { positionals, isOver: false };
}

function allFlags({ flags, flagsAlone, commands }: Grammar): Flags {
  return Object.assign({}, ...commands.map((command) => command.flags ?? {}), flagsAlone, flags);
}

function commandOf(name: string | undefined, { commands, aliases }: Grammar): CommandShape | undefined {
  const word = name?.toLowerCase() ?? "";
  return commands.find((command) => command.name === (aliases.get(word) ?? word));
}

function commandCandidates(partial: string, { commands, aliases }: Grammar): Completion {
  const fits = fitting(commands.map(({ name, summary }) => ({ text: name, summary })), partial);
  if (fits.length > 0) return fits;
  return fitting([...aliases].map(([text, meant]) => ({ text, summary: `alias of ${meant}` })), partial);
}

function flagCandidates(
  partial: string,
  words: readonly string[],
  command: CommandShape | undefined,
  grammar: Grammar,
): Completion {
  const levels = grammar.knowledge.levelsOf(flagValue(words, "--keyspace"));
  const flags: Flags = { ...grammar.flags, ...(command === undefined ? grammar.flagsAlone : command.flags) };
  const [, name, value] = /^--([^=]+)=(.*)$/s.exec(partial) ?? [];
  if (name !== undefined) {
    const kind = Object.hasOwn(flags, name) ? flags[name]!.value : undefined;
    const values = kind === undefined ? [] : fitting(wordsOfKind(kind, grammar, levels), value!);
    if (values === "files") return "files";
    return values.map((candidate) => ({ ...candidate, text: `--${name}=${candidate.text}` }));
  }
  const unused = Object.entries(flags).filter(([flag]) => !words.includes(`--${flag}`));
  return fitting(unused.map(([flag, { help }]) => ({ text: `--${flag}`, summary: help })), partial);
}

/** The kind of operand at this index in a usage string such as `KEY VALUE [LEVEL]` or `[KEY…]`. */
function kindAt(words: string, index: number): string {
  const kinds = words.split(" ").map((word) => word.replaceAll(/[[\]]/g, ""));
  const last = kinds.at(-1)!;
  return (kinds[index] ?? (last.endsWith("…") ? last : "")).replace("…", "");
}

/** The possible completions for an operand kind such as `KEY`, or for alternatives such as `on|off`. */
function wordsOfKind(kind: string, { commands, knowledge }: Grammar, levels: readonly Level[]): Kind {
  const listed = (words: readonly string[]): Kind => words.map((text) => ({ text }));
  switch (kind) {
    case "KEY":
    case "PREFIX":
      return listed(knowledge.keys);
    case "LEVEL":
      return { levels };
    case "KEYSPACE":
    case "NAME":
      return listed(knowledge.keyspaces);
    case "REPLICA":
    case "ID":
      return listed(knowledge.replicas);
    case "KIND":
      return listed(Object.keys(FAULT_FORMS));
    case "IDS":
      return { listOf: knowledge.replicas };
    case "VERB":
      return commands.map(({ name, summary }) => ({ text: name, summary }));
    case "FILE":
    case "DIR":
      return "files";
    case "LEVEL|default":
      return { levels: [...levels, "default"] };
    default:
      return /^[a-z|_-]+$/.test(kind) ? listed(kind.split("|")) : [];
  }
}

/**
 * The possible completions: candidates, levels in upper or lower case, a comma-separated list of the words in
 * `listOf`, or file names.
 */
type Kind =
  | readonly Candidate[]
  | { readonly levels: readonly string[] }
  | { readonly listOf: readonly string[] }
  | "files";

function fitting(kind: readonly Candidate[], partial: string): readonly Candidate[];
function fitting(kind: Kind, partial: string): Completion;
function fitting(kind: Kind, partial: string): Completion {
  if (kind === "files") return "files";
  if ("listOf" in kind) {
    const before = partial.slice(0, partial.lastIndexOf(",") + 1);
    const given = before.split(",");
    const rest = kind.listOf.filter((word) => !given.includes(word));
    return fitting(rest.map((word) => ({ text: before + word })), partial);
  }
  if ("levels" in kind) {
    const isLowerCase = partial !== "" && partial === partial.toLowerCase();
    return fitting(kind.levels.map((text) => ({ text: isLowerCase ? text.toLowerCase() : text })), partial);
  }
  return kind.filter(({ text }) => text.startsWith(partial));
}
