/**
 * Explains a violation of linearizability that needs several gets. Each of these gets is legal by itself,
 * because the writes overlap with it or with each other, so the explanation must name two of them.
 * @module
 */
import { tellAround, tellBoth, tellNewThenOld } from "../headline.ts";
import type { Operation } from "../history/history.ts";
import { describeOperation, describeOperations } from "../history/operation_text.ts";
import type { Violation } from "../verdict.ts";

type Explanation = Pick<Violation, "headline" | "sentence">;

/**
 * Undefined unless the operations are gets, puts and deletes of two values, where nothing counts as a value.
 * Requires: a smallest set that is not linearizable, in order of invocation.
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
  // The other operations show that the later get has the older value, or the set would be linearizable. But
  // if several writes had all ended before the first get, neither value is the newer one.
  const ordered = differing.filter(([first, second]) =>
    precedes(first, second) && (writes.length === 1 || !writes.every((write) => precedes(write, first)))
  );
  // Gets of a, b and a again leave the choice. Call the value new whose write began later.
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
