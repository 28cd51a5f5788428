/**
 * Models each operation as a step on a register, with the value that the step must read and the value that
 * the step writes.
 * @module
 */
import type { Operation } from "../history/history.ts";

/**
 * The content of a register as a number. Equal values have equal numbers; `NOTHING` means that there is no
 * value.
 */
export type Content = number;

/** The content before the first write and after a deletion. */
export const NOTHING: Content = 0;

/**
 * The `code` of a delete that models the expiry of a value. Its outcome is unknown, but unlike other such operations it
 * cannot take effect after its `endedMs`.
 */
export const EXPIRY = "expiry";

/** An operation that reads or writes the register. */
export interface RegisterStep {
  readonly operation: Operation;
  /** The content that the operation must have read. */
  readonly reads?: Content;
  /** The content that a failed compare-and-set expected. The operation must have read a different content. */
  readonly readsOtherThan?: Content;
  /** The content that the operation writes; absent if the operation writes nothing. */
  readonly writes?: Content;
  /** Whether the outcome is unknown, so that the operation may never take effect. */
  readonly isOptional: boolean;
}

/**
 * Converts the operations of one key to steps, in order. Omits failed operations, and gets with an unknown outcome. But
 * a compare-and-set that failed with `conflict` has read the register, so it is kept, unless it expected a value that
 * no operation tried to write.
 */
export function registerSteps(operations: readonly Operation[]): RegisterStep[] {
  const contents = new Map<string, Content>();
  const contentOf = (value: string | undefined): Content => {
    if (value === undefined) return NOTHING;
    return contents.getOrInsert(value, contents.size + 1);
  };
  const written = new Set(operations.flatMap(({ op, value }) => op === "get" ? [] : value ?? []));
  const steps: RegisterStep[] = [];
  for (const operation of operations) {
    const { op, value, expected, outcome } = operation;
    const isOptional = outcome === "info";
    const isUnansweredGet = isOptional && op === "get";
    if (hasLost(operation)) {
      // Omit the conflict if no operation writes the expected value. The register then never has that value, so the
      // conflict is always legal.
      const isPossible = expected === undefined || written.has(expected);
      if (isPossible) steps.push({ operation, readsOtherThan: contentOf(expected), isOptional });
    } else if (outcome === "fail" || isUnansweredGet) {
      continue;
    } else if (op === "get") {
      steps.push({ operation, reads: contentOf(value), isOptional });
    } else if (op === "compare_and_set") {
      steps.push({ operation, reads: contentOf(expected), writes: contentOf(value), isOptional });
    } else {
      steps.push({ operation, writes: contentOf(op === "put" ? value : undefined), isOptional });
    }
  }
  return steps;
}

/** Whether the operation is a compare-and-set that failed because the expected value was not found. */
export function hasLost({ op, outcome, code }: Operation): boolean {
  return op === "compare_and_set" && outcome === "fail" && code === "conflict";
}
