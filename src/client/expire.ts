/**
 * Changes or removes the expiry time of a key: gets the value, and puts it again with a compare-and-set. The caller
 * provides the transport.
 *
 * This needs a strong keyspace. In an eventual one, the put would get a new stamp, and so undo any put or delete that
 * another coordinator has stamped but not yet delivered.
 * @module
 */
import { fail, type Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Level } from "../protocol/level.ts";
import type { Reply } from "../protocol/reply.ts";
import type { KeyRequest, WireKey } from "../protocol/request.ts";
import { causeOfFailedGet } from "./not_strong.ts";

/** Maximum number of attempts. A concurrent write makes the put fail. */
const TRIES_MAX = 20;

/** A key and its new time to live. */
export interface ExpiryChange {
  readonly keyspace: string | undefined;
  readonly key: WireKey;
  /** The new time to live; undefined makes the value permanent. */
  readonly ttlMs: number | undefined;
  readonly level: Level | undefined;
  /** The token of the caller's session, if the caller has one. */
  readonly session?: string | undefined;
}

/** Resolves to the answer to the put, or to the failure of the get. */
export async function changeExpiry(
  ask: (request: KeyRequest) => Promise<Result<Reply, Failure>>,
  { keyspace, key, ttlMs, level, session }: ExpiryChange,
): Promise<Result<Reply, Failure>> {
  const common = { key, keyspace, session };
  const getAtOne = (): Promise<Result<Reply, Failure>> => ask({ op: "get", ...common, level: "ONE" });
  let mayFitTwice = true;
  for (let tries = 1;; tries++) {
    const found = await ask({ op: "get", ...common, level: "LINEARIZABLE" });
    if (!found.ok) return fail(await causeOfFailedGet("expire", found.failure, getAtOne));
    if (found.value.kind !== "value") return found;
    const { value, receipt } = found.value;
    // The first put expects the version, which keeps the request short. Later puts expect the value instead, if the
    // request has room for the value twice. Why: concurrent calls of `expire` change the version but not the value,
    // so they cannot make a put fail that expects the value.
    const expectsValue = tries > 1 && mayFitTwice;
    const result = await ask({
      op: "put",
      ...common,
      value,
      ...(ttlMs !== undefined && { ttl_ms: ttlMs }),
      level,
      expect: expectsValue ? { value } : { version: receipt.version?.stamp ?? 0 },
    });
    if (expectsValue && !result.ok && result.failure.code === "too_large") {
      mayFitTwice = false;
      continue;
    }
    const isRaced = !result.ok && result.failure.code === "conflict";
    if (!isRaced || tries >= TRIES_MAX) return result;
  }
}
