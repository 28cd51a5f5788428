/**
 * Tracks unanswered requests to other replicas, except those that `WriteBatches` and `Filling` track themselves.
 * Unless the caller stops waiting, each replica that is asked produces exactly one answer or one failure (a
 * refusal, a lost connection or a timeout).
 * @module
 */
import { PassingMap } from "../../base/passing_map.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type {
  ComparedMessage,
  CompareMessage,
  GiveMessage,
  GivenMessage,
  ListedMessage,
  ListMessage,
} from "../../messages/anti_entropy.ts";
import type { ErrorCode } from "../../protocol/error_codes.ts";
import type {
  AnswerManyMessage,
  AnswerMessage,
  ForwardedMessage,
  ForwardMessage,
  ReadManyMessage,
  ReadMessage,
  RefusedMessage,
  ScanMessage,
  ScannedMessage,
  WriteMessage,
  WrittenMessage,
} from "../../messages/reads_and_writes.ts";
import type { EffectQueue } from "./effect_queue.ts";

/** The answer type of each kind of request. */
interface AnswerByKind {
  readonly read: AnswerMessage;
  readonly read_many: AnswerManyMessage;
  readonly write: WrittenMessage;
  readonly scan: ScannedMessage;
  readonly forward: ForwardedMessage;
  readonly compare: ComparedMessage;
  readonly list: ListedMessage;
  readonly give: GivenMessage;
}

type PeerQuestion =
  | ReadMessage
  | ReadManyMessage
  | WriteMessage
  | ScanMessage
  | ForwardMessage
  | CompareMessage
  | ListMessage
  | GiveMessage;

/** A request without its request number (`round`). */
export type Unnumbered<Kind extends keyof AnswerByKind> = Omit<
  Extract<PeerQuestion, { type: Kind }>,
  "round"
>;

const ANSWER_TYPES: { readonly [Kind in keyof AnswerByKind]: AnswerByKind[Kind]["type"] } = {
  read: "answer",
  read_many: "answer_many",
  write: "written",
  scan: "scanned",
  forward: "forwarded",
  compare: "compared",
  list: "listed",
  give: "given",
};

/** The answer to any kind of request. */
export type PeerAnswer = AnswerByKind[keyof AnswerByKind];

/** The reason why a request to a replica failed. */
export type QuestionFailure =
  | { readonly kind: "refused"; readonly code: ErrorCode; readonly message: string }
  | { readonly kind: "died" }
  | { readonly kind: "late" };

/** Receives the answer or the failure of each replica that was asked. */
export interface QuestionCallbacks<Answer> {
  /** The deadline of the request, in monotonic time. */
  readonly deadlineMs: number;
  onAnswer(from: ReplicaId, answer: Answer): void;
  /** Whether the answer fits this request; other answers are ignored. */
  isAnswer?(answer: Answer): boolean;
  onFailure(from: ReplicaId, why: QuestionFailure): void;
  /** Called at the deadline. The requests to `waiting` then fail, unless this call extends `deadlineMs`. */
  onDeadline?(waiting: readonly ReplicaId[]): void;
}

interface Open {
  readonly answerType: PeerAnswer["type"];
  readonly callbacks: QuestionCallbacks<PeerAnswer>;
  /** The replicas that have neither answered nor failed. Invariant: not empty. */
  waiting: readonly ReplicaId[];
}

const DIED: QuestionFailure = { kind: "died" };
const LATE: QuestionFailure = { kind: "late" };

/** The unanswered requests of one replica to its peers, and to itself. */
export class Questions {
  readonly #queue: EffectQueue;
  readonly #nextRequestNumber: () => number;
  /** Open requests by number. Each answer contains the number of its request. */
  readonly #open = new PassingMap<number, Open>();
  /** The time of the next check. Invariant: no open request has an earlier deadline. */
  #nextDeadlineMs = Infinity;

  constructor(options: { readonly queue: EffectQueue; readonly nextRequestNumber: () => number }) {
    this.#queue = options.queue;
    this.#nextRequestNumber = options.nextRequestNumber;
  }

  /**
   * Sends a request to `replicas` and returns its number. The caller may supply the number as `round`. Why:
   * forwarded requests are numbered separately.
   */
  ask<Kind extends keyof AnswerByKind>(
    replicas: readonly ReplicaId[],
    question: Unnumbered<Kind> & { readonly type: Kind },
    callbacks: QuestionCallbacks<AnswerByKind[Kind]>,
    round = this.#nextRequestNumber(),
  ): number {
    this.expect(question.type, replicas, callbacks, round);
    this.#queue.send(replicas, { ...question, round } as unknown as Extract<PeerQuestion, { type: Kind }>);
    return round;
  }

  /**
   * Registers a request without sending it. The caller either sends the request, or answers it locally
   * through `take`.
   */
  expect<Kind extends keyof AnswerByKind>(
    kind: Kind,
    replicas: readonly ReplicaId[],
    callbacks: QuestionCallbacks<AnswerByKind[Kind]>,
    round = this.#nextRequestNumber(),
  ): number {
    if (replicas.length === 0) return round;
    this.#open.set(round, {
      answerType: ANSWER_TYPES[kind],
      callbacks: callbacks as QuestionCallbacks<PeerAnswer>,
      waiting: replicas,
    });
    if (callbacks.deadlineMs < this.#nextDeadlineMs) this.#nextDeadlineMs = callbacks.deadlineMs;
    return round;
  }

  /** Stops waiting for `replica`. Returns the request's callbacks, or undefined if no answer was pending. */
  take(round: number, replica: ReplicaId): QuestionCallbacks<PeerAnswer> | undefined {
    const open = this.#open.get(round);
    if (!open?.waiting.includes(replica)) return undefined;
    if (open.waiting.length === 1) this.#open.delete(round);
    else open.waiting = open.waiting.filter((id) => id !== replica);
    return open.callbacks;
  }

  get isEmpty(): boolean {
    return this.#open.size === 0;
  }

  /** The replicas that have not answered yet. A replica is listed once for each pending request. */
  *awaited(): Iterable<ReplicaId> {
    for (const { waiting } of this.#open.values()) yield* waiting;
  }

  /** Closes a request whose remaining answers are no longer needed. */
  close(round: number): void {
    this.#open.delete(round);
  }

  /** Passes an answer or a refusal to the request's callbacks. Returns false if no pending request matches. */
  onAnswer(from: ReplicaId, answer: PeerAnswer | RefusedMessage): boolean {
    const isRefusal = answer.type === "refused";
    const open = this.#open.get(answer.round);
    if (open === undefined) return false;
    if (!isRefusal && (open.answerType !== answer.type || open.callbacks.isAnswer?.(answer) === false)) {
      return false;
    }
    const callbacks = this.take(answer.round, from);
    if (callbacks === undefined) return false;
    if (isRefusal) callbacks.onFailure(from, { kind: "refused", code: answer.code, message: answer.message });
    else callbacks.onAnswer(from, answer);
    return true;
  }

  /** Fails all open requests to an unreachable replica. */
  onDied(id: ReplicaId): void {
    for (const round of this.#open.keys()) this.take(round, id)?.onFailure(id, DIED);
  }

  /** Ends requests past their deadline. */
  tick(): void {
    const nowMs = this.#queue.now.monotonicMs;
    // Skips the scan before the earliest deadline. Why: thousands of requests may be open, and most ticks
    // need not look at them.
    if (nowMs < this.#nextDeadlineMs) return;
    this.#nextDeadlineMs = Infinity;
    for (const [round, { callbacks, waiting }] of this.#open) {
      if (callbacks.deadlineMs <= nowMs) callbacks.onDeadline?.(waiting);
      if (callbacks.deadlineMs > nowMs) {
        this.#nextDeadlineMs = Math.min(this.#nextDeadlineMs, callbacks.deadlineMs);
        continue;
      }
      for (const id of waiting) this.take(round, id)?.onFailure(id, LATE);
    }
  }
}
