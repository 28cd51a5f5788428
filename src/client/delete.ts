/** Deletes a key together with the siblings that a get returns, in a keyspace that may have siblings. @module */
import { fail, type Result } from "../base/failure.ts";
import { type Failure, isDefinite } from "../protocol/failure.ts";
import type { Receipt, Reply } from "../protocol/reply.ts";
import type { KeyRequest } from "../protocol/request.ts";

type ReplyResult = Result<Reply, Failure>;
type DeleteRequest = Exclude<KeyRequest, { op: "put" }>;

const MAYBE_STALE: Failure = {
  code: "unavailable",
  message: "the reachable replicas may lack a write of this session, so the key may still exist; try again",
};

/**
 * Sends a delete, and if necessary a get and a second delete.
 *
 * In a keyspace with siblings, a delete without a context replaces no version. So a get fetches the context, and a
 * second delete uses it. In a keyspace without siblings, a second delete could remove a put that another client has
 * made since the first delete. The second delete is therefore sent only if an answer proves that the keyspace has
 * siblings.
 */
export async function deleteShown(
  ask: (request: KeyRequest) => Promise<ReplyResult>,
  request: DeleteRequest,
): Promise<ReplyResult> {
  // Treat an empty context as none, as the replica does.
  if (request.context === "") return await deleteShown(ask, { ...request, context: undefined });
  const first = await ask(request);
  if (request.context !== undefined || request.expect !== undefined) return first;
  // A key with too many siblings refuses the delete. Nothing was written, so another attempt is safe.
  const isFull = !first.ok && first.failure.code === "conflict" && isDefinite(first.failure);
  if (!isFull && (!first.ok || receiptOf(first).context === undefined)) return first;
  const answer = await deleteSiblings(ask, request, first);
  // If the first delete was stored, report a later failure as not definite, because the call has had an effect.
  return first.ok && !answer.ok ? fail({ ...answer.failure, definite: false }) : answer;
}

/** Reads the key, and deletes its versions if the keyspace has siblings. `first` is the answer to the first delete. */
async function deleteSiblings(
  ask: (request: KeyRequest) => Promise<ReplyResult>,
  request: DeleteRequest,
  first: ReplyResult,
): Promise<ReplyResult> {
  const { keyspace, key, level } = request;
  const shown = await ask({
    op: "get",
    keyspace,
    key,
    level,
    session: receiptOf(first).session ?? request.session,
  });
  if (!shown.ok && shown.failure.code !== "not_found") return shown;
  const { context, session, maybe_stale } = receiptOf(shown);
  if (context === undefined) return first;
  if (!first.ok || provesSiblings(first) || provesSiblings(shown)) {
    return await ask({ ...request, context, session });
  }
  // The get found no siblings, so the first delete was enough: the get ran in the session of that delete, and would
  // have returned any value that survives beside its tombstone. But a get that is marked as stale may have missed such
  // values, so fail in that case.
  return maybe_stale ? fail(MAYBE_STALE) : first;
}

/**
 * Whether this answer to a request without a context can only come from a keyspace with siblings. A context in the
 * answer is no proof if the answer also has a session, because sessions get contexts in keyspaces without siblings
 * too.
 */
function provesSiblings(answer: ReplyResult): boolean {
  const { context, session, beside = 0 } = receiptOf(answer);
  const content = answer.ok ? answer.value : answer.failure;
  const hasSeveralVersions = beside > 0 || ("siblings" in content && content.siblings !== undefined);
  return hasSeveralVersions || (context !== undefined && session === undefined);
}

function receiptOf(answer: ReplyResult): Pick<Receipt, "context" | "session" | "beside" | "maybe_stale"> {
  if (!answer.ok) return answer.failure;
  return "receipt" in answer.value ? answer.value.receipt : {};
}
