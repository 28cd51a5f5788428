/**
 * The rule for joining concurrent requests into one, which the library and HTTP batches share. Puts share a `put_many`,
 * or a transaction in a strong keyspace below `BULK_FORMAT`. In an eventual keyspace, deletes join them.
 * @module
 */
import { type Level, LEVELS } from "../../protocol/level.ts";
import { SMALL_VALUE_BYTES } from "../../protocol/limits.ts";
import type { OperationResult, Receipt } from "../../protocol/reply.ts";
import type { KeyRequest, Operation, PutManyRequest, Request } from "../../protocol/request.ts";
import { isTtl } from "../../transport/codec/ttl.ts";

/** A request with a longer key or value is sent alone. */
const KEY_CHARS_MAX = 256;
const VALUE_CHARS_MAX = 4096;

/** Maximum total length of the values in a shared request, except in a strong keyspace with `BULK_FORMAT`. */
export const JOINED_CHARS_MAX = SMALL_VALUE_BYTES;

/** A put or a delete. */
export type PutRequest = KeyRequest & { readonly op: "put" | "delete" };

/**
 * Whether a request may ever be joined with others. One with an invalid key, value or level may not, because it would
 * make them all fail.
 */
export function isJoinable(request: Request): boolean {
  if (request.op !== "get" && request.op !== "put" && request.op !== "delete") return false;
  const { key, level, session, trace } = request;
  if (session !== undefined || trace) return false;
  if (level !== undefined && !LEVELS.includes(level)) return false;
  if (!isShortText(key, KEY_CHARS_MAX) || key === "") return false;
  if (request.op === "get") return true;
  const { context, expect, once } = request;
  if (expect !== undefined || context !== undefined || once !== undefined) return false;
  if (request.op !== "put") return true;
  const { value, ttl_ms } = request;
  return isShortText(value, VALUE_CHARS_MAX) && (ttl_ms === undefined || isTtl(ttl_ms));
}

/** The kind of request that a joinable write can share in a keyspace of this mode; undefined if it must be sent alone. */
export function putOpOf(
  { op, level }: PutRequest,
  mode: "strong" | "eventual" | undefined,
): "txn" | "put_many" | undefined {
  // Send a put that names its level alone, because a transaction cannot carry a consistency level.
  if (mode === "strong") return op === "put" && level === undefined ? "txn" : undefined;
  return mode === "eventual" ? "put_many" : undefined;
}

/** The transaction for gets or puts of one keyspace. Requires: no key is written twice. */
export function transactionOf(requests: readonly KeyRequest[]): Request {
  return { op: "txn", keyspace: requests[0]!.keyspace, if: [], then: requests.map(operationOf), else: [] };
}

/** The `put_many` for writes of one keyspace. */
export function putManyOf(puts: readonly PutRequest[], level: Level | undefined): Request {
  return { op: "put_many", keyspace: puts[0]!.keyspace, entries: puts.map(entryOf), level };
}

/** The receipt of one request, made from its result and the receipt of the transaction. */
export function receiptOf({ version, created }: OperationResult, shared: Receipt): Receipt {
  // Give each receipt its own copies of the lists, because a program may change them.
  const { acked, owed, repaired } = shared;
  const own = { ...shared, acked: acked.slice(), owed: owed.slice(), repaired: repaired.slice(), version };
  return created ? { ...own, created } : own;
}

function isShortText(value: unknown, charsMax: number): boolean {
  return typeof value === "string" && value.length <= charsMax && value.isWellFormed();
}

function entryOf(write: PutRequest): PutManyRequest["entries"][number] {
  if (write.op !== "put") return [write.key];
  const { key, value, ttl_ms } = write;
  return ttl_ms === undefined ? [key, value] : [key, value, ttl_ms];
}

function operationOf(request: KeyRequest): Operation {
  const { op, key } = request;
  return op === "put" ? { op, key, value: request.value, ttl_ms: request.ttl_ms } : { op, key };
}
