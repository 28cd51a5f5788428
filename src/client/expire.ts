/**
 * Changes or removes the expiry time of a key: gets the value, and puts it again. The caller provides the
 * transport.
 * @module
 */
import { fail, type Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Level } from "../protocol/level.ts";
import type { Reply } from "../protocol/reply.ts";
import type { KeyRequest, WireKey } from "../protocol/request.ts";

/** Maximum number of attempts. A concurrent write makes the put fail. */
const TRIES_MAX = 20;

const MAYBE_STALE: Failure = {
  code: "unavailable",
  message:
    "the reachable replicas may lack a write of this session, so the expiry time was not changed; try again",
};

/** A key and its new time to live. */
export interface ExpiryChange {
  readonly keyspace: string | undefined;
  /** The mode of the keyspace; undefined if the caller does not know the mode. */
  readonly mode: "strong" | "eventual" | undefined;
  readonly key: WireKey;
  /** The new time to live; undefined makes the value permanent. */
  readonly ttlMs: number | undefined;
  readonly level: Level | undefined;
  /** The token of the caller's session, if the caller has one. */
  readonly session?: string | undefined;
  /** The end of the error message for a key with siblings, which says how to resolve the key. */
  readonly howToResolve?: string;
}

/**
 * Resolves to the answer to the put, or to the failure of the get. In a strong keyspace the put is a
 * compare-and-set, so no concurrent change is undone. In an eventual keyspace the coordinator refuses the put
 * if it knows a later write (`replica/eventual/renewal.ts`).
 */
export async function changeExpiry(
  ask: (request: KeyRequest) => Promise<Result<Reply, Failure>>,
  { keyspace, mode, key, ttlMs, level, session, howToResolve = "with a put that has its context" }:
    ExpiryChange,
): Promise<Result<Reply, Failure>> {
  const common = { key, keyspace, session };
  let isStrong = mode !== "eventual";
  let mayFitTwice = true;
  for (let tries = 1;; tries++) {
    // In an eventual keyspace, read in a session, because the answer then has a context. The put passes that context
    // on, and so gets a later version than the one that was read.
    const asked = isStrong ? { level: "LINEARIZABLE" } as const : { level, session: session ?? "" };
    const found = await ask({ op: "get", ...common, ...asked });
    if (!found.ok && isStrong && mode === undefined && found.failure.code === "malformed_request") {
      // The caller did not know the mode, and the linearizable get was refused, so try again as in an eventual
      // keyspace.
      isStrong = false;
      continue;
    }
    if (!found.ok || found.value.kind !== "value") return found;
    const { value, siblings, receipt } = found.value;
    // Do not write back a value that may be stale, because the put could undo a later write or delete of this
    // session.
    if (receipt.maybe_stale) return fail(MAYBE_STALE);
    if (siblings !== undefined) {
      const message = `key ${JSON.stringify(key)} has ${siblings.length} siblings; resolve it first, ` +
        `for example ${howToResolve}`;
      return fail({ code: "conflict", message });
    }
    // The first put expects the version, which keeps the request short. Later puts expect the value instead, if the
    // request has room for the value twice. Why: concurrent calls of `expire` change the version but not the value,
    // so they cannot make a put fail that expects the value.
    const expectsValue = isStrong && tries > 1 && mayFitTwice;
    const result = await ask({
      op: "put",
      ...common,
      value,
      ...(ttlMs !== undefined && { ttl_ms: ttlMs }),
      level,
      ...(isStrong
        ? { expect: expectsValue ? { value } : { version: receipt.version?.stamp ?? 0 } }
        : { context: receipt.context, renews: receipt.version }),
    });
    if (expectsValue && !result.ok && result.failure.code === "too_large") {
      mayFitTwice = false;
      continue;
    }
    const isRaced = !result.ok && result.failure.code === "conflict";
    if (!isRaced || tries >= TRIES_MAX) return result;
  }
}
