/**
 * Combines concurrent calls to one keyspace into a single request. Each call still gets its own answer.
 *
 * In a strong keyspace, gets share one transaction and puts share another. In an eventual keyspace, puts share a
 * `put_many`, and gets a `get_many`. So do gets that name their level, in any keyspace.
 *
 * The consistency level in a successful answer shows whether a keyspace is strong. Until there is one, puts and gets
 * without a level are sent individually.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import { type Level, LEVELS } from "../../protocol/level.ts";
import { SMALL_VALUE_BYTES } from "../../protocol/limits.ts";
import { wholeAnswers } from "../../protocol/put_answers.ts";
import type { GetAnswer, OperationResult, Receipt, Reply } from "../../protocol/reply.ts";
import type { KeyRequest, Operation, PutManyRequest, TransactionRequest } from "../../protocol/request.ts";
import type { VersionName } from "../../protocol/version_name.ts";
import { isTtl } from "../../transport/codec/ttl.ts";
import { afterTurns } from "../turns.ts";
import { type Calls, isTemporary, type Limits } from "./calls.ts";
import type { OnceWrites, WriteRequest } from "./once_writes.ts";

/**
 * Maximum number of calls in one request; fewer than a replica accepts. Why: with several requests in flight,
 * the client handles one answer while the replicas work on the next request.
 */
const JOINED_MAX = 64;
/** `countMax` shrinks when a request or its answer is too large, and grows back by this amount with each send. */
const GROWTH = 1 / 16;
/** Calls that are made at the same time usually arrive within this many turns of the microtask queue. */
const GATHER_TURNS = 4;
/** Fewer calls than this wait for company if at least as many are in flight, at most for `WAIT_MS`. */
const FEW = 24;
const WAIT_MS = 2;
/** A call with a longer key or value is sent in its own request. */
const KEY_CHARS_MAX = 256;
const VALUE_CHARS_MAX = 4096;

type GetRequest = KeyRequest & { readonly op: "get" };
type PutRequest = Extract<KeyRequest, { op: "put" }>;

/** What a shared request tells of one key. */
export interface Found {
  readonly kind: "found";
  readonly value: string | undefined;
  readonly version: VersionName | undefined;
}

export type Answer = Result<Reply | Found, Failure>;

/** What the caller of a get needs. Unless that is the whole answer, it may get a `Found`. */
export type Need = "value" | "version" | "answer";

type Done = (answer: Answer) => void;

interface Call {
  readonly request: GetRequest | PutRequest;
  readonly limits: Limits;
  /** The level of a call in a batch; undefined for the default level, and in a transaction. */
  readonly level: Level | undefined;
  readonly need: Need;
  resolve: Done;
}

/** A queue for either the gets or the puts of one keyspace. */
interface Lane {
  readonly isStrong: boolean;
  /** Whether a replica runs a release without the batch that these calls need. */
  isAlone: boolean;
  /** The calls that wait to be sent together. */
  calls: Call[];
  /** Maximum number of calls in one request. The fractional part is ignored; see `GROWTH`. */
  countMax: number;
  /** The calls in flight. */
  sentCount: number;
  stopWaiting: (() => void) | undefined;
}

/** The lane of each keyspace. `undefined` is the default keyspace. */
type Lanes = Map<string | undefined, Lane>;

/** Sends gets and writes, and joins concurrent calls into one request where possible. */
export class JoinedCalls {
  readonly #calls: Calls;
  readonly #writes: OnceWrites;
  readonly #gets: Lanes = new Map();
  readonly #getsAtLevel: Lanes = new Map();
  readonly #puts: Lanes = new Map();

  constructor(calls: Calls, writes: OnceWrites) {
    this.#calls = calls;
    this.#writes = writes;
  }

  /** Sends a get. */
  get(request: GetRequest, limits: Limits, need: Need, resolve: Done): void {
    const { keyspace, level } = request;
    if (!isPlain(request, limits)) return this.#calls.start(request, limits, resolve);
    const lanes = level === undefined ? this.#gets : this.#getsAtLevel;
    if (level !== undefined && !lanes.has(keyspace)) lanes.set(keyspace, newLane({ isStrong: false }));
    const lane = lanes.get(keyspace);
    if (lane === undefined) return this.#calls.start(request, limits, learning(lanes, request, resolve));
    if (lane.isAlone || !lane.isStrong && need === "answer") {
      return this.#calls.start(request, limits, resolve);
    }
    this.#join(lane, { request, limits, level, need, resolve });
  }

  /** Sends a write. `level` is the default for eventual keyspaces. */
  write(request: WriteRequest, limits: Limits, level: Level | undefined, resolve: Done): void {
    const lane = this.#puts.get(request.keyspace);
    const isPut = request.op === "put" && isPlain(request, limits);
    // One silent replica would cost a cache with a short time limit all the puts of a batch.
    const isHurried = isPut && request.ttl_ms !== undefined && !limits.isElastic &&
      limits.timeoutMs < limits.attemptMs;
    // A transaction cannot carry a consistency level.
    if (isPut && lane?.isAlone === false && (lane.isStrong ? request.level === undefined : !isHurried)) {
      const joined = lane.isStrong ? undefined : request.level ?? level;
      return this.#join(lane, { request, limits, level: joined, need: "answer", resolve });
    }
    // Queued puts are sent first. Why: the last write to a key must win, unless a request fails.
    if (lane !== undefined) this.#sendAll(lane);
    const done = lane === undefined && isPut ? learning(this.#puts, request, resolve) : resolve;
    this.#writes.start(request, limits, level, done);
  }

  #join(lane: Lane, call: Call): void {
    const { resolve } = call;
    call.resolve = (answer) => (this.#onAnswered(lane), resolve(answer));
    if (lane.calls.push(call) === 1) afterTurns(GATHER_TURNS, () => this.#sendOrWait(lane));
  }

  /**
   * A few calls wait a moment for the callers of a larger request that is in flight. Otherwise each put among gets
   * would split its caller off, until all requests are small.
   */
  #sendOrWait(lane: Lane): void {
    const { length } = lane.calls;
    if (length === 0 || length >= FEW || lane.sentCount < FEW) return this.#sendAll(lane);
    lane.stopWaiting ??= this.#calls.clock.after(WAIT_MS, () => this.#sendAll(lane));
  }

  #onAnswered(lane: Lane): void {
    lane.sentCount--;
    if (lane.stopWaiting === undefined) return;
    lane.stopWaiting();
    lane.stopWaiting = undefined;
    afterTurns(4 * GATHER_TURNS, () => this.#sendAll(lane));
  }

  /**
   * Sends the queued calls, if any. The calls in one request must have the same level and time limit, and
   * their number and size are limited. A transaction must not write a key twice. A call that violates one of
   * these rules starts the next request.
   */
  #sendAll(lane: Lane): void {
    const { calls } = lane;
    if (calls.length === 0) return;
    lane.calls = [];
    lane.sentCount += calls.length;
    lane.stopWaiting?.();
    lane.stopWaiting = undefined;
    lane.countMax = Math.min(lane.countMax + GROWTH, JOINED_MAX);
    let begin = 0;
    let chars = 0;
    const written = new Set<unknown>();
    for (let at = 0; at < calls.length; at++) {
      const { request, limits, level } = calls[at]!;
      const { key, keyspace } = request;
      chars += sizeOf(request);
      const isOver = at - begin >= Math.floor(lane.countMax) || chars > SMALL_VALUE_BYTES ||
        lane.isStrong && written.has(key) ||
        // The default keyspace may have changed since the lane was created.
        keyspace !== calls[begin]!.request.keyspace ||
        limits.timeoutMs !== calls[begin]!.limits.timeoutMs ||
        limits.isElastic !== calls[begin]!.limits.isElastic || level !== calls[begin]!.level;
      if (isOver) {
        this.#send(lane, calls.slice(begin, at));
        begin = at;
        chars = sizeOf(request);
        written.clear();
      }
      if (lane.isStrong && request.op === "put") written.add(key);
    }
    this.#send(lane, calls.slice(begin));
  }

  #send(lane: Lane, calls: readonly Call[]): void {
    if (calls.length === 1) this.#sendAlone(calls[0]!, calls[0]!.limits);
    else if (lane.isStrong) void this.#transact(lane, calls);
    else if (calls[0]!.request.op === "put") this.#putMany(lane, calls);
    else this.#getMany(lane, calls);
  }

  #putMany(lane: Lane, calls: readonly Call[]): void {
    const [{ request: { keyspace }, limits, level }] = calls as [Call];
    const entries = calls.map(({ request }) => entryOf(request as PutRequest));
    this.#calls.start({ op: "put_many", keyspace, entries, level }, limits, (result) => {
      if (!result.ok) return this.#onBatchFailed(lane, calls, result.failure);
      const answers = result.value.kind === "answers" ? wholeAnswers(result.value.answers) : [];
      for (let at = 0; at < calls.length; at++) {
        const answer = answers[at] ?? result;
        // `Calls` retries the whole request, but not its entries.
        if (answer.ok || !isDefinite(answer.failure) || !isTemporary(answer.failure)) {
          calls[at]!.resolve(answer);
        } else this.#repeat(calls[at]!, answer.failure);
      }
    });
  }

  /**
   * One key may delay the answer until the replica gives up on it. Calls that cannot wait so long are also sent alone
   * after half of their time.
   */
  #getMany(lane: Lane, given: readonly Call[]): void {
    const [{ request: { keyspace }, limits, level }] = given as [Call];
    const isHurried = limits.timeoutMs < 2 * limits.attemptMs;
    const calls = isHurried ? given.map(resolvedOnce) : given;
    const sendAlone = (): void =>
      calls.forEach((call) => this.#sendAlone(call, this.#calls.remainingOf(limits)));
    const cancel = isHurried ? this.#calls.clock.after(limits.timeoutMs / 2, sendAlone) : undefined;
    const keys = calls.map(({ request }) => request.key);
    const versions = calls.some(({ need }) => need === "version") || undefined;
    this.#calls.start({ op: "get_many", keyspace, keys, level, versions }, limits, (result) => {
      cancel?.();
      if (!result.ok) return this.#onBatchFailed(lane, calls, result.failure);
      const { values = [], versions } = result.value.kind === "values" ? result.value : {};
      const unfitCount = values.filter((value) => isFailure(value) && value.code === "too_large").length;
      if (unfitCount > 0) lane.countMax = Math.max(1, (calls.length - unfitCount) / 2);
      for (let at = 0; at < calls.length; at++) {
        const [call, value] = [calls[at]!, values[at]];
        if (value === undefined) call.resolve(result);
        else if (!isFailure(value)) {
          call.resolve(
            ok({ kind: "found", value: value ?? undefined, version: versions?.[at] ?? undefined }),
          );
        } else if (isTemporary(value) || value.code === "too_large") this.#repeat(call, value);
        else call.resolve(fail(value));
      }
    });
  }

  /** If the batch itself was refused, each call may succeed on its own. */
  #onBatchFailed(lane: Lane, calls: readonly Call[], failure: Failure): void {
    lane.isAlone ||= failure.code === "malformed_request";
    for (const call of calls) {
      if (isDefinite(failure) && !isTemporary(failure)) this.#repeat(call, failure);
      else call.resolve(fail(failure));
    }
  }

  #repeat(call: Call, failure: Failure): void {
    // The time has gone into the other values of the answer.
    if (failure.code === "too_large" && call.limits.isElastic) this.#sendAlone(call, this.#calls.begin({}));
    else if (this.#calls.clock.nowMs() >= call.limits.endMs) call.resolve(fail(failure));
    else this.#sendAlone(call, this.#calls.remainingOf(call.limits));
  }

  /** Sends calls as one transaction. After some failures, sends each call on its own. */
  async #transact(lane: Lane, calls: readonly Call[]): Promise<void> {
    const [first] = calls as [Call];
    const { request: { keyspace, op }, limits } = first;
    const then = calls.map(({ request }) => operationOf(request));
    const request: TransactionRequest = { op: "txn", keyspace, if: [], then, else: [] };
    const result = op === "get"
      // The transaction gets only half of the time. Why: one key may delay the others, for example if its
      // value has expired and cannot be removed.
      ? await this.#calls.send(request, { ...halfOf(limits), isJoined: true })
      : await this.#writes.send(request, { ...limits, isJoined: true }, undefined);
    if (result.ok && result.value.kind === "transacted") {
      const { results, receipt } = result.value;
      for (const [at, call] of calls.entries()) call.resolve(answerOf(call, results[at]!, receipt));
      return;
    }
    const isFinal = !result.ok && (!isDefinite(result.failure) || isTemporary(result.failure)) &&
      (op === "put" && result.failure.code !== "unavailable" || this.#calls.clock.nowMs() >= limits.endMs);
    if (isFinal) {
      for (const call of calls) call.resolve(result);
      return;
    }
    // No data was written. The cause may be a single call, or the total size.
    if (!result.ok && result.failure.code === "too_large") lane.countMax = calls.length / 2;
    for (const call of calls) this.#sendAlone(call, this.#calls.remainingOf(call.limits));
  }

  #sendAlone({ request, level, resolve }: Call, limits: Limits): void {
    if (request.op === "get") this.#calls.start(request, limits, resolve);
    else this.#writes.start(request, limits, level, resolve);
  }
}

function newLane({ isStrong }: Pick<Lane, "isStrong">): Lane {
  return { isStrong, isAlone: false, calls: [], countMax: JOINED_MAX, sentCount: 0, stopWaiting: undefined };
}

/** Uses the first successful answer to decide how gets or puts to the keyspace are joined. */
function learning(lanes: Lanes, { keyspace }: KeyRequest, resolve: Done): Done {
  return (result) => {
    if (result.ok && "receipt" in result.value && !lanes.has(keyspace)) {
      const { level, keyspace: name } = result.value.receipt;
      const lane = lanes.get(name) ?? newLane({ isStrong: level === "LINEARIZABLE" });
      // The lane is also stored under the keyspace's name, in case the request used the default keyspace.
      lanes.set(keyspace, lane).set(name, lane);
    }
    resolve(result);
  };
}

function resolvedOnce(call: Call): Call {
  let isResolved = false;
  const resolve: Done = (answer) => {
    if (isResolved) return;
    isResolved = true;
    call.resolve(answer);
  };
  return { ...call, resolve };
}

function isFailure(value: GetAnswer): value is Failure {
  return typeof value === "object" && value !== null;
}

/** Whether a call may share a request. An invalid key, value or level would make the whole request fail. */
function isPlain(request: GetRequest | PutRequest, { signal }: Limits): boolean {
  const { key, level, session } = request;
  if (signal !== undefined || session !== undefined) return false;
  if (level !== undefined && !LEVELS.includes(level)) return false;
  if (!isShortText(key, KEY_CHARS_MAX) || key === "") return false;
  if (request.op === "get") return true;
  const { value, ttl_ms, context, expect, renews } = request;
  return expect === undefined && renews === undefined && context === undefined &&
    isShortText(value, VALUE_CHARS_MAX) &&
    (ttl_ms === undefined || isTtl(ttl_ms));
}

function isShortText(value: unknown, charsMax: number): boolean {
  return typeof value === "string" && value.length <= charsMax && value.isWellFormed();
}

/** Half of the time limit if half is enough for one attempt, else the whole limit. */
function halfOf(limits: Limits): Limits {
  const { timeoutMs, attemptMs, endMs } = limits;
  if (timeoutMs < 2 * attemptMs) return limits;
  return { ...limits, timeoutMs: timeoutMs / 2, endMs: endMs - timeoutMs / 2 };
}

function sizeOf(request: Call["request"]): number {
  return request.op === "put" ? request.value.length : 0;
}

function entryOf({ key, value, ttl_ms }: PutRequest): PutManyRequest["entries"][number] {
  return ttl_ms === undefined ? [key, value] : [key, value, ttl_ms];
}

function operationOf(request: Call["request"]): Operation {
  const { op, key } = request;
  return op === "put" ? { op, key, value: request.value, ttl_ms: request.ttl_ms } : { op, key };
}

/** The answer to one call, made from its result in the transaction. */
function answerOf(
  { request: { op, key }, need }: Call,
  { value, version, created }: OperationResult,
  shared: Receipt,
): Answer {
  if (need !== "answer") return ok({ kind: "found", value, version });
  // Callers may change the lists, so each gets copies.
  const { acked, owed, repaired } = shared;
  const own = { ...shared, acked: acked.slice(), owed: owed.slice(), repaired: repaired.slice(), version };
  const receipt = created ? { ...own, created } : own;
  if (op !== "get") return ok({ kind: "written", receipt });
  if (value !== undefined) return ok({ kind: "value", value, receipt });
  return fail({ code: "not_found", message: `key ${JSON.stringify(key)} does not exist` });
}
