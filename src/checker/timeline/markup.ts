/** Builds the markup of the timeline page. Text from a history is untrusted and always escaped. @module */

/** Markup that is safe to insert into the page. Only this file creates markup from text. */
export type Markup = string & { readonly __brand: "markup" };

/** The value of an attribute; `undefined` omits it. */
export type AttributeValue = string | number | undefined;

const ENTITIES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
  "'": "&#39;",
  "`": "&#96;",
};

/**
 * Characters that would reorder, hide or break other text: control characters, direction marks and invisible
 * characters.
 */
// deno-lint-ignore no-control-regex
const UNSEEN = /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/g;

/** Replaces the characters that match `UNSEEN` with visible symbols or escape sequences. */
export function visibleText(text: string): string {
  return text.toWellFormed().replace(UNSEEN, (unit) => {
    if (unit === "\n") return "⏎";
    if (unit === "\t") return "⇥";
    return `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;
  });
}

/** Escapes text for the page. */
export function escapeText(text: string): Markup {
  return visibleText(text).replace(/[&<>"'`]/g, (unit) => ENTITIES[unit]!) as Markup;
}

/** Shortens text that is longer than `lengthMax` characters, and marks the cut with an ellipsis. */
export function cutText(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text;
  const characters = [...text.slice(0, 2 * lengthMax)];
  return characters.length <= lengthMax && text.length <= 2 * lengthMax
    ? text
    : `${characters.slice(0, Math.max(1, lengthMax - 1)).join("")}…`;
}

/**
 * Marks text as markup without escaping it. Requires: the text comes from the source code, not from input.
 */
export function trustedMarkup(text: string): Markup {
  return text as Markup;
}

export function joinMarkup(pieces: readonly Markup[], separator = ""): Markup {
  return pieces.join(separator) as Markup;
}

/** Builds an element and escapes its attribute values. Text children must already be escaped. */
export function element(
  name: string,
  attributes: Readonly<Record<string, AttributeValue>>,
  ...children: readonly Markup[]
): Markup {
  const pairs = Object.entries(attributes).flatMap(([key, value]) => {
    if (value === undefined) return [];
    const text = typeof value === "number" ? numberText(value) : escapeText(value);
    return [` ${key}="${text}"`];
  });
  return `<${name}${pairs.join("")}>${children.join("")}</${name}>` as Markup;
}

/** Formats a number with at most three decimal places, identically on every JavaScript engine. */
export function numberText(value: number): string {
  return String(Math.round(value * 1000) / 1000);
}

/** An upper estimate of a text's width in columns. Characters from U+1100 on, such as emoji, count twice. */
export function columnCount(text: string): number {
  let count = 0;
  for (const character of text) count += character.codePointAt(0)! >= 0x1100 ? 2 : 1;
  return count;
}

/** Template tag for SVG path data. Rounds numbers with `numberText`. */
export function pathText(pieces: TemplateStringsArray, ...numbers: readonly number[]): string {
  return pieces.map((piece, index) => piece + (index < numbers.length ? numberText(numbers[index]!) : ""))
    .join("");
}
