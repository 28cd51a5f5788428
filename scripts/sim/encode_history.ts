/** Encodes a finished history as NDJSON. @module */
import {
  completionMs,
  encodeCompletion,
  encodeDiskLoss,
  encodeFault,
  encodeHeader,
  encodeHolders,
  encodeInconclusive,
  encodeInvocation,
  encodeSnapshot,
} from "../../src/checker/history/encoder.ts";
import type { History } from "../../src/checker/history/history.ts";

/** Encodes a whole history. */
export function encodeHistory(history: History): string {
  const lines = [encodeHeader(history), ...eventsByTime(history)];
  for (const [key, replicas] of history.holders ?? []) lines.push(encodeHolders(key, replicas));
  for (const snapshot of history.snapshots ?? []) lines.push(encodeSnapshot(snapshot));
  if (history.inconclusive !== undefined) lines.push(encodeInconclusive(history.inconclusive));
  return lines.join("");
}

/** Encodes invocations, completions, faults and disk losses in chronological order. */
function eventsByTime({ operations, faults = [], diskLosses }: History): string[] {
  const events: { readonly ms: number; readonly text: string }[] = [];
  for (const fault of faults) events.push({ ms: fault.atMs, text: encodeFault(fault) });
  for (const loss of diskLosses) events.push({ ms: loss.atMs, text: encodeDiskLoss(loss) });
  // The operations are sorted first. Why: if a client's operation ends when its next operation begins, the
  // completion must come first.
  for (const operation of [...operations].sort((a, b) => a.invokedMs - b.invokedMs)) {
    events.push({ ms: operation.invokedMs, text: encodeInvocation(operation) });
    events.push({ ms: completionMs(operation), text: encodeCompletion(operation) });
  }
  return events.sort((a, b) => a.ms - b.ms).map(({ text }) => text);
}
