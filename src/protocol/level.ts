/** Consistency levels: how many of a key's N replicas must answer. @module */

/** All consistency levels. Wire format: only append. */
export const LEVELS = ["ONE", "TWO", "THREE", "QUORUM", "ALL", "LINEARIZABLE"] as const;

/** The levels of strong keyspaces. `ONE` is only for reads: a replica usually answers from its own copy. */
export const STRONG_LEVELS: readonly Level[] = ["LINEARIZABLE", "ONE"];

/** The levels of eventual keyspaces. */
export const EVENTUAL_LEVELS: readonly Level[] = ["ONE", "TWO", "THREE", "QUORUM", "ALL"];

/** One of `LEVELS`. */
export type Level = typeof LEVELS[number];

/** Parses a case-insensitive level name, or a replica count from 1 to 3; undefined if the text is invalid. */
export function parseLevel(text: string): Level | undefined {
  const word = text.trim().toUpperCase();
  return /^[123]$/.test(word) ? LEVELS[Number(word) - 1] : LEVELS.find((level) => level === word);
}

/**
 * The number of replicas that `level` requires. If the result exceeds `copyCount`, the level cannot be met.
 */
export function requiredCount(level: Level, copyCount: number): number {
  switch (level) {
    case "ONE":
      return 1;
    case "TWO":
      return 2;
    case "THREE":
      return 3;
    case "QUORUM":
    case "LINEARIZABLE":
      return Math.floor(copyCount / 2) + 1;
    case "ALL":
      return copyCount;
  }
}
