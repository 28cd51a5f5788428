/**
 * Enforces the rights of access tokens. Checks each request that comes with a token, over the wire protocol or
 * HTTP, before the replica sees it.
 * @module
 */
import { fail, ok, type Result } from "../base/failure.ts";
import type { Backend } from "../http/routes/route.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import {
  type Bearer,
  grantOf,
  requestProblem,
  rightProblem,
  type Rules,
  visibleReply,
  visibleStatus,
} from "../protocol/rights.ts";

type ReplyResult = Result<Reply, Failure>;

export class Gate {
  readonly #rules: Rules;
  /** The pending watch requests, each with its token and the callback that answers it. */
  readonly #watches = new Set<{
    readonly bearer: Bearer;
    readonly request: Request;
    readonly done: (answer: ReplyResult) => void;
  }>();

  /** `rules` is the running configuration, which changes in place. */
  constructor(rules: Rules) {
    this.#rules = rules;
  }

  /** Passes a request to `send` if the token allows it, and calls `done` once with what the token may see. */
  pass(
    { bearer, request }: { readonly bearer: Bearer; readonly request: Request },
    send: (done: (answer: ReplyResult) => void) => void,
    done: (answer: ReplyResult) => void,
  ): void {
    const problem = requestProblem(bearer, request, this.#rules);
    if (problem !== undefined) return done(fail(problem));
    const watch = request.op === "watch" ? { bearer, request, done } : undefined;
    if (watch !== undefined) this.#watches.add(watch);
    send((answer) => {
      if (watch !== undefined && !this.#watches.delete(watch)) return;
      done(answer.ok ? ok(visibleReply(grantOf(bearer, this.#rules), answer.value)) : answer);
    });
  }

  /** Ends the watches whose tokens have been revoked, or have lost the right to them. */
  configure(): void {
    for (const watch of this.#watches) {
      const problem = requestProblem(watch.bearer, watch.request, this.#rules);
      // Leave the watch of a dropped keyspace to the replica, which answers it with or without a token.
      if (problem === undefined || problem.code === "unknown_keyspace") continue;
      this.#watches.delete(watch);
      watch.done(fail(problem));
    }
  }

  /** Wraps the `backend` of the HTTP routes, so that it allows and shows only what the token of `bearer` permits. */
  backendFor(bearer: Bearer, backend: Backend): Backend {
    const pass = (request: Request, send: () => Promise<ReplyResult>): Promise<ReplyResult> =>
      new Promise((resolve, reject) =>
        this.pass({ bearer, request }, (done) => void send().then(done, reject), resolve)
      );
    const refuse = (): Promise<Result<never, Failure>> =>
      Promise.resolve(
        fail(rightProblem(bearer, this.#rules, { right: "secret", what: "a change of the members" })!),
      );
    return {
      ...backend,
      bearer,
      ask: (request) => pass(request, () => backend.ask(request)),
      askMember: (member, request, timeoutMs) =>
        pass(request, () => backend.askMember(member, request, timeoutMs)),
      status: () => visibleStatus(grantOf(bearer, this.#rules), backend.status()),
      view: { serve(): void {}, describe: refuse, add: refuse, remove: refuse },
    };
  }
}
