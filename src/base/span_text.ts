/** Formats and parses durations. @module */
import { plainWord, ungrouped } from "./typed_text.ts";

/** Formats a duration, such as `2.5 s`, `2 min 0 s` or `3 h 20 min`. */
export function spanText(durationMs: number): string {
  const seconds = Math.round(durationMs / 1000);
  if (seconds < 60) return `${(durationMs / 1000).toFixed(1)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`;
}

const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** Parses a duration such as `500ms`, `2s`, `1.5m` or `7d` to milliseconds; undefined for invalid text. */
export function parseSpan(text: string): number | undefined {
  const [, digits, unit = ""] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(plainWord(text)) ?? [];
  // Rejects a duration such as 10.000ms. Why: the user probably means ten seconds, but would get ten
  // milliseconds.
  if (digits === undefined || (unit === "ms" && ungrouped(digits) !== undefined)) return undefined;
  return Math.round(Number(digits) * UNITS_MS[unit]!);
}
