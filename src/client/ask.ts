/** Sends requests whose replies have a known type, and sets the time limit for replicas that may be silent. @module */
import { fail, type Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";
import type { Outcome } from "./client.ts";

const REPLY_KINDS = {
  compact: "compacted",
  config: "config",
  configure: "config",
  count: "counted",
  fault: "faults",
  inspect: "held",
  repair: "repaired",
  scan: "page",
  status: "status",
  txn: "transacted",
  watch: "changes",
} as const;

type KnownOp = keyof typeof REPLY_KINDS;

/** The result of a request with this `op`. */
export type ResultOf<Op extends KnownOp> = Result<Extract<Reply, { kind: typeof REPLY_KINDS[Op] }>, Failure>;

/** Turns a reply that does not belong to `op` into a failure. */
export function answerTo<Op extends KnownOp>(op: Op, result: Result<Reply, Failure>): ResultOf<Op> {
  if (!result.ok || result.value.kind === REPLY_KINDS[op]) return result as ResultOf<Op>;
  return fail({ code: "internal", message: `the replica sent an unexpected answer: "${result.value.kind}"` });
}

/** Sends a request to one replica. The default time limit is that of the caller. */
export async function ask<Op extends KnownOp>(
  caller: { ask(replica: string, request: Request, timeoutMs?: number): Promise<Outcome> },
  replica: string,
  request: Request & { readonly op: Op },
  timeoutMs?: number,
): Promise<ResultOf<Op>> {
  return answerTo<Op>(request.op, (await caller.ask(replica, request, timeoutMs)).result);
}

/**
 * How long a command waits for one replica before it goes on without it: `usualMs`, or the square root of the
 * user's timeout in seconds if that is more. A timeout of 25 s gives 5 s, and one of an hour gives a minute.
 *
 * The limit must grow with the timeout, or no command would work over a slow link. It must grow slowly, because a
 * long timeout more often stands for much work: `member remove r3 --gone --timeout 1h` asks the lost replica
 * several times, and must not spend its hour on that.
 */
export function silenceMs({ timeoutMs = 0 }: { readonly timeoutMs?: number }, usualMs: number): number {
  return Math.max(usualMs, Math.round(1000 * Math.sqrt(timeoutMs / 1000)));
}
