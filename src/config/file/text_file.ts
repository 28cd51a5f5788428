/** Reads text files encoded in UTF-8 or UTF-16. @module */
import { prefixed, ProblemError } from "../../base/problem.ts";
import { fileTextProblem, parseTextInput } from "../../base/text_input.ts";

/**
 * Reads a text file. Throws the I/O error, or `ProblemError` if the file is not text. The error message is shown
 * to the user.
 */
export async function readTextFile(path: string): Promise<string> {
  return textOf(await Deno.readFile(path));
}

/** Decodes the bytes of a text file. Throws `ProblemError` if the bytes are not text. */
export function textOf(bytes: Uint8Array): string {
  const text = parseTextInput(bytes);
  if (text.ok) return text.value;
  throw new ProblemError(prefixed("it ", fileTextProblem(text.failure)));
}
