/**
 * Finds the cursor at which a new watch of a strong keyspace begins.
 *
 * A follower applies a write some time after the leader has acknowledged it. A watch from the follower's own
 * revision would therefore report writes that had ended before the watch began. So the follower asks the
 * leader for its revision, which includes every acknowledged write. The cursor may then be ahead of the
 * follower, like any cursor that comes from another replica.
 *
 * Without an answer the watch begins at the revision that this replica had when the request arrived. That
 * revision may be too early but is never too late, so no change is missed.
 * @module
 */
import { mark } from "../../base/mark.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import { encodeCursor, parseCursor } from "../../protocol/cursor.ts";
import type { Changes } from "../../protocol/reply.ts";
import type { Core } from "../core/core.ts";

/**
 * Asks `members` for their cursors, and calls `then` with the latest one. `own` is the answer of this replica;
 * undefined if it has no copy.
 */
export function askLatestCursor(
  { questions, queue, config }: Core,
  { keyspace, members, own }: {
    readonly keyspace: string;
    readonly members: readonly ReplicaId[];
    readonly own: Changes | undefined;
  },
  then: (latest: Changes | undefined) => void,
): void {
  let latest = own;
  let waitingCount = members.length;
  if (waitingCount === 0) return then(latest);
  mark("watch: other members asked for the first cursor");
  const onOutcome = (): void => {
    if (--waitingCount === 0) then(latest);
  };
  questions.ask(
    members,
    { type: "forward", life: 0, request: { op: "watch", keyspace } },
    {
      // Wait for only half of the request timeout, so that the reply still reaches the client in time.
      deadlineMs: queue.now.monotonicMs + config.settings.requestTimeoutMs / 2,
      onAnswer: (_from, { reply }) => {
        if (reply.ok && reply.value.kind === "changes") latest = advanced(latest, reply.value.changes);
        onOutcome();
      },
      onFailure: onOutcome,
    },
  );
}

/**
 * Returns `known`, with its cursor advanced to that of `other` if `other` has a later revision of the same history.
 */
function advanced(known: Changes | undefined, other: Changes): Changes {
  if (known === undefined) return other;
  const ours = parseCursor(known.next);
  const theirs = parseCursor(other.next);
  if (ours === undefined || theirs?.history !== ours.history || theirs.revision <= ours.revision) {
    return known;
  }
  return { ...known, next: encodeCursor({ ...ours, revision: theirs.revision }) };
}
