/** Formats and parses durations. @module */
import { plainWord, ungrouped } from "./typed_text.ts";

/** Formats a duration, such as `2.5 s`, `2 min 0 s` or `3 h 20 min`. */
export function spanText(durationMs: number): string {
  const seconds = Math.round(durationMs / 1000);
  if (seconds < 60) return `${(durationMs / 1000).toFixed(1)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`;
}

/** The units of a duration, in the order in which they are written. */
const UNITS_MS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 } as const;

/** A duration in lower case, as a regular expression: one group for the number before each unit. */
export const SPAN_PATTERN = `^${
  Object.keys(UNITS_MS).map((unit) => `(?:([0-9]+(?:[.][0-9]+)?)${unit})?`).join("")
}$`;

const SPAN = new RegExp(SPAN_PATTERN);

/** Parses a duration such as `500ms`, `1.5m`, `1h30m` or `7d` to milliseconds; undefined for invalid text. */
export function parseSpan(text: string): number | undefined {
  const [whole, ...counts] = SPAN.exec(plainWord(text)) ?? [];
  // Reject `10.000ms`. The user probably means ten seconds, with the dot as a thousands separator, but would get
  // ten milliseconds.
  if (!whole || ungrouped(counts.at(-1) ?? "") !== undefined) return undefined;
  return Math.round(Object.values(UNITS_MS).reduce((sum, ms, at) => sum + Number(counts[at] ?? 0) * ms, 0));
}
