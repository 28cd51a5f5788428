/** What the parts of this folder ask of `requests.ts`, which decides where a request goes next. @module */
import type { Result } from "../../../base/failure.ts";
import type { Keyspace } from "../../../placement/keyspace.ts";
import type { Failure } from "../../../protocol/failure.ts";
import type { Reply } from "../../../protocol/reply.ts";
import type { StrongRequest } from "../../../protocol/request.ts";
import type { Pending } from "./pending.ts";

export interface Router {
  /** Serves the request here, forwards it, or lets it wait. */
  attempt(pending: Pending): void;
  /**
   * If a leader is known, sends it all requests that were waiting for a leader, in the order of their
   * arrival.
   */
  release(keyspace: Keyspace): void;
  /** Starts an internal request, which comes from this replica and not from a client. */
  startOwn(keyspace: Keyspace, request: StrongRequest, then: (result: Result<Reply, Failure>) => void): void;
}
