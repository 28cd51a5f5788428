/** Sends a `put_many` as single puts. @module */
import { ok, type Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Reply } from "../protocol/reply.ts";
import type { PutManyRequest, Request } from "../protocol/request.ts";

type Done = (result: Result<Reply, Failure>) => void;

/** The puts are sent at once and in order. `done` gets the answer that the batch would have got. */
export function sendEachPut(
  { entries, ...common }: PutManyRequest,
  send: (put: Request, done: Done) => void,
  done: Done,
): void {
  const answers = new Array<Result<Reply, Failure>>(entries.length);
  let openCount = entries.length;
  entries.forEach(([key, value, ttl_ms], at) =>
    send({ ...common, op: "put", key, value, ttl_ms }, (result) => {
      answers[at] = result;
      if (--openCount === 0) done(ok({ kind: "answers", answers }));
    })
  );
}
