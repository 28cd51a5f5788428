/**
 * Tracks the requests of one program in keyspaces with siblings, where the library's results tell the checkers
 * too little: `read` leaves out concurrent tombstones, and `delete` writes twice, the second time with a
 * context that the library has obtained itself.
 * @module
 */
import type { Result } from "../../base/failure.ts";
import { type Operation, touchedVersions } from "../../checker/history/history.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import { type Asked, type KeyRequest, recordOperation } from "../clients/record.ts";
import { receiptOf } from "../clients/session.ts";

type ReplyResult = Result<Reply, Failure>;

export class SiblingRequests {
  /** The answers to gets, by keyspace, key and context. */
  readonly #answers = new Map<string, ReplyResult>();

  onAnswer(get: KeyRequest, answer: ReplyResult): void {
    const { context } = receiptOf(answer);
    if (context !== undefined) this.#answers.set(nameOf(get, context), answer);
  }

  /**
   * Returns the replica's full answer from which the library has derived `answer`, or `answer` itself if none
   * is known.
   */
  whole(get: KeyRequest, answer: ReplyResult): ReplyResult {
    return this.#answers.get(nameOf(get, receiptOf(answer).context)) ?? answer;
  }

  /**
   * Converts one request of a delete to an operation. The operation replaces the versions returned by the get
   * that supplied the request's context.
   */
  deletion(asked: Asked, answer: ReplyResult): Operation {
    const { request } = asked;
    const shown = this.#answers.get(nameOf(request, request.context));
    const get = shown && recordOperation({ ...asked, request: { ...request, op: "get" } }, shown);
    return recordOperation({ ...asked, context: get ? touchedVersions(get) : [] }, answer);
  }
}

function nameOf({ keyspace, key }: KeyRequest, context: string | undefined): string {
  return `${keyspace} ${key} ${context}`;
}
