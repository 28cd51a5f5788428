/** Sends increments and transactions through the client library, which makes retries safe. @module */
import { fail, type Result } from "../../../base/failure.ts";
import { Calls } from "../../../client/library/calls.ts";
import { type Failure, isDefinite } from "../../../protocol/failure.ts";
import type { Reply } from "../../../protocol/reply.ts";
import { isWrite, type LoggedRequest } from "../../../protocol/request.ts";
import type { Call } from "../../text/verb.ts";

/**
 * Sends a request. If the answer to an increment or transaction is lost, repeats the request within the same
 * time limit. A traced request is not repeated, because a trace describes a single attempt.
 */
export async function sendOnce(
  { caller, mayRepeat }: Call,
  request: LoggedRequest,
): Promise<Result<Reply, Failure>> {
  const isWritingTxn = request.op === "txn" && isWrite(request);
  const isLogged = request.op === "increment" || isWritingTxn;
  if (!mayRepeat || !isLogged || request.trace || request.once) return (await caller.request(request)).result;
  const { timeoutMs } = caller;
  const calls = new Calls(caller, { timeoutMs, attemptMs: timeoutMs, isRefusalFinal: true });
  const { result } = await calls.send(request);
  if (result.ok || !isDefinite(result.failure)) return result;
  const { code, message } = result.failure;
  // The failure is definite here, which means that the write has had no effect. For a timeout or a lost connection,
  // that is the case if, for example, the request that registers the client before its first write has failed. Add that
  // nothing was written, because the message of that failure does not mention the write.
  const isUnsent = code === "timeout" || code === "connection_lost";
  return isUnsent ? fail({ ...result.failure, message: `${message}; nothing was written` }) : result;
}
