/** The session of one client: each request carries the last token that the client received. @module */
import type { Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Receipt, Reply } from "../../protocol/reply.ts";
import type { KeyRequest } from "./record.ts";

/** The session of one client. */
export class ClientSession {
  /** The name of the session in a history. */
  readonly name: string;
  #token = "";

  constructor(client: number) {
    this.name = `s${client}`;
  }

  /** Adds the session token to a request. */
  carried(request: KeyRequest): KeyRequest {
    return { ...request, session: this.#token };
  }

  /** Stores the session token from an answer. An answer without a token leaves the session unchanged. */
  onAnswer(result: Result<Reply, Failure>): void {
    this.#token = receiptOf(result).session ?? this.#token;
  }
}

/** The session token, causal context and trace of an answer, as far as it has them. A failure may have them too. */
export function receiptOf(
  result: Result<Reply, Failure>,
): Pick<Partial<Receipt>, "session" | "context" | "trace"> {
  if (!result.ok) return result.failure;
  return "receipt" in result.value ? result.value.receipt : {};
}
