/** Explains why a call that needs a strong keyspace was refused. @module */
import type { Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";

/**
 * The failure to report for `call`, whose linearizable get has failed. If that get was refused as malformed, either the
 * key is invalid or the keyspace is eventual. A get at `ONE`, which every keyspace accepts, tells the two apart.
 */
export async function causeOfFailedGet(
  call: string,
  failure: Failure,
  getAtOne: () => Promise<Result<unknown, Failure>>,
): Promise<Failure> {
  if (failure.code !== "malformed_request") return failure;
  const answer = await getAtOne();
  if (!answer.ok && answer.failure.code !== "not_found") return answer.failure;
  return {
    code: "malformed_request",
    message:
      `${call} needs compare-and-set, which an eventual keyspace lacks; use a keyspace with mode = "strong"`,
  };
}
