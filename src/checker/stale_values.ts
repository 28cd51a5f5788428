/**
 * Finds stale gets on keys without versions, where only values identify the writes.
 *
 * A get is stale if its quorum overlaps that of an earlier write W, and W has certainly replaced every write that the
 * get may have read. W has certainly replaced another write only if that write had ended before W began. If different
 * clocks stamped the two writes, the time between them must also exceed the clock skew.
 * @module
 */
import { tellAfter } from "./headline.ts";
import type { History, Operation } from "./history/history.ts";
import { describeOperation } from "./history/operation_text.ts";
import type { Violation } from "./verdict.ts";

/** Reports at most one stale get for each key. `isKept` is false for a write that may have been lost with a disk. */
export function staleValues(history: History, isKept: (write: Operation) => boolean): Violation[] {
  return [...Map.groupBy(history.operations, ({ key }) => key).values()]
    .filter((operations) =>
      operations.every(({ version, siblings, context }) => !version && !siblings && !context)
    )
    .flatMap((operations) => firstStale(operations, history, isKept) ?? []);
}

function firstStale(
  operations: readonly Operation[],
  history: History,
  isKept: (write: Operation) => boolean,
): Violation | undefined {
  const writes = operations.filter(({ op, outcome }) => op !== "get" && outcome !== "fail");
  const byValue = Map.groupBy(writes, ({ value }) => value);
  const pending = writes.filter((write) => write.outcome === "ok" && isKept(write)).sort((a, b) =>
    b.endedMs - a.endedMs
  );
  const gets = operations.filter(({ op, outcome }) => op === "get" && outcome === "ok");
  // Of the writes that ended before the current get, it is enough to keep the one that began last, for each level and
  // coordinator. A write certainly replaces those that ended early enough before it began (see `replaces`), so the
  // write that began last replaces all that the others do.
  const latest = new Map<string, Operation>();
  for (const get of gets.sort((a, b) => a.invokedMs - b.invokedMs)) {
    while ((pending.at(-1)?.endedMs ?? Infinity) < get.invokedMs) {
      const write = pending.pop()!;
      const group = `${write.required} ${write.coordinator}`;
      if (write.invokedMs >= (latest.get(group) ?? write).invokedMs) latest.set(group, write);
    }
    const sources = (byValue.get(get.value) ?? []).filter(({ invokedMs }) => invokedMs <= get.endedMs);
    // Skip a get of a value that nobody wrote, because `judgeReadValues` reports it.
    if (sources.length === 0 && get.value !== undefined) continue;
    const missed = [...latest.values()].find((write) =>
      write.required + get.required > history.copies &&
      sources.every((source) => replaces(write, source, history))
    );
    if (missed === undefined) continue;
    const sentence = `${describeOperation(get)}, although before that, ${describeOperation(missed)}`;
    return {
      judge: "kept_writes",
      kind: "stale",
      headline: `${tellAfter(get, missed)}.`,
      sentence,
      operations: [...sources.slice(-1), missed, get],
    };
  }
  return undefined;
}

function replaces(later: Operation, earlier: Operation, { clockSpreadMs, diskLosses }: History): boolean {
  const { coordinator } = later;
  const isSameClock = coordinator !== "" && coordinator === earlier.coordinator &&
    !diskLosses.some(({ replica }) => replica === coordinator);
  return earlier.endedMs + (isSameClock ? 0 : clockSpreadMs) < later.invokedMs;
}
