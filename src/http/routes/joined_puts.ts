/** Joins the writes that an HTTP request starts together, by the rule in `client/library/joining.ts`. @module */
import { ok, type Result } from "../../base/failure.ts";
import {
  isJoinable,
  JOINED_CHARS_MAX,
  putManyOf,
  putOpOf,
  type PutRequest,
  receiptOf,
  transactionOf,
} from "../../client/library/joining.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import { PUT_MANY_MAX, TRANSACTION_PARTS_MAX } from "../../protocol/limits.ts";
import { wholeAnswers } from "../../protocol/put_answers.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { Request } from "../../protocol/request.ts";
import type { Backend } from "./route.ts";

type Answer = Result<Reply, Failure>;

const COUNT_MAX = { txn: TRANSACTION_PARTS_MAX, put_many: PUT_MANY_MAX } as const;

/** Consecutive puts that will share a request. */
interface Group {
  readonly op: keyof typeof COUNT_MAX;
  readonly puts: PutRequest[];
  /** The total length of the values. */
  chars: number;
  readonly answers: PromiseWithResolvers<readonly Answer[]>;
}

/** Sends the requests of one batch. */
export class JoinedPuts {
  readonly #backend: Pick<Backend, "ask" | "config">;
  /** The group that is not sent yet. */
  #open: Group | undefined;

  constructor(backend: Pick<Backend, "ask" | "config">) {
    this.#backend = backend;
  }

  /** Like `Backend.ask`. Requires: no other request for the same key is in flight. */
  readonly ask = (request: Request): Promise<Answer> => {
    const { ask, config } = this.#backend;
    if (isPutOrDelete(request) && isJoinable(request) && !hasStampBounds(request)) {
      const op = putOpOf(request, config.keyspaces.get(request.keyspace ?? config.defaultKeyspace)?.mode);
      if (op !== undefined) return this.#join(request, op);
    }
    // Send the open group first, so that writes start in the order of the batch.
    if (request.op !== "get") this.#flush();
    return ask(request);
  };

  #join(put: PutRequest, op: Group["op"]): Promise<Answer> {
    if (this.#open !== undefined && !accepts(this.#open, put)) this.#flush();
    if (this.#open === undefined) {
      this.#open = { op, puts: [], chars: 0, answers: Promise.withResolvers() };
      queueMicrotask(() => this.#flush());
    }
    const group = this.#open;
    const index = group.puts.length;
    group.puts.push(put);
    group.chars += charsOf(put);
    return group.answers.promise.then((answers) => answers[index]!);
  }

  #flush(): void {
    const group = this.#open;
    this.#open = undefined;
    group?.answers.resolve(this.#send(group));
  }

  async #send({ op, puts }: Group): Promise<readonly Answer[]> {
    const { ask } = this.#backend;
    const first = puts[0]!;
    if (puts.length === 1) return [await ask(first)];
    const answer = await ask(op === "txn" ? transactionOf(puts) : putManyOf(puts, first.level));
    if (answer.ok) return answersIn(answer.value);
    // Never repeat puts that may have happened, and do not wait for a leader a second time.
    if (!isDefinite(answer.failure) || answer.failure.code === "no_leader") return puts.map(() => answer);
    // Nothing was written, perhaps because of one invalid key or the total size. Let each put get its own answer.
    return await Promise.all(puts.map((put) => ask(put)));
  }
}

function isPutOrDelete(request: Request): request is PutRequest {
  return request.op === "put" || request.op === "delete";
}

function charsOf(put: PutRequest): number {
  return put.op === "put" ? put.value.length : 0;
}

/** Whether a put has bounds for its stamp, which a shared request would drop. */
function hasStampBounds({ after_stamp, deadline_stamp }: PutRequest): boolean {
  return after_stamp !== undefined || deadline_stamp !== undefined;
}

function accepts({ op, puts, chars }: Group, put: PutRequest): boolean {
  const { keyspace, level } = puts[0]!;
  if (put.keyspace !== keyspace || put.level !== level) return false;
  return puts.length < COUNT_MAX[op] && chars + charsOf(put) <= JOINED_CHARS_MAX;
}

function answersIn(reply: Reply): Answer[] {
  if (reply.kind === "answers") return wholeAnswers(reply.answers);
  const { results, receipt } = reply as Extract<Reply, { kind: "transacted" }>;
  return results.map((result) => ok({ kind: "written", receipt: receiptOf(result, receipt) }));
}
