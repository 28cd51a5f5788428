/** A client in the replica's own process, which the HTTP server uses. @module */
import { fail, type Result } from "../base/failure.ts";
import type { ReplicaId } from "../membership/replica_id.ts";
import type { Failure } from "../protocol/failure.ts";
import { HTTP_REQUESTS_MAX } from "../protocol/limits.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Request, RequestId } from "../protocol/request.ts";

/** Sends requests to the replica of this process. */
export class LocalClient {
  readonly #feed: (id: RequestId, request: Request) => void;
  readonly #waiting = new Map<RequestId, (result: Result<Reply, Failure>) => void>();
  /** The id of the last request. Ids are negative, because the transport uses positive ones. */
  #lastId = 0;
  /** The failure of all requests after `end`. */
  #refusal: Failure | undefined;

  /** `feed` passes a request to the replica, which replies through `onReply`. */
  constructor(feed: (id: RequestId, request: Request) => void) {
    this.#feed = feed;
  }

  /** Number of requests that have no reply yet. */
  get waitingCount(): number {
    return this.#waiting.size;
  }

  /** Sends a request and resolves to the reply; never rejects. */
  ask(request: Request): Promise<Result<Reply, Failure>> {
    if (this.#refusal !== undefined) return Promise.resolve(fail(this.#refusal));
    if (this.#waiting.size >= HTTP_REQUESTS_MAX) {
      const message =
        `${this.#waiting.size} HTTP requests are in flight, the maximum; try again later or use another replica`;
      return Promise.resolve(fail({ code: "overloaded", message }));
    }
    return new Promise((resolve) => {
      const id = --this.#lastId;
      this.#waiting.set(id, resolve);
      this.#feed(id, request);
    });
  }

  /**
   * Fails the requests in flight, and refuses later ones. Why: an event stream may outlive the replica, and a
   * stopped replica must not use its store.
   */
  end(selfId: ReplicaId): void {
    this.#refusal = {
      code: "unavailable",
      message: `${selfId} has stopped; connect again, or use another replica`,
      elsewhere: true,
    };
    const message = `${selfId} stopped before it answered; the request may have taken effect`;
    for (const resolve of this.#waiting.values()) resolve(fail({ code: "timeout", message }));
    this.#waiting.clear();
  }

  /** Accepts a reply; false if this client did not send the request. */
  onReply(id: RequestId, result: Result<Reply, Failure>): boolean {
    if (id >= 0) return false;
    const resolve = this.#waiting.get(id);
    this.#waiting.delete(id);
    resolve?.(result);
    return true;
  }
}
