/** The failures that a connection sends in place of the replica's answers. @module */
import { fail, type Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import { CLIENT_ANSWER_BYTES_MAX } from "../../protocol/limits.ts";
import type { Reply } from "../../protocol/reply.ts";
import { hasLongValue } from "../codec/forward.ts";

/**
 * Replaces an answer to a client that has too many unread answers. The failure is definite (the request has had no
 * effect), because the answer to a write is never replaced.
 */
export const OVERLOADED: Result<Reply, Failure> = fail({
  code: "overloaded",
  message: `this connection has more than ${CLIENT_ANSWER_BYTES_MAX} bytes of unread answers; ` +
    "read them, and request fewer large values at a time",
});

/** The failure for requests that are not started because the replica is shutting down. */
export const STOPPING: Failure = {
  code: "unavailable",
  message: "this replica is stopping; use another replica",
  elsewhere: true,
};

/** The failure for a peer whose connection was accepted before the replica was reconfigured. */
export const CHANGED: Failure = {
  code: "unavailable",
  message: "this replica has just changed its configuration; connect again",
};

/** Whether an answer with values must be replaced by `OVERLOADED`, because the client reads too slowly. */
export function isTooMuch(
  result: Result<Reply, Failure>,
  waitingChars: number,
  { isGet }: { readonly isGet: boolean },
): boolean {
  if (waitingChars <= CLIENT_ANSWER_BYTES_MAX || !result.ok) return false;
  return (isGet && hasLongValue(result.value)) || ["held", "page", "changes"].includes(result.value.kind);
}

/** The answer to a hello without TLS. */
export const PLAIN: Failure = {
  code: "unauthorized",
  message: 'this cluster has tls = "required"; use a client of this release, with a token or the secret',
};

/** The last line on a plain connection when TLS becomes required. */
export const NOW_ENCRYPTED: Failure = {
  code: "unavailable",
  message: "this replica has begun to require TLS; connect again",
};
