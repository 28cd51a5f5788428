/**
 * Explains a violation of linearizability that needs several gets. Each of these gets is legal by itself, because the
 * writes overlap with the get or with each other. So the explanation must name two gets that contradict each other.
 * @module
 */
import { tellAround, tellBoth, tellNewThenOld } from "../headline.ts";
import type { Operation } from "../history/history.ts";
import { describeOperation, describeOperations } from "../history/operation_text.ts";
import type { Violation } from "../verdict.ts";

type Explanation = Pick<Violation, "headline" | "sentence">;

/**
 * Explains the violation by a pair of gets. Undefined unless the operations are gets, puts and deletes of exactly two
 * values, where "no value" counts as a value. Requires: `operations` is a smallest set that is not linearizable, in
 * order of invocation.
 */
export function explainTwoValues(operations: readonly Operation[]): Explanation | undefined {
  const values = new Set(operations.map(({ value }) => value));
  if (values.size !== 2 || operations.some(({ op }) => op === "compare_and_set")) return undefined;
  const gets = operations.filter(({ op }) => op === "get");
  const writes = operations.filter(({ op }) => op !== "get");
  const pairs = gets.flatMap((first, index) =>
    gets.slice(index + 1).map((second) => [first, second] as const)
  );
  const explained = (pair: readonly [Operation, Operation], headline: string, why: string): Explanation => ({
    headline: `${headline}.`,
    sentence: `${describeOperation(pair[0])}, and ${describeOperation(pair[1])}, ${why}: ${
      describeOperations(operations.filter((operation) => !pair.includes(operation)))
    }`,
  });

  const differing = pairs.filter(([first, second]) => first.value !== second.value);
  // Find the pairs in which one get ended before the other began. In such a pair the later get has the older value:
  // reading the old value and then the new one is legal, and would be no violation. Leave out a pair if there are
  // several writes and all of them ended before the first get, because then neither value is known to be the newer one.
  const ordered = differing.filter(([first, second]) =>
    precedes(first, second) && (writes.length === 1 || !writes.every((write) => precedes(write, first)))
  );
  // If gets returned a, then b, then a again, either value could be called the new one. Prefer the pair in which the
  // "new" value is the one whose write began later.
  const beganMs = ({ value }: Operation): number =>
    writes.findLast((write) => write.value === value)?.invokedMs ?? -Infinity;
  const inverted = ordered.findLast(([first, second]) => beganMs(first) > beganMs(second)) ?? ordered.at(-1);
  if (inverted) {
    return explained(inverted, tellNewThenOld(...inverted), "so the later get returned the older value");
  }
  const disputed = differing.at(-1);
  if (disputed) {
    const why = "so they disagree on which write came last";
    return explained(disputed, `${tellBoth(...disputed)}, ${why}`, why);
  }
  for (const [first, second] of pairs) {
    const between = writes.find((write) =>
      write.value !== first.value && precedes(first, write) && precedes(write, second)
    );
    if (!between) continue;
    return explained([first, second], tellAround(second, between), "although a write lay between them");
  }
  return undefined;
}

function precedes(earlier: Operation, later: Operation): boolean {
  return earlier.endedMs < later.invokedMs;
}
