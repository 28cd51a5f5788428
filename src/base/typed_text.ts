/**
 * Handles text that a user typed or pasted: normalises words, names invisible characters, and removes
 * thousands separators.
 * @module
 */

/** Trims a case-insensitive word and converts the word to lower case. */
export function plainWord(text: string): string {
  return text.trim().toLowerCase();
}

const NAMES: ReadonlyMap<string, string> = new Map([
  ["\t", "a tab"],
  ["\n", "a line break"],
  ["\r", "a carriage return"],
  ["\0", "a NUL character"],
  ["\u00A0", "a no-break space"],
  ["\u00AD", "a soft hyphen"],
  ["\u200B", "a zero-width space"],
  ["\u202F", "a narrow no-break space"],
  ["\u3000", "an ideographic space"],
  ["\uFEFF", "a byte-order mark"],
]);

/**
 * Matches an invisible character, except for characters that occur in normal text: the space, the zero-width
 * joiner and the zero-width non-joiner.
 */
const INVISIBLE = /^(?![ \u200C\u200D])[\p{Cc}\p{Cf}\p{Z}]$/u;

/** The name of a character that `INVISIBLE` matches, such as `a no-break space`; otherwise undefined. */
export function invisibleName(character: string): string | undefined {
  if (!INVISIBLE.test(character)) return undefined;
  const code = character.codePointAt(0)!.toString(16).toUpperCase().padStart(4, "0");
  return NAMES.get(character) ?? `an invisible character (U+${code})`;
}

/**
 * Removes dots used as thousands separators: `100.000` becomes `100000`. Returns undefined for other text.
 */
export function ungrouped(text: string): string | undefined {
  return /^[+-]?[1-9]\d{0,2}(\.\d{3})+$/.test(text) ? text.replaceAll(".", "") : undefined;
}
