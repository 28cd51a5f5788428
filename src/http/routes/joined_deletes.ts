/** Joins the eventual deletes that the deletion of a range starts together. @module */
import type { Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import { wholeAnswers } from "../../protocol/put_answers.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { KeyRequest } from "../../protocol/request.ts";
import { Joined } from "./joined_requests.ts";
import type { Backend } from "./route.ts";

type Answer = Result<Reply, Failure>;

export class JoinedDeletes {
  readonly #backend: Pick<Backend, "ask" | "config">;
  /** The deletes that are not sent yet. */
  #open: { readonly joined: Joined; readonly answers: Promise<readonly Answer[]> } | undefined;

  constructor(backend: Pick<Backend, "ask" | "config">) {
    this.#backend = backend;
  }

  /** Like `Backend.ask`. Requires: no other request for the same key is in flight. */
  readonly ask = (request: KeyRequest): Promise<Answer> => {
    if (request.op !== "delete") return this.#backend.ask(request);
    if (!this.#open?.joined.accepts(request, 0)) {
      const joined = Joined.for(request, this.#backend.config);
      if (joined === undefined) return this.#backend.ask(request);
      this.#open = { joined, answers: Promise.resolve(joined).then((each) => this.#send(each)) };
    }
    const { joined, answers } = this.#open;
    const index = joined.requests.length;
    joined.add(index, request);
    return answers.then((all) => all[index]!);
  };

  async #send(joined: Joined): Promise<readonly Answer[]> {
    const { ask } = this.#backend;
    const { requests } = joined;
    if (this.#open?.joined === joined) this.#open = undefined;
    const answer = requests.length > 1 ? await ask(joined.request) : undefined;
    if (answer?.ok && answer.value.kind === "answers") return wholeAnswers(answer.value.answers);
    if (answer?.ok === false && joined.sharesFailure(answer.failure)) return requests.map(() => answer);
    return await Promise.all(requests.map((each) => ask(each)));
  }
}
