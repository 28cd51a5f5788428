/**
 * Connects a client that sends one request at a time to the replicas. Applications that use the client library
 * are connected by `sim_sockets.ts` instead. The client connects on demand, and reconnects after a connection
 * breaks.
 *
 * Requests and answers pass through the real codec. Messages may be reordered, but are lost only if the replica
 * dies.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Random } from "../../base/random.ts";
import type { Attempt, AttemptEnd, Link } from "../../client/client.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import { hasTimedIncrement, type Request } from "../../protocol/request.ts";
import { decodeReply, encodeReply } from "../../transport/codec/reply.ts";
import { encodeRequest } from "../../transport/codec/request.ts";
import { receiptOf } from "../clients/session.ts";
import { type Release, THIS_RELEASE } from "./release.ts";
import type { Asker } from "./sim_process.ts";
import type { SimReplica } from "./sim_replica.ts";
import type { SimWorld } from "./sim_world.ts";

/** The longest delay between a client and a replica. */
const DELAY_MS_MAX = 2;

/** Creates request numbers that are unique among all clients. */
export class RequestNumbers {
  #last = 0;

  next(): number {
    return ++this.#last;
  }
}

export interface LinkOptions {
  readonly world: SimWorld;
  readonly random: Random;
  readonly replicas: readonly SimReplica[];
  readonly numbers: RequestNumbers;
}

/** The connections of one client. */
export class SimLink implements Link {
  readonly #world: SimWorld;
  readonly #random: Random;
  readonly #replicas: ReadonlyMap<string, SimReplica>;
  readonly #numbers: RequestNumbers;
  /** The replicas to which the client has connected, each with its value of `incarnation` at connection time. */
  readonly #connected = new Map<string, number>();

  constructor(options: LinkOptions) {
    this.#world = options.world;
    this.#random = options.random;
    this.#replicas = new Map(options.replicas.map((replica) => [replica.id, replica]));
    this.#numbers = options.numbers;
  }

  /** See `Link`. */
  attempt(attempt: Attempt, done: (nowMs: number, end: AttemptEnd) => void): void {
    const replica = this.#replicas.get(attempt.replica)!;
    let isOpen = true;
    const end = (result: AttemptEnd): void => {
      if (!isOpen) return;
      isOpen = false;
      done(this.#world.queue.nowMs, result);
    };
    if (this.#connected.get(replica.id) === replica.incarnation) return this.#ask(replica, attempt, end);
    const unreachable = (reason: string): void => end({ kind: "unreachable", reason });
    const { queue } = this.#world;
    let isConnected = false;
    queue.after(Math.max(0, attempt.connectByMs - queue.nowMs), () => {
      if (!isConnected) unreachable("the connection timed out");
    });
    this.#later(() => {
      if (!replica.isUp) return this.#later(() => unreachable("connection refused"));
      // Let the attempt time out: a paused process accepts the connection, but does not answer.
      if (replica.isPaused) return;
      const { incarnation } = replica;
      this.#later(() => {
        if (!isOpen) return;
        isConnected = true;
        this.#connected.set(replica.id, incarnation);
        this.#ask(replica, attempt, end);
      });
    });
  }

  #ask(replica: SimReplica, { request }: Attempt, end: (result: AttemptEnd) => void): void {
    const { incarnation } = replica;
    const lose = (): void =>
      this.#later(() =>
        end({
          kind: "answered",
          result: fail({
            code: "connection_lost",
            message: `the connection to ${replica.id} was lost`,
            definite: request.op === "get" || request.op === "get_many" || undefined,
          }),
        })
      );
    this.#later(() => {
      if (replica.incarnation !== incarnation) return lose();
      deliver(replica, this.#numbers.next(), request, {
        onReply: (result) => this.#later(() => end({ kind: "answered", result })),
        onLost: lose,
      });
    });
  }

  #later(run: () => void): void {
    this.#world.queue.after(drawDelayMs(this.#random), run);
  }
}

/** The delay of a message between a client and a replica. */
export function drawDelayMs(random: Random): number {
  return random.below(1000) / 1000 * DELAY_MS_MAX;
}

/**
 * Passes a request and its answer through the codec, and checks the answer. Returns false if the replica takes no
 * requests.
 */
export function deliver(replica: SimReplica, id: number, request: Request, asker: Asker): boolean {
  const carried = carriedRequest(id, request, replica.release);
  if (!carried.ok) {
    asker.onReply(carriedReply(id, carried));
    return true;
  }
  return replica.request(id, carried.value, {
    onReply: (result) => {
      checkTrace(request, result);
      checkSession(request, result);
      asker.onReply(carriedReply(id, result));
    },
    onLost: asker.onLost,
  });
}

/** Encodes a request, and decodes it as `release` does. The previous release lacks only increments with a TTL. */
function carriedRequest(
  id: number,
  request: Request,
  { parseRequestLine, QUARTET_VERSION }: Release,
): Result<Request, Failure> {
  const line = encodeRequest(id, request);
  const parsed = parseRequestLine(line);
  const [first] = parsed.ok ? parsed.value : [];
  if (first?.isRequest) return ok(first.request);
  const mayRefuse = QUARTET_VERSION !== THIS_RELEASE.QUARTET_VERSION && hasTimedIncrement(request);
  if (first !== undefined && mayRefuse) return fail(first.failure);
  throw new TypeError(`${QUARTET_VERSION} cannot decode a request: ${line}`);
}

/** Encodes and decodes an answer. */
function carriedReply(id: number, result: Result<Reply, Failure>): Result<Reply, Failure> {
  const line = encodeReply(id, result);
  const decoded = decodeReply(JSON.parse(line));
  if (!decoded) throw new TypeError(`an answer cannot be decoded: ${line}`);
  return decoded.result;
}

/**
 * Checks that an answer carries trace steps if and only if the request was traced. The steps must be in time
 * order, and exactly one step must say whether the request succeeded.
 */
function checkTrace(request: Request, result: Result<Reply, Failure>): void {
  // Accept a missing trace for these errors, because a replica may refuse a request before the trace begins. It may
  // not know the keyspace yet, the value may be too large, or its own wrong clock may make a token in the request
  // look invalid.
  const isParsed = result.ok ||
    !["malformed_request", "unknown_keyspace", "too_large"].includes(result.failure.code);
  const steps = receiptOf(result).trace;
  const isTraced = (isParsed || steps !== undefined) && "trace" in request && request.trace === true;
  const ends = steps?.filter(({ what }) => what === "level_met" || what === "failed");
  const isInOrder = steps?.every(({ at_ms }, index) => index === 0 || at_ms >= steps[index - 1]!.at_ms);
  if (isTraced ? ends?.length !== 1 || !isInOrder : steps !== undefined) {
    throw new TypeError(`a request with trace ${isTraced} was answered with ${JSON.stringify(result)}`);
  }
}

/**
 * Checks that successful and `not_found` answers in a session carry a greater session token than the request.
 * A `conflict` may also carry a token; other answers must not.
 */
function checkSession(request: Request, result: Result<Reply, Failure>): void {
  const before = "session" in request ? request.session : undefined;
  const after = receiptOf(result).session;
  const code = result.ok ? undefined : result.failure.code;
  const isConflictWithToken = code === "conflict" && after !== undefined;
  const isOwed = before !== undefined && (result.ok || code === "not_found" || isConflictWithToken);
  const isWrong = isOwed ? after === undefined || after <= before : after !== undefined;
  if (isWrong) {
    throw new TypeError(`a ${request.op} with session ${before} was answered with ${after}`);
  }
}
