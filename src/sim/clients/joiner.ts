/** Sends the puts or gets that several clients make at one moment as one batch, as the library would. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Outcome } from "../../client/client.ts";
import type { Failure } from "../../protocol/failure.ts";
import { wholeAnswers } from "../../protocol/put_answers.ts";
import type { Receipt, Reply } from "../../protocol/reply.ts";
import type { Request } from "../../protocol/request.ts";
import type { EventQueue } from "../world/event_queue.ts";
import type { KeyRequest } from "./record.ts";

export type Send = (request: Request, done: (outcome: Outcome) => void) => void;

interface Joined {
  readonly request: KeyRequest;
  readonly done: (outcome: Outcome) => void;
}

export class Joiner {
  readonly #queue: EventQueue;
  /** By operation, keyspace and level. */
  readonly #waiting = new Map<string, Joined[]>();

  constructor(queue: EventQueue) {
    this.#queue = queue;
  }

  /** The first client of a batch sends it. Requires: the keyspace is eventual, and has no siblings. */
  request(request: KeyRequest, send: Send, done: Joined["done"]): void {
    const { op, keyspace, level, trace, session } = request;
    if (op === "delete" || trace || session !== undefined) return send(request, done);
    const name = `${op} ${keyspace} ${level}`;
    if (this.#waiting.get(name)?.push({ request, done })) return;
    const joined = [{ request, done }];
    this.#waiting.set(name, joined);
    this.#queue.after(0, () => {
      this.#waiting.delete(name);
      if (joined.length === 1) return send(request, done);
      send(batchOf(joined.map((each) => each.request)), ({ result, replica }) => {
        const answers = result.ok ? answersIn(result.value) : [];
        joined.forEach((each, at) => each.done({ result: answers[at] ?? result, replica }));
      });
    });
  }
}

function batchOf(requests: readonly KeyRequest[]): Request {
  const { op, keyspace, level } = requests[0]!;
  if (op === "get") {
    return {
      op: "get_many",
      keyspace,
      level,
      keys: requests.map(({ key }) => key),
      versions: true,
    };
  }
  const entries = requests.map((each) => {
    const { key, value, ttl_ms } = each as Extract<KeyRequest, { op: "put" }>;
    return ttl_ms === undefined ? [key, value] as const : [key, value, ttl_ms] as const;
  });
  return { op: "put_many", keyspace, level, entries };
}

/** A `get_many` does not say who has answered. */
function answersIn(reply: Reply): Result<Reply, Failure>[] {
  if (reply.kind === "answers") return wholeAnswers(reply.answers);
  if (reply.kind !== "values") throw new TypeError(`a batch was answered with ${reply.kind}`);
  return reply.values.map((value, at) => {
    const version = reply.versions![at] ?? undefined;
    if (value === null) return fail({ code: "not_found", message: "", version });
    return typeof value === "string"
      ? ok({ kind: "value", value, receipt: { version } as Receipt })
      : fail(value);
  });
}
