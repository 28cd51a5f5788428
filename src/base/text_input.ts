/**
 * Decodes text files and request bodies, but not values, which are stored unchanged. A byte-order mark
 * selects the encoding and is removed; invalid text is rejected with the number of the first invalid line.
 * @module
 */
import { TextDecoder } from "node:util";
import { advised, type Problem } from "./problem.ts";
import { decodeText } from "./bytes.ts";
import { fail, ok, type Result } from "./failure.ts";

/** The first decoding error in the input. */
export interface TextProblem {
  /** The error, such as `is not UTF-8`. Callers prepend a subject to form a message. */
  readonly reason: string;
  /** The number of the first invalid line, counted from 1. */
  readonly line: number;
}

const MARK = "\uFEFF";

/** Decodes UTF-8, or UTF-16 if the text starts with its byte-order mark. */
export function parseTextInput(bytes: Uint8Array): Result<string, TextProblem> {
  const encoding = encodingOf(bytes);
  let text: string;
  try {
    text = encoding === "utf-8" ? decodeText(bytes) : strictDecoder(encoding).decode(bytes);
  } catch (cause) {
    // Compare the name instead of using `instanceof`: under jest, Node's errors are not instances of the global
    // classes.
    if ((cause as Error).name !== "TypeError") throw cause;
    return fail({ reason: `is not ${encodingName(encoding)}`, line: wrongLine(bytes, encoding) });
  }
  if (text.startsWith(MARK)) text = text.slice(1);
  // Checks only the first two characters. Why: a later NUL may be intended.
  if (text.slice(0, 2).includes("\0")) {
    return fail({ reason: "is not UTF-8 (it looks like UTF-16 or UTF-32)", line: 1 });
  }
  return ok(text);
}

/** The error message for a file, without the file name: `is not UTF-8 (line 2); save it as UTF-8`. */
export function fileTextProblem({ reason, line }: TextProblem): Problem {
  return advised(`${reason} (line ${line})`, "save it as UTF-8");
}

type Encoding = "utf-8" | "utf-16le" | "utf-16be";

function encodingOf([first, second]: Uint8Array): Encoding {
  if (first === 0xff && second === 0xfe) return "utf-16le";
  return first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
}

function encodingName(encoding: Encoding): string {
  return encoding === "utf-8" ? "UTF-8" : "valid UTF-16";
}

function strictDecoder(encoding: Encoding): TextDecoder {
  return new TextDecoder(encoding, { fatal: true, ignoreBOM: true });
}

/** The number of the first invalid line. Requires: the bytes are not valid in this encoding. */
function wrongLine(bytes: Uint8Array, encoding: Encoding): number {
  const decoder = strictDecoder(encoding);
  // Cut each line after its whole line break, which in UTF-16LE is the byte 0x0a and then a zero.
  const tail = encoding === "utf-16le" ? 2 : 1;
  let line = 1;
  try {
    for (let begin = 0; begin < bytes.length;) {
      const newline = bytes.indexOf(0x0a, begin);
      const end = newline < 0 ? bytes.length : newline + tail;
      line += decoder.decode(bytes.subarray(begin, end), { stream: true }).split("\n").length - 1;
      begin = end;
    }
  } catch {
    // The decoder rejected the current line.
  }
  return line;
}
