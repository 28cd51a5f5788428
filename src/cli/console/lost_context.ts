/** Recognizes failed lines that were to change the meaning of the lines after them. @module */
import { nearestOf } from "../../base/nearest.ts";
import { ERRORS } from "../../protocol/error_codes.ts";
import { ALIASES, findVerb, LINE_VERBS } from "../verb_table.ts";
import type { SessionState } from "./session_state.ts";
import { findSessionVerb, SESSION_ALIASES, SESSION_VERBS } from "./session_verbs.ts";

/** Words that begin a transaction or one of its branches, here or in other databases. */
const TRANSACTION_WORDS = ["if", "then", "else", "multi", "begin"];

/** A command that starts the client from a shell, perhaps with the prompt before it. */
const SHELL_COMMAND = /^\W*((npx|sudo)\s+(-\S+\s+)*)?(\S*quartet\S*|deno\s+task)\s+client\b/;
/** A redirection, a pipe or a comment after a command. */
const SHELL_TAIL = /(?<=\S)\s+[<>|#].*/s;
/** A flag of the client, with its value. An unknown flag, such as `--level`, may stand for a verb. */
const FLAG =
  /--(keyspace|timeout|coordinator|connect|config|authority)[=\s]+("[^"]*"|'[^']*'|\S+)|--(json|tls|failover|keep-going)/g;

/** Says what holds for later lines instead of what the command intended; undefined if they do not depend on it. */
export function lostContext(command: string, exitCode: number, state: SessionState): string | undefined {
  if (exitCode === 0) return undefined;
  const keyspace = `the keyspace in use is ${state.keyspaceName ?? "the default of the cluster"}`;
  switch (intendedVerb(command)) {
    case "use":
      return keyspace;
    case "level":
      return `the level is still ${state.levelName ?? "the default"}, and ${keyspace}`;
    case "coordinator":
      return `the coordinator is still ${state.coordinator}, and ${keyspace}`;
    case "txn":
      // With any other code, a whole transaction was read from a file.
      return exitCode === ERRORS.malformed_request.exit
        ? `no transaction has begun, and ${keyspace}`
        : undefined;
    default:
      return undefined;
  }
}

/** The verb that does what a line intended. The line may be misspelt, malformed, or copied from a shell. */
function intendedVerb(command: string): string | undefined {
  const line = command.toLowerCase().replace(SHELL_COMMAND, "").replace(SHELL_TAIL, "");
  const rest = line.replaceAll(FLAG, " ").trim();
  const [word = "", ...operands] = rest.match(/\w[\w-]*/g) ?? [];
  if (word === "" || rest.startsWith("-")) {
    // Without a verb, the line was to open another console.
    if (/--(coordinator|connect|config)\b/.test(line)) return "coordinator";
    if (/--keyspace\b/.test(line)) return "use";
  }
  if (TRANSACTION_WORDS.includes(word)) return "txn";
  const verb = verbNamed(word) ?? misspeltVerb(word);
  const hasAction = operands.some((operand) => ["create", "drop", "list"].includes(operand));
  return verb === "keyspace" && operands.length > 0 && !hasAction ? "use" : verb;
}

function verbNamed(word: string): string | undefined {
  return (findSessionVerb(word) ?? findVerb(word))?.name;
}

function misspeltVerb(word: string): string | undefined {
  const verbs = [...LINE_VERBS, ...SESSION_VERBS].map(({ name }) => name);
  const names = [...verbs, ...SESSION_ALIASES.keys(), ...ALIASES.keys()];
  const letters = sortedLetters(word);
  const nearest = names.find((name) => sortedLetters(name) === letters) ?? nearestOf(word, names);
  if (nearest === undefined) return undefined;
  // Two edits turn a short verb into an unrelated word, such as `txn` into `ttl`.
  const sharedLetters = [...nearest].filter((letter) => word.includes(letter));
  return sharedLetters.length > 1 ? verbNamed(nearest) : undefined;
}

function sortedLetters(word: string): string {
  return [...word].sort().join("");
}
