/** Quotes a word of a shell command that is printed for the user to run. @module */

export function shellWord(word: string): string {
  // On Windows, use double quotes and escape nothing: its shells take a backslash literally, and no Windows path
  // contains a double quote.
  if (Deno.build.os === "windows") return /[^\w.:\\/~+-]/.test(word) ? `"${word}"` : word;
  return /^[\w./:@%+,=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
