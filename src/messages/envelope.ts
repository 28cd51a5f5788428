/** A message between replicas, with its recipients. @module */
import type { ReplicaId } from "../membership/replica_id.ts";
import type { TypeOf } from "../protocol/shape.ts";
import { ANTI_ENTROPY } from "./anti_entropy.ts";
import { BEAT, BEAT_ACK } from "./beat.ts";
import { HEARTBEAT, type Heartbeat } from "./heartbeat.ts";
import { VOTE, VOTED } from "./configuration.ts";
import {
  type AnswerManyMessage,
  type AnswerMessage,
  FILL,
  FILLED,
  type ForwardedMessage,
  type ForwardMessage,
  type ReadManyMessage,
  type ReadMessage,
  REFUSED,
  SCAN,
  SCANNED,
  type WriteMessage,
  type WrittenMessage,
} from "./reads_and_writes.ts";
import { type GroupMessage, isGroupAnswer } from "./group.ts";

/**
 * The messages that are defined by a shape (`protocol/shape.ts`), from which both their type and their parser are
 * derived.
 */
export const DESCRIBED = [
  HEARTBEAT,
  BEAT,
  BEAT_ACK,
  REFUSED,
  FILL,
  FILLED,
  SCAN,
  SCANNED,
  VOTE,
  VOTED,
  ...ANTI_ENTROPY,
];

/** Any message between replicas after the handshake. */
export type Message =
  | TypeOf<typeof DESCRIBED[number]>
  | WriteMessage
  | WrittenMessage
  | ReadMessage
  | AnswerMessage
  | ReadManyMessage
  | AnswerManyMessage
  | ForwardMessage
  | ForwardedMessage
  | GroupMessage;

/** A message and its recipients. */
export interface Envelope {
  readonly to: readonly ReplicaId[];
  readonly message: Message;
  /** A heartbeat that is piggybacked on the message. Set only if the message has a single recipient. */
  readonly heartbeat?: Heartbeat;
}

/** A received message, with the heartbeat that was piggybacked on it, if any. */
export type Arrival = Message & { readonly heartbeat?: Heartbeat };

/**
 * Whether a message is an answer to another message. A replica sends answers on the connection that the peer
 * opened, and all other messages on its own outgoing connection. Why: two replicas may each have opened a
 * connection to the other, and this way they need not agree on which connection to keep.
 */
export function isAnswer(message: Message): boolean {
  switch (message.type) {
    case "heartbeat_ack":
    case "beat_ack":
    case "written":
    case "refused":
    case "answer":
    case "answer_many":
    case "filled":
    case "forwarded":
    case "scanned":
    case "compared":
    case "listed":
    case "given":
    case "voted":
      return true;
    case "heartbeat":
    case "beat":
    case "write":
    case "read":
    case "read_many":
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
