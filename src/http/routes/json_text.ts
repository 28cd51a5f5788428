/**
 * Copies values out of a JSON text, in time linear in its length. Parsing a value and printing it again would change
 * its numbers, as from `20.0` to `20`. All functions require valid JSON.
 * @module
 */
import { closingQuote } from "../../base/json_input.ts";

/** The text of each element of an array, or of each `"name": value` of an object, with the white space around it. */
export function memberTexts(text: string): string[] {
  const members: string[] = [];
  let depth = 0;
  let begin = 0;
  for (let at = 0; at < text.length; at++) {
    switch (text[at]) {
      case '"':
        at = closingQuote(text, at);
        break;
      case "[":
      case "{":
        depth++;
        if (depth === 1) begin = at + 1;
        break;
      case ",":
        if (depth > 1) break;
        members.push(text.slice(begin, at));
        begin = at + 1;
        break;
      case "]":
      case "}":
        depth--;
        if (depth === 0) members.push(text.slice(begin, at));
    }
  }
  return members.filter((member) => member.trim() !== "");
}

/** The text of a field of an object; undefined if the object has no such field. */
export function fieldText(text: string, name: string): string | undefined {
  for (const member of memberTexts(text)) {
    const nameEnd = closingQuote(member, member.indexOf('"')) + 1;
    if (JSON.parse(member.slice(0, nameEnd)) === name) return member.slice(member.indexOf(":", nameEnd) + 1);
  }
  return undefined;
}

/** Removes the white space, and writes the escapes in strings as `JSON.stringify` does. Numbers stay as they are. */
export function compactJson(text: string): string {
  const parts: string[] = [];
  let copiedTo = 0;
  const replace = (begin: number, end: number, replacement: string): void => {
    if (begin > copiedTo) parts.push(text.slice(copiedTo, begin));
    if (replacement !== "") parts.push(replacement);
    copiedTo = end;
  };
  for (let at = 0; at < text.length; at++) {
    if (text.charCodeAt(at) <= 0x20) replace(at, at + 1, "");
    if (text[at] !== '"') continue;
    const end = closingQuote(text, at) + 1;
    const written = text.slice(at, end);
    if (written.includes("\\")) replace(at, end, JSON.stringify(JSON.parse(written)));
    at = end - 1;
  }
  parts.push(text.slice(copiedTo));
  // Return a copy, because a stored substring would keep the whole body in memory.
  return structuredClone(parts.join(""));
}
