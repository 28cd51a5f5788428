/** Makes untrusted text safe to show. @module */

/**
 * Makes untrusted text safe for a terminal, on one line: escapes control characters, such as ESC as `\u001b`,
 * and most characters that change the text direction. Zero-width joiners are kept: Persian text and some
 * emoji need them.
 */
export function printable(text: string): string {
  return text.replaceAll(UNSAFE, escaped);
}

/** Makes untrusted text safe like `printable`, but keeps line breaks and tabs. */
export function printableLines(text: string): string {
  return text.replaceAll(UNSAFE, (character) => /[\n\t]/.test(character) ? character : escaped(character));
}

export const UNSAFE = /[\p{Cc}\p{Zl}\p{Zp}\u202a-\u202e\u2066-\u2069\u{e0001}]/gu;

/** Escapes a character as JSON does: a character above U+FFFF becomes two escapes. */
export function escaped(character: string): string {
  return character.split("").map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`).join("");
}
