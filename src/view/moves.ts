/** Describes a move of keys. @module */

/** The current step of a move, and what it waits for. */
export function moveText(step: string, waitsFor = "begins"): string {
  return `keys move (${step}): ${waitsFor}`;
}
