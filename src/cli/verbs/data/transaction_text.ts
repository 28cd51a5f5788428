/**
 * Parses a transaction from a file: JSON, or one condition or operation per line with the syntax of scripts.
 * @module
 */
import { jsonProblemText, parseJsonInput } from "../../../base/json_input.ts";
import type { Condition, Operation, Transaction, TransactionRequest } from "../../../protocol/request.ts";
import { type Fields, isFields, show, wrongField } from "../../../protocol/fields.ts";
import { parseStrictRequest } from "../../../transport/codec/strict_request.ts";
import { commandsOf, COMMENT_ADVICE, refuseDoubtfulBlank, splitLines } from "../../console/commands.ts";
import { isBlankLine, WordReader } from "../../console/words.ts";
import { parseArguments, UsageError } from "../../text/arguments.ts";
import { parseFlags } from "../../text/syntax.ts";
import { cut } from "../../text/table.ts";
import { valueWarning } from "./keys.ts";
import { TTL_FLAG, ttlFlag } from "./ttl.ts";

/** Messages truncate user input that is longer than this. */
const SHOWN_MAX = 60;

const IF_ALLOWED =
  "if KEY = VALUE, if KEY version STAMP, if KEY absent, if KEY exists, if KEY less N, if KEY greater N";
const OPERATION_ALLOWED = "put KEY VALUE [--ttl TIME], get KEY, delete KEY, increment KEY [BY] [--ttl TIME]";

/** Parses a transaction, given as lines or as JSON. Throws `UsageError`. */
export async function parseTransactionFile(
  text: string,
  onWarning: (warning: string) => void,
): Promise<TransactionRequest> {
  const fields = /^\s*[{[]/.test(text) ? jsonOf(text) : await linesOf(text, onWarning);
  const parsed = parseStrictRequest({ ...fields, op: "txn" });
  if (parsed.ok) return parsed.value as TransactionRequest;
  throw new UsageError(parsed.failure.message);
}

function jsonOf(text: string): Fields {
  const json = parseJsonInput(text);
  if (!json.ok) throw new UsageError(jsonProblemText(json.failure));
  if (!isFields(json.value)) {
    throw new UsageError(`the transaction is ${show(json.value)}; allowed: an object such as {"then":[…]}`);
  }
  const { op = "txn" } = json.value;
  if (op !== "txn") throw new UsageError(wrongField("op", op, "txn").message);
  return { ...json.value, id: 0 };
}

async function linesOf(text: string, onWarning: (warning: string) => void): Promise<Transaction> {
  const draft: Draft = { if: [], then: [], else: [], branch: undefined };
  for await (const { text: command, line } of commandsOf(splitLines(text))) {
    if (isBlankLine(command)) continue;
    const reader = new WordReader();
    reader.add(command);
    let words: readonly string[] | undefined;
    try {
      words = reader.end();
      const part = addCommand(draft, words, command);
      const value = part !== undefined && "value" in part ? part.value : undefined;
      if (value !== undefined) refuseDoubtfulBlank([value], reader);
      const suspicion = value !== undefined && "op" in part! ? valueWarning(value) : undefined;
      for (const warning of [reader.warning, suspicion]) {
        if (warning !== undefined) onWarning(`line ${line}: ${warning}`);
      }
    } catch (cause) {
      if (!(cause instanceof UsageError)) throw cause;
      throw new UsageError(`line ${line}: ${words && reader.hasComment ? COMMENT_ADVICE : cause.message}`);
    }
  }
  if (draft.then.length + draft.else.length === 0) {
    throw new UsageError(`the transaction has no operation; allowed: ${OPERATION_ALLOWED}`);
  }
  return { if: draft.if, then: draft.then, else: draft.else };
}

/** The part of a transaction that has been read. */
interface Draft {
  readonly if: Condition[];
  readonly then: Operation[];
  readonly else: Operation[];
  /** The last of the words `then` and `else` so far. */
  branch: "then" | "else" | undefined;
}

/** Adds a command to `draft`, and returns its condition or operation, if any. Throws `UsageError`. */
function addCommand(
  draft: Draft,
  [first = "", ...words]: readonly string[],
  command: string,
): Condition | Operation | undefined {
  const word = first.toLowerCase();
  const wrong = (allowed: string): UsageError =>
    new UsageError(`"${cut(command.trim(), SHOWN_MAX)}" is not valid; allowed: ${allowed}`);
  if (word === "if") {
    if (draft.branch !== undefined || draft.then.length > 0) {
      throw new UsageError("conditions come before the operations");
    }
    const condition = conditionOf(words);
    if (condition === undefined) throw wrong(IF_ALLOWED);
    draft.if.push(condition);
    return condition;
  }
  if (word === "then" || word === "else") {
    if (words.length > 0) throw wrong(`${word} alone on its line`);
    if (draft.branch === word || draft.branch === "else") {
      throw new UsageError("then and else each appear once, in this order");
    }
    draft.branch = word;
    return undefined;
  }
  const operation = operationOf(word, words);
  if (operation === undefined) throw wrong(`${OPERATION_ALLOWED}, if …, then, else`);
  draft[draft.branch ?? "then"].push(operation);
  return operation;
}

function conditionOf([key, word, value, ...rest]: readonly string[]): Condition | undefined {
  if (key === undefined || rest.length > 0) return undefined;
  const integer = value === undefined ? undefined : stepOf(value);
  switch (word?.toLowerCase()) {
    case "=":
    case "==":
      return value === undefined ? undefined : { key, value };
    case "version":
      return /^\d{1,16}$/.test(value ?? "") ? { key, version: Number(value) } : undefined;
    case "absent":
      return value === undefined ? { key, absent: true } : undefined;
    case "exists":
      return value === undefined ? { key, exists: true } : undefined;
    case "less":
      return integer === undefined ? undefined : { key, less: integer };
    case "greater":
      return integer === undefined ? undefined : { key, greater: integer };
    default:
      return undefined;
  }
}

function operationOf(op: string, [key, ...rest]: readonly string[]): Operation | undefined {
  if (key === undefined) return undefined;
  if (op === "get" || op === "delete") return rest.length === 0 ? { op, key } : undefined;
  if (op !== "put" && op !== "increment") return undefined;
  const lacksStep = op === "increment" && rest[0]?.startsWith("--") === true;
  const [value, ...options] = lacksStep ? ["1", ...rest] : rest;
  const { words, flags } = parseArguments(options, TTL_FLAG, { overridable: {} });
  if (words.length > 0) return undefined;
  const ttl = ttlFlag(parseFlags(TTL_FLAG, flags));
  if (op === "put") return value === undefined ? undefined : { op, key, value, ...ttl };
  const by = stepOf(value);
  return by === undefined ? undefined : { op, key, by, ...ttl };
}

/** Parses the amount of an increment (default 1). Returns undefined if the word is not a safe integer. */
export function stepOf(word: string | undefined): number | undefined {
  if (word === undefined) return 1;
  const by = /^[+-]?\d{1,16}$/.test(word) ? Number(word) : NaN;
  return Number.isSafeInteger(by) ? by : undefined;
}
