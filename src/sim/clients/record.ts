/** Converts steps to requests, and answers to operations, for simulated and real clusters. @module */
import { fail, type Result } from "../../base/failure.ts";
import {
  compareVersions,
  type HeldVersion,
  type HistoryVersion,
  type Operation,
} from "../../checker/history/history.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import { requiredCount } from "../../protocol/level.ts";
import type { Reply, Sibling } from "../../protocol/reply.ts";
import type { KeyRequest as PlainRequest } from "../../protocol/request.ts";
import type { Step } from "../scenario/scenario.ts";

/**
 * In a history, a client has at most one call in progress, so the concurrent calls of a program get different
 * client numbers: the program's number plus a multiple of this constant.
 */
export const CLIENT_STRIDE = 10_000;

/** Stands for the answer to a call that is still in progress when its history is taken. */
export const UNANSWERED: Result<Reply, Failure> = fail({ code: "timeout", message: "the run has ended" });

/** Separates two events at the same virtual time. */
const MOMENT_MS = 1e-6;

/**
 * Returns a clock that never shows the same time twice. Otherwise an operation could begin at the very time at
 * which the previous one ended, and the checkers would treat the two as concurrent.
 */
export function distinctTimes(nowMs: () => number): () => number {
  let lastMs = 0;
  return () => lastMs = Math.max(nowMs(), lastMs + MOMENT_MS);
}

/** A request that names its keyspace. */
export type KeyRequest = PlainRequest & { readonly keyspace: string };

/** A request with its client, its times and its coordinator. */
export interface Asked {
  readonly client: number;
  /** The replica that answered or, without an answer, the last replica that the client tried. */
  readonly coordinator: string;
  /** Requires: `level` is set. */
  readonly request: KeyRequest;
  readonly invokedMs: number;
  readonly endedMs: number;
  /** The replication factor of the keyspace. */
  readonly copies: number;
  /**
   * The versions in the causal context of a put or delete. Undefined if the keyspace keeps no siblings, or if
   * the versions are unknown.
   */
  readonly context?: readonly HistoryVersion[];
  /** The session of the request, if any. */
  readonly session?: string;
}

/** Converts a step to a request. */
export function requestOf(step: Step): KeyRequest {
  const { op, keyspace, key, level, value, valueChars, escaped, ttlMs, trace } = step;
  const common = { keyspace, key, level, trace: trace || undefined };
  if (op !== "put") return { op, ...common };
  const padded = value.padEnd(valueChars, escaped ? "\u0001" : ".");
  return { op, ...common, value: padded, ...(ttlMs > 0 && { ttl_ms: ttlMs }) };
}

/** Describes an operation before its answer arrives. */
export function beginOperation(
  { client, coordinator, request, invokedMs, copies, context, session }: Omit<Asked, "endedMs">,
): Omit<Operation, "endedMs" | "outcome" | "acked"> {
  const { op } = request;
  const { value, expect } = op === "put" ? request : {};
  return {
    client,
    op: expect === undefined ? op : "compare_and_set",
    expected: expect && "value" in expect ? expect.value : undefined,
    key: String(request.key),
    required: requiredCount(request.level!, copies),
    coordinator,
    invokedMs,
    value,
    context: op === "get" ? undefined : context?.map(nameOf),
    session,
  };
}

/** Builds the completed operation from a request and its answer. */
export function recordOperation(asked: Asked, result: Result<Reply, Failure>): Operation {
  const { request: { op }, endedMs } = asked;
  const common = { ...beginOperation(asked), endedMs };
  if (!result.ok && result.failure.code !== "not_found") {
    const { code, acked = [] } = result.failure;
    if (isDefinite(result.failure) || op === "get") return { ...common, outcome: "fail", acked, code };
    return { ...common, endedMs: Infinity, gaveUpMs: endedMs, outcome: "info", acked, code };
  }
  const reply = result.ok ? result.value : undefined;
  if (reply && reply.kind !== "value" && reply.kind !== "written") {
    throw new TypeError(`unexpected reply of kind ${reply.kind} to a ${op} request`);
  }
  const found = reply?.kind === "value" ? reply : undefined;
  const { acked = [], version, maybe_stale: maybeStale } = result.ok ? reply!.receipt : result.failure;
  return {
    ...common,
    outcome: "ok",
    acked,
    value: found?.value ?? common.value,
    siblings: siblingsOf(result.ok ? found?.siblings : result.failure.siblings),
    version: version && nameOf(version),
    maybeStale,
  };
}

/** The siblings that a get returned, in descending version order; undefined if there are fewer than two. */
function siblingsOf(siblings: readonly Sibling[] = []): readonly HeldVersion[] | undefined {
  if (siblings.length < 2) return undefined;
  return siblings.map(({ value = null, ...sibling }) => ({ ...nameOf(sibling), value }))
    .sort((a, b) => compareVersions(b, a));
}

function nameOf({ stamp, origin }: HistoryVersion): HistoryVersion {
  return { stamp, origin };
}

/**
 * Renumbers clients so that no client has two operations in progress at once. Returns a map from each operation
 * to its renumbered copy, in the order of invocation.
 */
export function withOwnClients(operations: readonly Operation[]): Map<Operation, Operation> {
  const busyUntilMs = new Map<number, number>();
  const numbered = new Map<Operation, Operation>();
  for (const operation of operations.toSorted((a, b) => a.invokedMs - b.invokedMs)) {
    let { client } = operation;
    while ((busyUntilMs.get(client) ?? -Infinity) >= operation.invokedMs) client += CLIENT_STRIDE;
    busyUntilMs.set(client, operation.endedMs);
    numbered.set(operation, { ...operation, client });
  }
  return numbered;
}
