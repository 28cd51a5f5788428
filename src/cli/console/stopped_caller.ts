/** Keeps an interrupted verb from sending further requests over the connections of its session. @module */
import { fail } from "../../base/failure.ts";
import type { Caller } from "../../client/caller.ts";
import type { Outcome } from "../../client/client.ts";

/**
 * Wraps `caller`, so that new calls of `request` and `ask` fail once `stop` is aborted. Requests that are already
 * in flight still get their answers.
 */
export function callerUntil(stop: AbortSignal, caller: Caller): Caller {
  const refuse = (): Promise<Outcome> =>
    Promise.resolve({
      result: fail({ code: "unavailable", message: "stopped" }),
      replica: caller.resolveCoordinator(),
    });
  return new Proxy(caller, {
    get(target, name): unknown {
      if (stop.aborted && (name === "request" || name === "ask")) return refuse;
      const member = Reflect.get(target, name);
      return typeof member === "function" ? member.bind(target) : member;
    },
  });
}
