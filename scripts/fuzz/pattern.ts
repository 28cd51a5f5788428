/** Templates, called patterns, that generate JSON and text with random parts. @module */
import type { Random } from "../../src/base/random.ts";

/** A JSON object whose fields are patterns. */
export interface Fields {
  readonly [name: string]: Pattern;
}

/**
 * A JSON value that may contain functions, which return random values or further patterns. Undefined fields
 * are omitted.
 */
export type Pattern =
  | null
  | undefined
  | boolean
  | number
  | string
  | readonly Pattern[]
  | Fields
  | ((random: Random) => Pattern);

/** A random value that matches the pattern. */
export function draw(random: Random, pattern: Pattern): unknown {
  if (typeof pattern === "function") return draw(random, pattern(random));
  if (typeof pattern !== "object" || pattern === null) return pattern;
  if (Array.isArray(pattern)) return pattern.map((item) => draw(random, item));
  return Object.fromEntries(Object.entries(pattern).map(([name, field]) => [name, draw(random, field)]));
}

/**
 * Generates random text from the pattern. A string is returned unchanged, undefined becomes the empty string,
 * and any other value is encoded as JSON.
 */
export function drawText(random: Random, pattern: Pattern): string {
  const value = draw(random, pattern);
  return typeof value === "string" ? value : JSON.stringify(value) ?? "";
}

export const oneOf = (...patterns: readonly Pattern[]): Pattern => (random) => random.pick(patterns);
export const between = (first: number, last: number): Pattern => (random) => random.between(first, last);
export const text = (...parts: readonly Pattern[]): Pattern => (random) =>
  parts.map((part) => drawText(random, part)).join("");
export const maybe = (perMille: number, pattern: Pattern): Pattern => (random) =>
  random.chance(perMille) ? pattern : undefined;
export const list = (min: number, max: number, item: Pattern): Pattern => (random) =>
  Array.from({ length: random.between(min, max) }, () => item);
/** The text, repeated up to `max` times. */
export const repeat = (part: string, max: number): Pattern => (random) => part.repeat(random.between(0, max));
