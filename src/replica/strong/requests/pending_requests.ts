/**
 * The requests that have no answer yet. All answers pass through this class, so each request gets exactly
 * one.
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { fail, type Result } from "../../../base/failure.ts";
import { PassingMap } from "../../../base/passing_map.ts";
import { type Failure, isDefinite } from "../../../protocol/failure.ts";
import type { Reply } from "../../../protocol/reply.ts";
import type { RequestId } from "../../../protocol/request.ts";
import type { EffectQueue } from "../../core/effect_queue.ts";
import { valueChars } from "../asked.ts";
import type { Pending } from "./pending.ts";

export class PendingRequests {
  readonly #queue: EffectQueue;
  readonly #onEnd: (pending: Pending) => void;
  readonly #byId = new PassingMap<RequestId, Pending>();
  #bytes = 0;

  constructor(queue: EffectQueue, onEnd: (pending: Pending) => void) {
    this.#queue = queue;
    this.#onEnd = onEnd;
  }

  /** The number of requests, and the length of their values. */
  get load(): { readonly count: number; readonly bytes: number } {
    return { count: this.#byId.size, bytes: this.#bytes };
  }

  /** The requests in the order of their arrival. A request that ends during the iteration is skipped. */
  values(): Iterable<Pending> {
    return this.#byId.values();
  }

  add(pending: Pending): void {
    this.#byId.set(pending.asked.id, pending);
    this.#bytes += valueChars(pending.asked.request);
  }

  /**
   * Ends a request with what the group has decided or read. Drops the result if the request has already
   * ended, as at its deadline.
   */
  answer(pending: Pending, result: Result<Reply, Failure>): void {
    if (pending.state === "ended") return;
    this.#end(pending);
    if (result.ok) this.#queue.reply(pending.asked.id, result.value);
    else this.#queue.refuse(pending.asked.id, result.failure);
  }

  /** Ends a request that the group has not decided. */
  refuse(pending: Pending, failure: Failure): void {
    assert(
      pending.lastOpen === undefined || !isDefinite(failure),
      "a write that may have happened got a definite failure",
    );
    this.answer(pending, fail(failure));
  }

  /** Ends a request with another replica's answer. If the request is traced, the steps of that replica are added. */
  passOn(pending: Pending, result: Result<Reply, Failure>): void {
    const { asked: { trace }, sent } = pending;
    if (trace === undefined || sent === undefined) return this.answer(pending, result);
    this.#end(pending);
    trace.onForwarded(result, sent.atMs);
  }

  #end(pending: Pending): void {
    this.#onEnd(pending);
    this.#byId.delete(pending.asked.id);
    this.#bytes -= valueChars(pending.asked.request);
    pending.end();
  }
}
