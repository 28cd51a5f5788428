/** Deletes what a get shows, in a keyspace that may have siblings. @module */
import type { Result } from "../base/failure.ts";
import type { Failure } from "../protocol/failure.ts";
import type { Reply } from "../protocol/reply.ts";
import type { KeyRequest } from "../protocol/request.ts";

type Answer = Result<Reply, Failure>;

/**
 * With siblings, a delete without a context replaces no version. Its answer reveals such a keyspace, by a context or by
 * too many siblings, and a get and a second delete follow. Other keyspaces need one request.
 */
export async function deleteShown(
  ask: (request: KeyRequest) => Promise<Answer>,
  request: Exclude<KeyRequest, { op: "put" }>,
): Promise<Answer> {
  const first = await ask(request);
  const hasSiblings = first.ok ? tokensOf(first).context !== undefined : first.failure.code === "conflict";
  if (!hasSiblings || request.context !== undefined || request.expect !== undefined) return first;
  const { keyspace, key, level } = request;
  const shown = await ask({
    op: "get",
    keyspace,
    key,
    level,
    session: tokensOf(first).session ?? request.session,
  });
  if (!shown.ok && shown.failure.code !== "not_found") return shown;
  const { context, session } = tokensOf(shown);
  return context === undefined ? first : await ask({ ...request, context, session });
}

function tokensOf(answer: Answer): Pick<Failure, "context" | "session"> {
  return !answer.ok ? answer.failure : "receipt" in answer.value ? answer.value.receipt : {};
}
