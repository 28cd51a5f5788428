/** Formats a count with a singular or plural noun. @module */

/**
 * Formats a count with its noun, such as `1 key` or `2 keys`. Requires: the plural is formed by adding an s.
 */
export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** Joins names: `r1, r2 and r3`. */
export function listed(names: readonly string[], last = "and"): string {
  return names.length < 2 ? names.join() : `${names.slice(0, -1).join(", ")} ${last} ${names.at(-1)}`;
}
