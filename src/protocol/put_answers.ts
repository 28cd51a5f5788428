/** The answers to a `put_many`, as a client uses them. @module */
import { ok, type Result } from "../base/failure.ts";
import type { Failure } from "./failure.ts";
import type { PutAnswer, Receipt, Reply } from "./reply.ts";
import { versionName } from "./version_name.ts";

/**
 * Expands each answer that is only a stamp into a full receipt, based on the last full receipt before it. Requires:
 * a stamp follows only a put that succeeded.
 */
export function wholeAnswers(answers: readonly PutAnswer[]): Result<Reply, Failure>[] {
  let last: Receipt | undefined;
  return answers.map((answer) => {
    if (typeof answer === "number") return ok({ kind: "written", receipt: withStamp(last!, answer) });
    if (answer.ok && answer.value.kind === "written") last = answer.value.receipt;
    return answer;
  });
}

/** A copy of `receipt` with another stamp. The lists are copied too, because callers may modify them. */
function withStamp(receipt: Receipt, stamp: number): Receipt {
  const { acked, owed, repaired } = receipt;
  const version = versionName({
    stamp,
    origin: receipt.version!.origin,
    expires: receipt.version!.expires_ms,
  });
  return { ...receipt, acked: acked.slice(), owed: owed.slice(), repaired: repaired.slice(), version };
}
