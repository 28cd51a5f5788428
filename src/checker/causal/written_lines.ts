/** Finds the writes of a key that happened before an operation. @module */
import type { Operation } from "../history/history.ts";
import type { CausalOrder } from "./order.ts";

/** The writes of one key on one line of the causal order. `order.ts` defines lines. */
interface WrittenLine {
  readonly line: number;
  readonly writes: Operation[];
  /** The positions of these writes on the line. */
  readonly numbers: number[];
}

/**
 * An index of all writes by key and line. Requires: each operation passed to a method is in `order.sorted`.
 */
export class WrittenLines {
  readonly #order: CausalOrder;
  readonly #byKey = new Map<string, Map<number, WrittenLine>>();

  constructor(order: CausalOrder) {
    this.#order = order;
    for (const operation of order.sorted) {
      if (operation.op === "get") continue;
      const lines = this.#byKey.get(operation.key) ?? new Map<number, WrittenLine>();
      this.#byKey.set(operation.key, lines);
      const { line, number } = order.placeOf(operation);
      const known = lines.get(line) ?? { line, writes: [], numbers: [] };
      lines.set(line, known);
      known.writes.push(operation);
      known.numbers.push(number);
    }
  }

  /**
   * For each line, the last write of the same key that happened before the operation, but not before `other`.
   */
  lastBefore(operation: Operation, other?: Operation): Operation[] {
    const reach = this.#order.reachOf(operation);
    const otherReach = other && this.#order.reachOf(other);
    const lasts: Operation[] = [];
    for (const { line, writes, numbers } of this.#linesOf(operation)) {
      const number = reach(line);
      const known = otherReach ? otherReach(line) : 0;
      if (number <= known || number < numbers[0]!) continue;
      const index = countUpTo(numbers, number) - 1;
      if (numbers[index]! > known) lasts.push(writes[index]!);
    }
    return lasts;
  }

  /** All writes of the same key that happened before the operation, but not before `other`. */
  *allBefore(operation: Operation, other?: Operation): Generator<Operation> {
    const reach = this.#order.reachOf(operation);
    const otherReach = other && this.#order.reachOf(other);
    for (const { line, writes, numbers } of this.#linesOf(operation)) {
      const end = countUpTo(numbers, reach(line));
      for (let index = otherReach ? countUpTo(numbers, otherReach(line)) : 0; index < end; index++) {
        yield writes[index]!;
      }
    }
  }

  #linesOf({ key }: Operation): Iterable<WrittenLine> {
    return this.#byKey.get(key)?.values() ?? [];
  }
}

/**
 * Counts the elements of `numbers` that are at most `number`. Requires: `numbers` is sorted in ascending
 * order.
 */
function countUpTo(numbers: readonly number[], number: number): number {
  let first = 0;
  let end = numbers.length;
  while (first < end) {
    const middle = (first + end) >>> 1;
    if (numbers[middle]! <= number) first = middle + 1;
    else end = middle;
  }
  return first;
}
