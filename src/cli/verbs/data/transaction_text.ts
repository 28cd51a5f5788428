/**
 * Parses the text form of a transaction: one condition or operation per line, with the same quoting rules as
 * the console.
 * @module
 */
import type { Condition, Operation, Transaction } from "../../../protocol/request.ts";
import { CommandReader, isBlankLine, splitWords } from "../../console/words.ts";
import { UsageError } from "../../text/arguments.ts";
import { cut } from "../../text/table.ts";
import { parseTtlMs } from "./ttl.ts";

/** Messages truncate user input that is longer than this. */
const SHOWN_MAX = 60;

const IF_ALLOWED = "if KEY = VALUE, if KEY version STAMP, if KEY absent, if KEY exists";
const OPERATION_ALLOWED = "put KEY VALUE [--ttl TIME], get KEY, delete KEY, increment KEY [BY]";

/** Parses the lines of a transaction. Throws `UsageError`, with the line number if a line is invalid. */
export function parseTransactionText(text: string): Transaction {
  const transaction = { if: [] as Condition[], then: [] as Operation[], else: [] as Operation[] };
  let branch: "then" | "else" | undefined;
  for (const { command, line } of commandsOf(text)) {
    const words = at(line, () => splitWords(command));
    const word = words[0]!.toLowerCase();
    const wrong = (allowed: string): UsageError =>
      new UsageError(`line ${line}: "${cut(command.trim(), SHOWN_MAX)}" is not valid; allowed: ${allowed}`);
    if (word === "if") {
      if (branch !== undefined || transaction.then.length > 0) {
        throw new UsageError(`line ${line}: conditions come before the operations`);
      }
      const condition = conditionOf(words.slice(1));
      if (condition === undefined) throw wrong(IF_ALLOWED);
      transaction.if.push(condition);
    } else if (word === "then" || word === "else") {
      if (words.length > 1) throw wrong(`${word} alone on its line`);
      if (branch === word || branch === "else") {
        throw new UsageError(`line ${line}: then and else each appear once, in this order`);
      }
      branch = word;
    } else {
      const operation = at(line, () => operationOf(word, words.slice(1)));
      if (operation === undefined) throw wrong(`${OPERATION_ALLOWED}, if …, then, else`);
      transaction[branch ?? "then"].push(operation);
    }
  }
  if (transaction.then.length + transaction.else.length === 0) {
    throw new UsageError(`the transaction has no operation; allowed: ${OPERATION_ALLOWED}`);
  }
  return transaction;
}

/** Joins lines into commands, because a quoted value may span several lines. */
function* commandsOf(text: string): Generator<{ readonly command: string; readonly line: number }> {
  const reader = new CommandReader();
  let begin = 1;
  for (const [index, line] of text.split(/\r?\n/).entries()) {
    if (reader.lines.length === 0) begin = index + 1;
    const command = reader.add(line);
    if (command !== undefined && !isBlankLine(command)) yield { command, line: begin };
  }
  if (reader.lines.length > 0) {
    throw new UsageError(`line ${begin}: the quote ${reader.openQuote} is not closed`);
  }
}

/** Runs `parse`, and adds the line number to a `UsageError`. */
function at<T>(line: number, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw cause instanceof UsageError ? new UsageError(`line ${line}: ${cause.message}`) : cause;
  }
}

function conditionOf([key, word, value, ...rest]: readonly string[]): Condition | undefined {
  if (key === undefined || rest.length > 0) return undefined;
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
    default:
      return undefined;
  }
}

function operationOf(op: string, [key, value, ...rest]: readonly string[]): Operation | undefined {
  if (key === undefined) return undefined;
  if (op === "put" && rest.length === 2 && rest[0] === "--ttl") {
    return { op, key, value: value!, ttl_ms: parseTtlMs(rest[1]!, "--ttl") };
  }
  if (rest.length > 0) return undefined;
  switch (op) {
    case "put":
      return value === undefined ? undefined : { op, key, value };
    case "get":
    case "delete":
      return value === undefined ? { op, key } : undefined;
    case "increment": {
      const by = stepOf(value);
      return by === undefined ? undefined : { op, key, by };
    }
    default:
      return undefined;
  }
}

/** Parses the amount of an increment (default 1). Returns undefined if the word is not a safe integer. */
export function stepOf(word: string | undefined): number | undefined {
  if (word === undefined) return 1;
  const by = /^[+-]?\d{1,16}$/.test(word) ? Number(word) : NaN;
  return Number.isSafeInteger(by) ? by : undefined;
}
