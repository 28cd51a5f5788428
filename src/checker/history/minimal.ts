/** Deterministically reduces a history to a small part that still shows a violation. @module */
import { hasLost } from "../register/register.ts";
import { type Operation, touchedValues } from "./history.ts";

/**
 * Limit on the total number of operations in all trials of one search. The limit bounds the duration of the
 * search.
 */
const WORK_MAX = 1_000_000;

/**
 * Finds a small subset that still violates the model. No single operation can be removed without losing the
 * violation, except a write whose value a remaining read may have returned. The subset may be larger if the
 * search reaches `WORK_MAX`.
 *
 * Writes that may have been read are kept. Why: removing a put, but not the get that returned its value,
 * would add a violation ("no client had put it") that the history does not have.
 *
 * Requires: `isWrong(operations)`.
 */
export function smallestWrong(
  operations: readonly Operation[],
  isWrong: (subset: readonly Operation[]) => boolean,
): readonly Operation[] {
  const writers = new Writers(operations);
  let workLeft = WORK_MAX;
  const isStillWrong = (subset: readonly Operation[]): boolean => {
    workLeft -= subset.length;
    return workLeft > 0 && isWrong(subset);
  };
  // First try to remove all compare-and-set operations that failed with a conflict. Such an operation may have read any
  // earlier write of its key, so none of these writes can be removed as long as the operation remains.
  const withoutConflicts = operations.filter((operation) => !hasLost(operation));
  let kept = isStillWrong(withoutConflicts) ? withoutConflicts : operations;
  for (let size = Math.ceil(kept.length / 2); size >= 1; size = Math.floor(size / 2)) {
    for (let hasShrunk = true; hasShrunk && workLeft > 0;) {
      hasShrunk = false;
      // Removal starts at the beginning. Why: the violation is usually near the end.
      for (let begin = 0; begin < kept.length;) {
        const end = Math.min(begin + size, kept.length);
        const rest = writers.close([...kept.slice(0, begin), ...kept.slice(end)], kept);
        if (rest.length === kept.length || !isStillWrong(rest)) {
          begin = end;
          continue;
        }
        // Continue after the range that was just tried, and so skip the writes in that range that `close` has put back.
        begin = end - (kept.length - rest.length);
        kept = rest;
        hasShrunk = true;
      }
    }
  }
  return kept;
}

/** Returns `some` together with all writes that these operations may have read, directly or indirectly. */
export function withWriters(
  some: readonly Operation[],
  operations: readonly Operation[],
): readonly Operation[] {
  return new Writers(operations).close(some, operations);
}

/** Finds the writes that an operation may have read. */
class Writers {
  readonly #byContent: ReadonlyMap<string, readonly Operation[]>;
  readonly #byKey: ReadonlyMap<string, readonly Operation[]>;

  constructor(operations: readonly Operation[]) {
    const writes = operations.filter(({ op, outcome }) => op !== "get" && outcome !== "fail");
    this.#byContent = Map.groupBy(writes, ({ key, value }) => contentName(key, value));
    this.#byKey = Map.groupBy(writes, ({ key }) => key);
  }

  /** Returns `some` and all writes in `all` that may have been read by `some`, directly or indirectly. */
  close(some: readonly Operation[], all: readonly Operation[]): readonly Operation[] {
    const kept = new Set(some);
    // The loop also visits the elements added during iteration.
    for (const operation of kept) for (const writer of this.of(operation)) kept.add(writer);
    return all.filter((operation) => kept.has(operation));
  }

  /** The writes that this operation may have read. */
  of(operation: Operation): readonly Operation[] {
    const { op, key, expected, outcome, endedMs } = operation;
    // For a compare-and-set that failed with a conflict, return all writes of the key that had begun by its end,
    // because it may have read any value except the expected one.
    if (hasLost(operation)) return this.#upTo(endedMs, this.#byKey.get(key));
    const isRead = op === "get" || op === "compare_and_set";
    if (outcome !== "ok" || !isRead) return [];
    const found = op === "get" ? touchedValues(operation) : expected ?? [];
    if (found.length === 0) return this.#upTo(endedMs, this.#byContent.get(contentName(key, undefined)));
    return [found].flat().flatMap((value) => {
      const all = this.#byContent.get(contentName(key, value)) ?? [];
      const early = this.#upTo(endedMs, all);
      // If the value was put only after the get, keep those later puts. Without them the violation would turn into a
      // different one: a get of a value that was never put.
      return early.length === 0 ? all : early;
    });
  }

  #upTo(ms: number, operations: readonly Operation[] = []): readonly Operation[] {
    return operations.filter(({ invokedMs }) => invokedMs <= ms);
  }
}

function contentName(key: string, value: string | undefined): string {
  return JSON.stringify([key, value ?? null]);
}
