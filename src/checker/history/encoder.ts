/** Encodes a history as NDJSON (`histories.md`), line by line during a run. @module */
import {
  heldVersions,
  type History,
  type HistoryFault,
  type HistoryVersion,
  type Operation,
  type Snapshot,
} from "./history.ts";
import { HISTORY_FORMAT } from "./parser.ts";

/** Encodes the header, which is the first line. */
export function encodeHeader(
  { keyspace, copies, replicas, clockSpreadMs, deadlineMs, convergenceBoundMs, collectsTombstones }: Omit<
    History,
    "operations" | "diskLosses"
  >,
): string {
  return line({
    type: "history",
    format: HISTORY_FORMAT,
    keyspace,
    copies,
    replicas,
    clock_spread_ms: clockSpreadMs === Infinity ? undefined : clockSpreadMs,
    deadline_ms: deadlineMs,
    convergence_bound_ms: convergenceBoundMs,
    collects_tombstones: collectsTombstones === true ? true : undefined,
  });
}

/** Encodes a snapshot: one line for the replica, and one line for each version of each key. */
export function encodeSnapshot({ replica, atMs, state }: Snapshot): string {
  const lines = [line({ type: "final", replica, time_ms: atMs })];
  for (const [key, held] of state) {
    for (const { value, ...version } of heldVersions(held)) {
      lines.push(line({ type: "final", replica, time_ms: atMs, key, version: nameOf(version), value }));
    }
  }
  return lines.join("");
}

/** Encodes the list of replicas that hold one key. */
export function encodeHolders(key: string, replicas: Iterable<string>): string {
  return line({ type: "holders", key, replicas: [...replicas] });
}

export function encodeFault({ atMs, untilMs, replicas, text }: HistoryFault): string {
  return line({ type: "fault", time_ms: atMs, until_ms: untilMs, replicas: unlessEmpty(replicas), text });
}

export function encodeDiskLoss({ replica, atMs, copiedMs }: History["diskLosses"][number]): string {
  return line({ type: "disk_loss", time_ms: atMs, replica, copied_ms: copiedMs });
}

/** Encodes the greatest difference between clocks, as measured during a run. */
export function encodeClocks(spreadMs: number): string {
  return line({ type: "clocks", spread_ms: spreadMs });
}

/** Encodes the reason why a run proves nothing. */
export function encodeInconclusive(text: string): string {
  return line({ type: "inconclusive", text });
}

/** Encodes the new replication factor after an increase. */
export function encodeCopies(copies: number): string {
  return line({ type: "copies", copies });
}

/** Encodes the invocation of an operation. */
export function encodeInvocation(operation: Omit<Operation, "endedMs" | "outcome" | "acked">): string {
  const { client, op, key, value, expected, required, coordinator, invokedMs } = operation;
  return line({
    type: "invoke",
    time_ms: invokedMs,
    client,
    op,
    key,
    value: op === "get" ? undefined : value,
    expected,
    required,
    coordinator: coordinator === "" ? undefined : coordinator,
    session: operation.session,
    live: operation.live,
    context: operation.context?.map(nameOf),
  });
}

/**
 * Encodes the completion of an operation. Pass `coordinator` if the coordinator has changed since the
 * invocation.
 */
export function encodeCompletion(
  operation: Operation,
  { coordinator }: { readonly coordinator?: string } = {},
): string {
  const { client, op, value, outcome, version, siblings, acked, code, maybeStale } = operation;
  return line({
    type: outcome,
    time_ms: completionMs(operation),
    client,
    value: op === "get" && outcome === "ok" ? value ?? null : undefined,
    version: version && nameOf(version),
    siblings: siblings?.map(({ value: content = null, ...sibling }) => ({
      ...nameOf(sibling),
      value: content,
    })),
    maybe_stale: maybeStale,
    code,
    acked: unlessEmpty(acked),
    coordinator,
  });
}

function nameOf({ stamp, origin }: HistoryVersion): HistoryVersion {
  return { stamp, origin };
}

/** The time in the line that completes an operation. */
export function completionMs({ outcome, invokedMs, endedMs, gaveUpMs = invokedMs }: Operation): number {
  return outcome === "info" ? gaveUpMs : endedMs;
}

function unlessEmpty(names: readonly string[]): readonly string[] | undefined {
  return names.length === 0 ? undefined : names;
}

/** Encodes one line and omits undefined fields. */
function line(fields: Readonly<Record<string, unknown>>): string {
  return `${JSON.stringify(fields)}\n`;
}
