/** The moments for which a fault can wait. Each is the sending of a message. @module */
import type { Message } from "../../messages/envelope.ts";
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
  /** A coordinator sends its clients' writes to an eventual keyspace. */
  "batch",
  /** A replica acknowledges such writes, a hint or a repair. */
  "written",
  /** A coordinator sends writes that a peer has missed. */
  "hint",
  /** Anti-entropy sends versions. */
  "pass",
  /** A new directory, or a new replica of some keys, asks for a page of keys. */
  "fill",
  /** A former replica of some keys asks whether the new ones have them. */
  "offer",
  /** A replica grants its vote on the next configuration. */
  "ballot",
] as const;

export type Moment = typeof MOMENTS[number];

export function momentOf(message: Message): Moment | undefined {
  switch (message.type) {
    case "group":
      return groupMomentOf(message.body);
    case "write":
      if (message.cause === "repair") return undefined;
      return message.cause === "put" ? "batch" : "hint";
    case "written":
    case "fill":
      return message.type;
    case "list":
      return message.offer ? "offer" : undefined;
    case "listed":
    case "give":
      return message.entries.length > 0 ? "pass" : undefined;
    case "voted":
      return message.answer.isGranted ? "ballot" : undefined;
    default:
      return undefined;
  }
}

function groupMomentOf(body: GroupBody): Moment | undefined {
  if (body.kind === "request_vote" && !body.pre) return "campaign";
  if (body.kind === "vote" && body.granted && !body.pre) return "vote";
  if (body.kind === "appended" && body.match > 0) return "acknowledgement";
  if (body.kind !== "append" || body.previous_index + body.entries.length <= body.commit) return undefined;
  const last = body.entries.at(-1);
  if (last?.leader !== undefined) return "victory";
  return last?.command === undefined ? undefined : "write";
}
