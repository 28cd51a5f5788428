/** The moments in the life of a Raft group for which a fault can wait. Each is the sending of a message. @module */
import type { GroupBody } from "../../messages/group.ts";

export const MOMENTS = [
  /** A candidate asks for votes. Pre-votes do not count. */
  "campaign",
  /** A member grants its vote. */
  "vote",
  /** A new leader sends the first entry of its term. */
  "victory",
  /** A leader sends an uncommitted command. */
  "write",
  /** A follower acknowledges entries. */
  "acknowledgement",
] as const;

export type Moment = typeof MOMENTS[number];

export function momentOf(body: GroupBody): Moment | undefined {
  if (body.kind === "request_vote" && !body.pre) return "campaign";
  if (body.kind === "vote" && body.granted && !body.pre) return "vote";
  if (body.kind === "appended" && body.match > 0) return "acknowledgement";
  if (body.kind !== "append" || body.previous_index + body.entries.length <= body.commit) return undefined;
  const last = body.entries.at(-1);
  if (last?.leader !== undefined) return "victory";
  return last?.command === undefined ? undefined : "write";
}
