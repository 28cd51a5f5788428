/**
 * Marks are labels for rare branches: the simulator counts how often each mark is reached, and a soak test
 * reports the marks that no seed has reached. In production, `mark` only checks a variable.
 *
 * The name of a mark is a unique string literal of the form `noun: what happened`. Use marks only in rare
 * branches, not on the hot path of puts and gets. For branches that must never run, use `assert`.
 * @module
 */
import { assert } from "./assert.ts";

/** The number of times that each mark was reached. */
export type MarkCounts = Map<string, number>;

let counts: MarkCounts | undefined;

/** Records that this rare branch was reached. */
export function mark(name: string): void {
  if (counts !== undefined) counts.set(name, (counts.get(name) ?? 0) + 1);
}

/**
 * Counts marks in `target` until the returned function is called. Requires: marks are not already being
 * counted.
 */
export function countMarks(target: MarkCounts): () => void {
  assert(counts === undefined, "marks are already being counted");
  counts = target;
  return () => {
    assert(counts === target, "marks are being counted by another run");
    counts = undefined;
  };
}
