/**
 * Finds stale gets on keys without versions, where only values identify the writes.
 *
 * A get is stale if an earlier write overlaps its quorum, and has certainly replaced every write that the get
 * may have read. That is certain only if the replaced write had ended before, on the same clock or by more than
 * the clocks differ.
 * @module
 */
import { groupBy } from "../base/group_by.ts";
import { tellAfter } from "./headline.ts";
import type { History, Operation } from "./history/history.ts";
import { describeOperation } from "./history/operation_text.ts";
import type { Violation } from "./verdict.ts";

/** Reports one stale get for each key at most. `isKept` is false for a write that lost disks excuse. */
export function staleValues(history: History, isKept: (write: Operation) => boolean): Violation[] {
  return [...groupBy(history.operations, ({ key }) => key).values()]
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
  const byValue = groupBy(writes, ({ value }) => value);
  const pending = writes.filter((write) => write.outcome === "ok" && isKept(write)).sort((a, b) =>
    b.endedMs - a.endedMs
  );
  const gets = operations.filter(({ op, outcome }) => op === "get" && outcome === "ok");
  // Of the ended writes with the same level and coordinator, the one that began last replaces the most.
  const latest = new Map<string, Operation>();
  for (const get of gets.sort((a, b) => a.invokedMs - b.invokedMs)) {
    while ((pending.at(-1)?.endedMs ?? Infinity) < get.invokedMs) {
      const write = pending.pop()!;
      const group = `${write.required} ${write.coordinator}`;
      if (write.invokedMs >= (latest.get(group) ?? write).invokedMs) latest.set(group, write);
    }
    const sources = (byValue.get(get.value) ?? []).filter(({ invokedMs }) => invokedMs <= get.endedMs);
    // `judgeReadValues` reports a value that nobody wrote.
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
