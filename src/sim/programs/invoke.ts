/** Makes the call of the library that stands for a request, and turns its result into the answer to that request. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { KvClient } from "../../client/library/kv_client.ts";
import type { ReadOptions } from "../../client/library/kv_types.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Receipt, Reply } from "../../protocol/reply.ts";
import type { KeyRequest } from "../clients/record.ts";

type ReplyResult = Result<Reply, Failure>;

/** `read` tells the version of a key. `get` does not, but may share a request with other gets. */
export type Reader = "get" | "read";

export async function invoke(
  kv: KvClient,
  request: KeyRequest,
  { reader, ...limits }: Pick<ReadOptions, "timeout_ms" | "signal"> & { readonly reader: Reader },
): Promise<ReplyResult> {
  const { key, context } = request;
  // Calls that name a level are not joined into transactions, and this level is the default of a strong keyspace.
  const options = request.level === "LINEARIZABLE" && request.op !== "get"
    ? limits
    : { ...limits, level: request.level };
  try {
    if (request.op === "put") {
      const { value, ttl_ms, expect } = request;
      if (expect === undefined) return written(await kv.put(key, value, { ...options, ttl_ms, context }));
      return written(await kv.cas(key, expect, value, { ...options, ttl_ms }));
    }
    if (request.op === "delete") return written(await kv.delete(key, options));
    return found(reader === "get" ? { value: await kv.get(key, options) } : await kv.read(key, options));
  } catch (error) {
    return fail(failureOf(error));
  }
}

/** The failure in a `QuartetError`. Throws any other error again. */
export function failureOf(error: unknown): Failure {
  if (error instanceof Error && "failure" in error) return error.failure as Failure;
  throw error;
}

function written(receipt: Receipt | undefined): ReplyResult {
  return receipt ? ok({ kind: "written", receipt }) : fail({ code: "conflict", message: "" });
}

function found({ value, ...receipt }: Partial<Receipt> & { readonly value?: string }): ReplyResult {
  if (value === undefined) return fail({ ...receipt, code: "not_found", message: "" });
  return ok({ kind: "value", value, receipt: receipt as Receipt });
}
