/** Reads the commands of scripts and transactions, so that both have the same syntax and warnings. @module */
import { invisibleName } from "../../base/typed_text.ts";
import { VALUE_BYTES_CEILING } from "../../protocol/limits.ts";
import { UsageError } from "../text/arguments.ts";
import { cut } from "../text/table.ts";
import { CommandReader, isBlankLine, type WordReader } from "./words.ts";

/** Maximum length of a line or command: enough for a key and the largest value with some escapes. */
export const LINE_LENGTH_MAX = 2 * VALUE_BYTES_CEILING + 4096;

/** Maximum width of a value in an error message. A longer value is truncated. */
const VALUE_WIDTH_MAX = 40;

/** The error for a command that is invalid, and has a word that begins with #. */
export const COMMENT_ADVICE = "a comment needs a line of its own; put a value with spaces and # in quotes";

/** One command, and the number of its first line. */
export interface Command {
  readonly text: string;
  readonly line: number;
}

/**
 * Splits text at LF, CR LF and CR. If a line ends with a CR alone, the line keeps that CR, because the CR may
 * turn out to be part of a quoted value. The last element is the text after the last line end.
 */
export function splitLines(text: string): string[] {
  return text.split(/\r?\n/).flatMap((line) =>
    line.split("\r").map((part, at, { length }) => at < length - 1 ? `${part}\r` : part)
  );
}

/** Joins the lines from `splitLines` into commands. A quoted value may span several lines. */
export async function* commandsOf(
  lines: AsyncIterable<string> | Iterable<string>,
): AsyncGenerator<Command> {
  const reader = new CommandReader();
  let begin = 1;
  let next = 1;
  let length = 0;
  let endsWithCr = false;
  for await (const line of lines) {
    next++;
    length += line.length;
    if (length > LINE_LENGTH_MAX) throw tooLong(begin, reader);
    const text = reader.add(line);
    if (text === undefined) continue;
    if (isBlankLine(text)) refuseHiddenLine(text, begin);
    // If this command or the previous one ends with a CR, the text uses CR as its line end, so convert the CRs
    // within quotes to LF. The previous command counts too, because the last command may have no line end.
    endsWithCr ||= text.endsWith("\r");
    yield { text: endsWithCr ? text.replace(/\r$/, "").replaceAll(/\r\n?/g, "\n") : text, line: begin };
    endsWithCr = text.endsWith("\r");
    begin = next;
    length = 0;
  }
  // If the text ended inside a quote, yield the first line of that command, which then fails.
  const [opening] = reader.lines;
  if (opening !== undefined) yield { text: opening, line: begin };
}

function tooLong(line: number, { openQuote }: CommandReader): UsageError {
  return new UsageError(
    openQuote === undefined
      ? `line ${line} has more than ${LINE_LENGTH_MAX} characters; put long values into files, with --file`
      : `line ${line}: the quote ${openQuote} is not closed within ${LINE_LENGTH_MAX} characters`,
  );
}

/**
 * Throws `UsageError` if a comment continues after a character that some editors show as a line end. In a file
 * with such line ends, the first comment would hide all commands.
 */
function refuseHiddenLine(blank: string, line: number): void {
  const comment = blank.trim();
  const at = comment.search(/[\v\f\u0085\u2028\u2029]/);
  if (at < 0 || at === comment.length - 1) return;
  throw new UsageError(
    `line ${line}: the comment continues after ${
      invisibleName(comment[at]!)
    }, which is not a line end here; ` +
      "save the file with LF or CR LF",
  );
}

/**
 * Throws `UsageError` if one of `values` is next to unusual whitespace, such as a no-break space, which may be
 * meant as part of the value.
 */
export function refuseDoubtfulBlank(values: readonly string[], { blanksBeside }: WordReader): void {
  const value = values.find((word) => blanksBeside.has(word));
  if (value === undefined) return;
  throw new UsageError(
    `there is ${invisibleName(blanksBeside.get(value)!)} next to "${cut(value, VALUE_WIDTH_MAX)}"; ` +
      "replace it with a space, or put the value in quotes, with or without this character",
  );
}
