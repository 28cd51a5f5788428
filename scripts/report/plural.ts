/** Formats counts with thousands separators and singular or plural nouns. @module */

/** A number with its noun, such as `1 test` or `12,000 tests`. */
export function plural(count: number, noun: string): string {
  return `${grouped(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/** Formats an integer with thousands separators, such as `12,345`. */
export function grouped(count: number): string {
  return String(count).replaceAll(/\B(?=(\d{3})+$)/g, ",");
}
