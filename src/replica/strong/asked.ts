/** A client's request to a strong keyspace. @module */
import { unreachable } from "../../base/assert.ts";
import type { ByteString } from "../../base/bytes.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { parseCursor } from "../../protocol/cursor.ts";
import type { Level } from "../../protocol/level.ts";
import type { Operation, RequestId, StrongRequest } from "../../protocol/request.ts";
import { mayLackLog } from "../../protocol/tokens.ts";
import type { Trace } from "../core/trace.ts";
import type { CausalTokens } from "../sessions/tokens.ts";

/** A parsed client request. */
export interface StrongAsked {
  readonly id: RequestId;
  readonly keyspace: Keyspace;
  /** The request as received. Its keyspace and its level may be absent. */
  readonly request: StrongRequest;
  readonly level: Level;
  /** The key of a request for one key; empty for other requests. */
  readonly key: ByteString;
  readonly causal: CausalTokens;
  readonly trace: Trace | undefined;
  /** Whether the request may be forwarded. False if another replica forwarded it. */
  readonly mayForward: boolean;
}

/**
 * The index of the last log entry that the client has seen, according to its session or watch. Undefined if
 * the index is unknown, in which case only the leader can answer.
 */
export function seenIndex({ keyspace, request, causal: { session } }: StrongAsked): number | undefined {
  if (request.op === "scan" && request.watch !== undefined) return parseCursor(request.watch)?.revision ?? 0;
  if (session === undefined) return 0;
  const { logs = {} } = session;
  if (Object.hasOwn(logs, keyspace.name)) return logs[keyspace.name];
  return mayLackLog(session, keyspace.name) ? undefined : 0;
}

/**
 * Whether only the leader can answer the request. The later pages of a snapshot scan need no leader: the
 * replica that took the snapshot answers them, even if it no longer leads.
 */
export function needsLeader(asked: StrongAsked): boolean {
  const { request, level } = asked;
  if (request.op === "scan" && request.snapshot !== undefined && request.after !== undefined) return false;
  return level !== "ONE" || seenIndex(asked) === undefined;
}

/**
 * Whether the request may join the queue of requests that wait for a leader (`requests/leader_search.ts`).
 * The first request in that queue is sent repeatedly, to find the leader for all of them. A leadership
 * transfer must not be repeated, so it stays out of the queue.
 */
export function mayQueue(asked: StrongAsked): boolean {
  return asked.request.op !== "transfer" && needsLeader(asked);
}

/** Whether the request can name a consistency level. */
export function hasLevel({ op }: StrongRequest): boolean {
  return op !== "register" && op !== "transfer";
}

/** The total length of the values that a request or an operation writes. */
export function valueChars(request: StrongRequest | Operation): number {
  switch (request.op) {
    case "put":
      return request.value.length;
    case "txn":
      return [...request.then, ...request.else].reduce((sum, each) => sum + valueChars(each), 0);
    case "put_many":
      return request.entries.reduce((sum, entry) => sum + (entry[1]?.length ?? 0), 0);
    case "get":
    case "get_many":
    case "delete":
    case "delete_range":
    case "increment":
    case "scan":
    case "count":
    case "register":
    case "transfer":
      return 0;
    default:
      return unreachable(request);
  }
}

/** The total length of the values that a request writes or compares. */
export function carriedChars(request: StrongRequest): number {
  const expect = "expect" in request ? request.expect : undefined;
  const conditions = request.op === "txn" ? request.if : expect && [expect];
  let chars = valueChars(request);
  for (const each of conditions ?? []) if ("value" in each) chars += each.value.length;
  return chars;
}
