/** Watches the simulated network: the messages on their way, and the requests to which they belong. @module */
import type { KeyVersions } from "../messages/entry.ts";
import { isAnswer, type Message } from "../messages/envelope.ts";

export const MESSAGE_KINDS = {
  write: "write",
  read: "read",
  forward: "forward",
  hint: "hint",
  repair: "read repair",
  merkle: "Merkle",
  raft: "append",
  vote: "vote",
  move: "copy",
  heartbeat: "heartbeat",
};

export type MessageKind = keyof typeof MESSAGE_KINDS;

export interface Flight {
  readonly serial: number;
  readonly message: Message;
  readonly from: string;
  readonly to: string;
  readonly kind: MessageKind;
  readonly isAnswer: boolean;
  readonly sentMs: number;
  readonly dueMs: number;
  hasArrived?: true;
}

/**
 * The maximum number of unanswered requests between replicas that are remembered; beyond it, the oldest is forgotten.
 * An answer arrives before this many further requests are sent, unless its replica was paused.
 */
const QUESTIONS_MAX = 2000;

export class Traffic {
  flights: Flight[] = [];
  /** The kinds of message that have occurred in the run. */
  readonly kinds = new Set<MessageKind>();
  #count = 0;
  readonly #questions = new Map<
    string,
    { readonly kind: MessageKind; readonly diagram: Flight[] | undefined }
  >();

  /**
   * Records a message. A request is added to `diagram`, which lists the messages of one client request. An answer is
   * added to the same diagram as the request that it answers.
   */
  add(
    way: Pick<Flight, "from" | "to" | "sentMs" | "dueMs">,
    message: Message,
    diagram: Flight[] | undefined,
  ): Flight {
    const answers = isAnswer(message);
    const name = `${answers ? [way.to, way.from] : [way.from, way.to]} ${exchangeOf(message)}`;
    const earlierQuestion = answers ? this.#questions.get(name) : undefined;
    const question = earlierQuestion ?? { kind: kindOf(message, diagram), diagram };
    if (answers) this.#questions.delete(name);
    else if (question.kind !== "heartbeat") this.#questions.set(name, question);
    if (this.#questions.size > QUESTIONS_MAX) this.#questions.delete(this.#questions.keys().next().value!);
    const flight = { ...way, serial: this.#count++, message, kind: question.kind, isAnswer: answers };
    question.diagram?.push(flight);
    this.flights.push(flight);
    this.kinds.add(flight.kind);
    return flight;
  }

  forget(beforeMs: number): void {
    this.flights = this.flights.filter(({ dueMs }) => dueMs >= beforeMs);
  }
}

/** A key that is the same for a request and its answer, so that the two can be matched. */
function exchangeOf(message: Message): string {
  if (message.type !== "group") {
    return "round" in message ? `${message.type.startsWith("forward")} ${message.round}` : "";
  }
  const { body } = message;
  if (body.kind === "append") return `${body.round} ${body.previous_index + body.entries.length}`;
  return body.kind === "appended" ? `${body.round} ${body.match}` : body.kind;
}

/**
 * The kind as which the page shows a message. Background traffic that carries no data, such as the comparison of equal
 * Merkle trees, is shown as a heartbeat.
 */
function kindOf(message: Message, diagram: Flight[] | undefined): MessageKind {
  switch (message.type) {
    case "write":
      return message.cause === "put" ? "write" : message.cause;
    case "read_many":
      return "read";
    case "read":
    case "forward":
    case "vote":
      return message.type;
    case "list":
    case "give":
      return "merkle";
    case "fill":
      return "move";
    case "group": {
      const { body } = message;
      if (body.kind === "append") return body.entries.length > 0 || diagram ? "raft" : "heartbeat";
      if (body.kind.endsWith("vote")) return "vote";
      return body.kind.startsWith("snapshot") ? "move" : "heartbeat";
    }
    default:
      return "heartbeat";
  }
}

/** Whether a message does the work of a request, judged by its key and value. */
export function serves(
  message: Message,
  { op, key, value }: { readonly op: string; readonly key: string; readonly value?: string },
): boolean {
  const isOwn = (write: object): boolean =>
    "key" in write && write.key === key && ("value" in write ? write.value : undefined) === value;
  if (message.type === "read") return op === "get" && message.key === key;
  if (message.type === "forward") return message.request.op === op && isOwn(message.request);
  if (message.type === "write") {
    const versions = message.entries.find((entry) => entry.key === key)?.versions ?? [];
    return op === "get"
      ? message.cause === "repair" && versions.length > 0
      : message.cause === "put" && versions.some((each) => each.value === value);
  }
  return op !== "get" && message.type === "group" && message.body.kind === "append" &&
    message.body.entries.some(({ command }) => command && isOwn(command));
}

export function carries({ message }: Flight, { stamp }: { readonly stamp: number }): boolean {
  const versions = "versions" in message
    ? message.versions
    : offeredBy(message).flatMap((entry) => entry.versions);
  return versions.some((each) => each.stamp === stamp);
}

/** The versions that a message offers to its receiver. */
export function offeredBy(message: Message): readonly KeyVersions[] {
  return message.type === "write" || message.type === "listed" || message.type === "give" ||
      message.type === "given"
    ? message.entries
    : [];
}
