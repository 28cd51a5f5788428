/** A message between replicas, with its recipients. @module */
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Heartbeat } from "../../membership/messages.ts";
import type { VotedMessage, VoteMessage } from "../messages/configuration.ts";
import type {
  AnswerMessage,
  AntiEntropyMessage,
  FilledMessage,
  FillMessage,
  ForwardedMessage,
  ForwardMessage,
  ReadMessage,
  RefusedMessage,
  ScanMessage,
  ScannedMessage,
  WriteMessage,
  WrittenMessage,
} from "../messages/copies.ts";
import { type GroupMessage, isGroupAnswer } from "../messages/group.ts";

/** Any message between replicas after the handshake. */
export type Message =
  | Heartbeat
  | WriteMessage
  | WrittenMessage
  | RefusedMessage
  | ReadMessage
  | AnswerMessage
  | FillMessage
  | FilledMessage
  | ForwardMessage
  | ForwardedMessage
  | ScanMessage
  | ScannedMessage
  | AntiEntropyMessage
  | GroupMessage
  | VoteMessage
  | VotedMessage;

/** A message and its recipients. */
export interface Envelope {
  readonly to: readonly ReplicaId[];
  readonly message: Message;
  /** A heartbeat that the message carries to its only recipient. */
  readonly heartbeat?: Heartbeat;
}

/** A message as it arrives. */
export type Arrival = Message & { readonly heartbeat?: Heartbeat };

/**
 * Whether a message is an answer to another message. A replica sends answers on the connection that the peer
 * opened, and all other messages on its own outgoing connection. Why: two replicas may each have opened a
 * connection to the other, and this way they need not agree on which connection to keep.
 */
export function isAnswer(message: Message): boolean {
  switch (message.type) {
    case "heartbeat_ack":
    case "written":
    case "refused":
    case "answer":
    case "filled":
    case "forwarded":
    case "scanned":
    case "compared":
    case "listed":
    case "given":
    case "voted":
      return true;
    case "heartbeat":
    case "write":
    case "read":
    case "fill":
    case "forward":
    case "scan":
    case "compare":
    case "list":
    case "give":
    case "passed":
    case "vote":
      return false;
    case "group":
      return isGroupAnswer(message);
  }
}
