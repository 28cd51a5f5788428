/** Records the calls of one program: as operations of the histories, and as calls for the judges of the library. @module */
import type { Result } from "../../base/failure.ts";
import type { Call } from "../../checker/calls/call.ts";
import type { Operation } from "../../checker/history/history.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import type { KeyspaceConfig } from "../../config/keyspace.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import { wholeAnswers } from "../../protocol/put_answers.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { PutManyRequest, Request } from "../../protocol/request.ts";
import { ClientContexts } from "../clients/contexts.ts";
import {
  type Asked,
  CLIENT_STRIDE,
  distinctTimes,
  type KeyRequest,
  recordOperation,
  requestOf,
  UNANSWERED,
} from "../clients/record.ts";
import { ClientValues } from "../clients/values.ts";
import type { Step } from "../scenario/scenario.ts";
import type { Sent } from "../world/sim_sockets.ts";
import { OpenCall } from "./open_call.ts";
import { SiblingRequests } from "./sibling_requests.ts";
import type { StoredWrites } from "./stored_writes.ts";

type ReplyResult = Result<Reply, Failure>;

/**
 * With more open calls than this, the library may queue a new call. Its limit on the calls in flight from one queue
 * can be as low as 64, and it then admits waiting calls only when there is room for a group of up to 16.
 */
const OPEN_CALLS_MAX = 48;

export interface RecorderOptions {
  readonly program: number;
  readonly hasSession: boolean;
  readonly stored: StoredWrites;
  readonly nowMs: () => number;
  readonly config: () => ClusterConfig;
  /** Every configuration of the run so far. */
  readonly configs: readonly ClusterConfig[];
  /** Adds an operation to the history of a keyspace. */
  readonly record: (keyspace: string, operation: Operation) => void;
  /** Reports a broken invariant, with the replica that it concerns. */
  readonly report?: (replica: string, invariant: string, detail: string) => void;
}

/** The facts about a call that the recorder cannot observe, and that the program must supply. */
export type Circumstances = Pick<
  Call,
  "limitMs" | "hasDefaultLimit" | "pausedMs" | "standstills" | "abortedMs" | "cutOff"
>;

/** Called when a call has ended. */
export type OnEnded = (operation: Operation, attempts: Pick<OpenCall, "hasMetClockSkew">) => void;

export class CallRecorder {
  readonly calls: Call[] = [];
  readonly #options: RecorderOptions;
  readonly #contexts = new ClientContexts();
  readonly #values = new ClientValues();
  readonly #siblings = new SiblingRequests();
  readonly #open = new Set<OpenCall>();
  /** For each client that has an operation in progress, the function that ends it. */
  readonly #ends = new Map<number, (answer: ReplyResult) => void>();
  readonly #nextMs: () => number;

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.#nextMs = distinctTimes(options.nowMs);
  }

  /**
   * Begins to record the call of a step. Returns the request to make, and the function `end`, which records the
   * answer and then calls `done`.
   */
  begin(
    step: Step,
    circumstances: () => Circumstances,
    done: OnEnded,
  ): { readonly request: KeyRequest; readonly end: (answer: ReplyResult) => void } {
    const { program, hasSession, record } = this.#options;
    const { keyspace, op } = step;
    const { siblings = false, mode } = this.configOf(keyspace) ?? {};
    const plain = { ...requestOf(step), trace: undefined };
    const named = siblings && op !== "delete" ? this.#contexts.name(plain, step) : undefined;
    const request = named?.request ?? (mode === "strong" ? this.#values.expect(plain, step) : plain);
    const open = new OpenCall(request);
    const isQueued = this.#open.add(open).size > OPEN_CALLS_MAX;
    const end = this.#beginOperation(request, (begun, given) => {
      this.#open.delete(open);
      // Leave out strong keyspaces, where the answer to a repeated write settles the earlier attempts too.
      if (mode === "eventual" && op === "put") this.#checkDefinite(open, given);
      const answer = siblings && op === "get" ? this.#siblings.whole(request, given) : given;
      const { observed } = open;
      const receipt = answer.ok && "receipt" in answer.value ? answer.value.receipt : undefined;
      const coordinator = receipt?.coordinator ?? observed.sentTo.at(-1) ?? "";
      const session = hasSession ? `s${program}` : undefined;
      const asked = { ...begun, coordinator, context: named?.context, session };
      const operation = this.#withVersion(keyspace, recordOperation(asked, answer));
      if (named !== undefined) this.#contexts.onAnswer(named, operation, answer);
      else if (mode === "strong") this.#values.onAnswer(request, operation);
      const hasSteps = siblings && op === "delete";
      this.calls.push({ program, keyspace, operation, isQueued, hasSteps, ...observed, ...circumstances() });
      const isUntold = mode === "eventual" && this.#mayHideTombstone(step, operation);
      if (!isUntold && !hasSteps) record(keyspace, operation);
      done(operation, open);
    });
    return { request, end };
  }

  #checkDefinite({ unsettledAt, request }: OpenCall, answer: ReplyResult): void {
    if (answer.ok || !isDefinite(answer.failure) || unsettledAt === undefined) return;
    const detail = `${answer.failure.code} for key ${request.key} in ${request.keyspace}`;
    this.#options.report?.(unsettledAt, "a call that may happen does not fail as definite", detail);
  }

  /** See `SocketsOptions`. */
  onSend(sent: Sent): (answer: ReplyResult) => void {
    const keyspace = this.#keyspaceOf(sent.request);
    const calls = [...this.#open].filter((open) => open.request.keyspace === keyspace);
    for (const open of calls) open.onSend(this.#options.nowMs(), sent);
    const onSiblings = this.#onSendOfSiblings(keyspace, sent);
    return (answer) => {
      for (const open of calls) open.onAnswer(sent, answer);
      onSiblings(answer);
    };
  }

  #onSendOfSiblings(
    keyspace: string,
    { request, replica: coordinator }: Sent,
  ): (answer: ReplyResult) => void {
    const { siblings, defaultLevel } = this.configOf(keyspace) ?? {};
    if (siblings && request.op === "put_many") return this.#onSendOfDeletes(keyspace, request, coordinator);
    const isGetOrDelete = request.op === "get" || request.op === "delete";
    if (!siblings || !isGetOrDelete) return () => {};
    const whole = { ...request, keyspace, level: request.level ?? defaultLevel };
    if (request.op === "get") return (answer) => this.#siblings.onAnswer(whole, answer);
    return this.#beginOperation(whole, (begun, answer) => {
      const session = `delete at ${begun.invokedMs} of ${begun.client}`;
      this.#options.record(keyspace, this.#siblings.deletion({ ...begun, coordinator, session }, answer));
    });
  }

  /** Records each delete of a `put_many` as if it had been sent alone. */
  #onSendOfDeletes(
    keyspace: string,
    { entries, level }: PutManyRequest,
    replica: string,
  ): (answer: ReplyResult) => void {
    const ends = entries.map(([key, value]) =>
      value === undefined
        ? this.#onSendOfSiblings(keyspace, { request: { op: "delete", key, level }, replica })
        : undefined
    );
    return (answer) => {
      const answers = answer.ok && answer.value.kind === "answers" ? wholeAnswers(answer.value.answers) : [];
      for (const [at, end] of ends.entries()) end?.(answers[at] ?? answer);
    };
  }

  onRelease(request: Request): void {
    const keyspace = this.#keyspaceOf(request);
    for (const open of this.#open) {
      if (open.request.keyspace === keyspace) open.onRelease(this.#options.nowMs(), request);
    }
  }

  /**
   * The configuration of a keyspace, or its last one if it is dropped. Why: replicas serve a dropped keyspace until
   * they have learned of the drop.
   */
  configOf(keyspace: string): KeyspaceConfig | undefined {
    const { config, configs } = this.#options;
    return [...configs, config()].findLast(({ keyspaces }) => keyspaces.has(keyspace))?.keyspaces.get(
      keyspace,
    );
  }

  /** Ends the operations that are still in progress, as if they had timed out. */
  finish(): void {
    for (const end of this.#ends.values()) end(UNANSWERED);
  }

  #keyspaceOf(request: Request): string {
    return ("keyspace" in request ? request.keyspace : undefined) ?? this.#options.config().defaultKeyspace;
  }

  #beginOperation(
    request: KeyRequest,
    onEnd: (begun: Omit<Asked, "coordinator">, answer: ReplyResult) => void,
  ): (answer: ReplyResult) => void {
    let client = this.#options.program;
    while (this.#ends.has(client)) client += CLIENT_STRIDE;
    const copies = this.#options.config().keyspaces.get(request.keyspace)?.replication ?? 1;
    const invokedMs = this.#nextMs();
    const end = (answer: ReplyResult): void => {
      if (this.#ends.get(client) !== end) return;
      this.#ends.delete(client);
      onEnd({ client, request, copies, invokedMs, endedMs: this.#nextMs() }, answer);
    };
    this.#ends.set(client, end);
    return end;
  }

  /**
   * Adds the version to a get, because the library's `get` returns none. In an eventual keyspace the version
   * can be looked up, if only one stored version has this value.
   */
  #withVersion(keyspace: string, operation: Operation): Operation {
    const { op, key, value, version } = operation;
    if (op !== "get" || value === undefined || version !== undefined) return operation;
    const [write, other] = this.#options.stored.of(keyspace, key).filter((each) => each.value === value);
    if (!write?.origin || other !== undefined) return operation;
    return { ...operation, version: { stamp: write.stamp, origin: write.origin } };
  }

  /**
   * Whether the library's `get` has found no value, perhaps because of a tombstone. Such a get is left out of
   * the history, because the checkers would need the tombstone's version.
   */
  #mayHideTombstone(step: Step, { op, outcome, value, version }: Operation): boolean {
    const isEmpty = op === "get" && outcome === "ok" && value === undefined && version === undefined;
    return isEmpty && step.isConcurrent === true &&
      this.#options.stored.of(step.keyspace, step.key).some((each) => each.value === null);
  }
}
