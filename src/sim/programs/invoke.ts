/**
 * Performs a request by calling the matching method of the client library, and converts the method's result to
 * the answer that a replica would give.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { KvClient } from "../../client/library/kv_client.ts";
import type { ReadOptions } from "../../client/library/kv_types.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Receipt, Reply } from "../../protocol/reply.ts";
import type { KeyRequest } from "../clients/record.ts";

type ReplyResult = Result<Reply, Failure>;

/**
 * The method of the library that performs a get. `read` returns the version of the key. `get` does not, but the
 * library may batch it with other gets.
 */
export type Reader = "get" | "read";

export async function invoke(
  kv: KvClient,
  request: KeyRequest,
  { reader, ...limits }: Pick<ReadOptions, "timeout_ms" | "signal"> & { readonly reader: Reader },
): Promise<ReplyResult> {
  const { key, context } = request;
  // Omit the level of a linearizable write, because the library does not batch calls that name a level into
  // transactions. The level is the default of a strong keyspace anyway.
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
