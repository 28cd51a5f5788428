/** A batch with `once` is a *group*: its writes become exactly one entry of a strong keyspace's log. @module */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { PutRequest } from "../../client/library/joining.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { Failure } from "../../protocol/failure.ts";
import { needsUpgrade } from "../../protocol/format.ts";
import type { KeyRequest, Once, PutManyRequest } from "../../protocol/request.ts";
import { haveSameOptions, takesGroups, writesOf } from "./joined_requests.ts";

const NOT_PLAIN: Failure = {
  code: "malformed_request",
  message: 'a batch with "once" takes only puts or only deletes, with one keyspace, level and session, ' +
    'and without "expect", "context", "trace" or a "once" of their own',
};

/** The one request for all writes of a group, or the failure of them all. */
export function groupRequest(
  parsed: readonly Result<KeyRequest, Failure>[],
  once: Once,
  config: ClusterConfig,
): Result<PutManyRequest, Failure> {
  if (!takesGroups(config)) return fail(needsUpgrade('a batch with "once"'));
  const writes: PutRequest[] = [];
  for (const each of parsed) {
    if (!each.ok) return each;
    const write = each.value;
    const first = writes[0] ?? write;
    if (!isPlainWrite(write) || write.op !== first.op || !haveSameOptions(write, first)) {
      return fail(NOT_PLAIN);
    }
    writes.push(write);
  }
  return ok({ ...writesOf(writes), once, limits_replaced: true });
}

function isPlainWrite(request: KeyRequest): request is PutRequest {
  const { op, expect, context, once, trace } = request;
  return op !== "get" && expect === undefined && context === undefined && once === undefined && !trace;
}
