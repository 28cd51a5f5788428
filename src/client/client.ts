/**
 * Decides which replica a client asks, how long the client waits, and when to try another replica. The module
 * does no I/O: the caller passes the time, and a `Link` carries the requests, over TCP or inside the
 * simulator.
 *
 * A client keeps using one coordinator. The client fails over automatically only if connecting to the
 * coordinator failed, if the handshake was refused, or if the coordinator is out of service (`elsewhere`). In
 * these cases the request had no effect. All other failures are returned without another attempt.
 * @module
 */
import { advised } from "../base/problem.ts";
import { fail, type Result } from "../base/failure.ts";
import { mark } from "../base/mark.ts";
import { PassingMap } from "../base/passing_map.ts";
import type { Failure } from "../protocol/failure.ts";
import { WATCH_MS_DEFAULT } from "../protocol/limits.ts";
import type { Reply } from "../protocol/reply.ts";
import { isWrite, type Request } from "../protocol/request.ts";

/** One attempt to send one request to one replica. Times are on the caller's monotonic clock. */
export interface Attempt {
  readonly replica: string;
  readonly request: Request;
  /** Deadline for connecting. A replica that is not connected by then usually counts as unreachable. */
  readonly connectByMs: number;
  readonly deadlineMs: number;
  /** The time from the beginning of the request to its deadline. */
  readonly timeoutMs: number;
}

/** The outcome of an attempt. */
export type AttemptEnd =
  /** The result came from the replica, or from the connection to the replica. */
  | { readonly kind: "answered"; readonly result: Result<Reply, Failure> }
  /** One side has refused the other in the handshake, so the request was not sent. */
  | { readonly kind: "refused"; readonly failure: Failure }
  /** No connection could be made, so the request was not sent. `reason` is a short phrase. */
  | { readonly kind: "unreachable"; readonly reason: string };

/** Carries requests to replicas. */
export interface Link {
  /**
   * Sends the request and calls `done` at most once, possibly before returning. `done` receives the current
   * time, which is ignored after a success.
   */
  attempt(attempt: Attempt, done: (nowMs: number, end: AttemptEnd) => void): void;
}

/** Options of a client. */
export interface ClientOptions {
  /** Ids of the replicas that may coordinate, in order of preference. Requires: at least one id. */
  readonly replicas: readonly string[];
  /** The only replica to ask, even when that replica is down. */
  readonly coordinator?: string;
  readonly timeoutMs: number;
  readonly link: Link;
  /** Advice for the user when none of several replicas can be reached: a sentence with no final period. */
  readonly wayOut?: string;
}

/** Minimum time allowed for connecting. A live replica usually accepts a connection within this time. */
const CONNECT_MS_MIN = 100;

/** The result of a request, and the replica that answered or, without an answer, the last replica asked. */
export interface Outcome {
  readonly result: Result<Reply, Failure>;
  readonly replica: string;
}

/** A replica that did not take a request. `refusal` is set if the handshake was refused. */
interface Miss {
  readonly replica: string;
  readonly reason: string;
  readonly refusal?: Failure;
}

const NO_MISSES: readonly Miss[] = [];

interface Pending {
  readonly request: Request;
  readonly deadlineMs: number;
  readonly timeoutMs: number;
  /** Replicas that may be asked, in this order, and the index of the current one. */
  readonly candidates: readonly string[];
  at: number;
  misses: readonly Miss[];
  /** The answer of the first replica that was out of service. */
  outOfService?: Outcome;
  readonly isSticky: boolean;
  readonly done: (outcome: Outcome) => void;
}

/** Sends the requests of one caller to a cluster. */
export class Client {
  #replicas: readonly string[];
  readonly #link: Link;
  readonly #timeoutMs: number;
  readonly #wayOut: string;
  #isPinned: boolean;
  /** Invariant: contains exactly the requests whose `done` has not been called yet. */
  readonly #pending = new PassingMap<Pending, Pending>();
  #coordinator: string;
  /** The coordinator, followed by the other replicas that may be asked. */
  #candidates: readonly string[];

  constructor({ replicas, coordinator, timeoutMs, link, wayOut }: ClientOptions) {
    if (replicas.length === 0) throw new RangeError("a client needs at least one replica");
    this.#replicas = replicas;
    this.#link = link;
    this.#timeoutMs = timeoutMs;
    this.#wayOut = wayOut === undefined ? "" : ` ${wayOut}.`;
    this.#isPinned = coordinator !== undefined;
    this.#coordinator = coordinator ?? replicas[0]!;
    this.#candidates = this.#order();
  }

  /** The replica that is tried first for the next request. */
  get coordinator(): string {
    return this.#coordinator;
  }

  /**
   * Sends later requests to this replica first. With `stays` no other replica is tried, even if this replica
   * is down.
   */
  turnTo(replica: string, { stays }: { readonly stays: boolean }): void {
    this.#coordinator = replica;
    this.#isPinned = stays;
    this.#candidates = this.#order();
  }

  /**
   * Chooses another coordinator after `replica` has failed. Does nothing if `replica` is not the coordinator,
   * or if no other replica may be asked.
   */
  turnAway(replica: string = this.#coordinator): void {
    if (this.#isPinned || replica !== this.#coordinator) return;
    const next = this.#replicas[(this.#replicas.indexOf(replica) + 1) % this.#replicas.length]!;
    this.turnTo(next, { stays: false });
  }

  /** Replaces the replicas that may be asked. Requires: at least one id. */
  setReplicas(replicas: readonly string[]): void {
    if (replicas === this.#replicas) return;
    this.#replicas = replicas;
    const stays = this.#isPinned;
    this.turnTo(stays || replicas.includes(this.#coordinator) ? this.#coordinator : replicas[0]!, { stays });
  }

  /** Whether all requests have ended. */
  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  /**
   * Sends `request` to the coordinator. If the coordinator is down, other replicas may be tried. Calls `done`
   * once.
   */
  request(
    nowMs: number,
    request: Request,
    done: (outcome: Outcome) => void,
    timeoutMs: number = this.#timeoutMs,
  ): void {
    this.#begin(nowMs, request, this.#candidates, timeoutMs, done);
  }

  /** Sends `request` to this replica only. The coordinator stays the same. */
  ask(
    nowMs: number,
    replica: string,
    request: Request,
    done: (outcome: Outcome) => void,
    timeoutMs: number = this.#timeoutMs,
  ): void {
    this.#begin(nowMs, request, [replica], timeoutMs, done);
  }

  /** Ends the requests whose deadline has passed. */
  onTick(nowMs: number): void {
    for (const [pending] of this.#pending) {
      if (nowMs < pending.deadlineMs) continue;
      mark("client: no answer in time");
      this.#end(pending, { result: fail(timedOut(pending)), replica: pending.candidates[pending.at]! });
    }
  }

  #order(): readonly string[] {
    const others = this.#isPinned ? [] : this.#replicas.filter((id) => id !== this.#coordinator);
    return [this.#coordinator, ...others];
  }

  #begin(
    nowMs: number,
    request: Request,
    candidates: readonly string[],
    givenMs: number,
    done: (outcome: Outcome) => void,
  ): void {
    // A replica holds a watch request until changes arrive, so the wait time is added to the timeout.
    const timeoutMs = request.op === "watch" ? givenMs + (request.wait_ms ?? WATCH_MS_DEFAULT) : givenMs;
    const pending: Pending = {
      request,
      deadlineMs: nowMs + timeoutMs,
      timeoutMs,
      candidates,
      at: 0,
      misses: NO_MISSES,
      isSticky: candidates.length > 1,
      done,
    };
    this.#pending.set(pending, pending);
    this.#attempt(nowMs, pending);
  }

  #attempt(nowMs: number, pending: Pending): void {
    const { candidates, at } = pending;
    const replica = candidates[at]!;
    // Each candidate gets an equal share of the time left, and one share is kept for the request itself. Why:
    // an address that drops packets must not use up the time of live replicas. If the shares would be too
    // short to connect, the first candidates get more time, and the last candidates may get no time.
    const leftMs = pending.deadlineMs - nowMs;
    const shareMs = Math.max(leftMs / (candidates.length - at + 1), Math.min(leftMs, CONNECT_MS_MIN));
    const { request, deadlineMs, timeoutMs } = pending;
    this.#link.attempt(
      { replica, request, connectByMs: nowMs + shareMs, deadlineMs, timeoutMs },
      (laterMs, end) => {
        if (!this.#pending.has(pending)) return mark("client: answer after the deadline ignored");
        if (end.kind === "answered") {
          const { result } = end;
          if (result.ok || !result.failure.elsewhere) {
            if (pending.isSticky && at > 0 && replica !== this.#coordinator) {
              this.turnTo(replica, { stays: this.#isPinned });
            }
            return this.#end(pending, { result, replica });
          }
          pending.outOfService ??= { result, replica };
        }
        const reason = end.kind === "unreachable" ? end.reason : "out of service";
        const refusal = end.kind === "refused" ? end.failure : undefined;
        pending.misses = [...pending.misses, { replica, reason, refusal }];
        if (at === candidates.length - 1 || laterMs >= deadlineMs) {
          // An answer or a refusal names the cause and the fix. The error of an unreachable replica does not.
          const refused = refusalOf(pending);
          const named = refused?.isFinal ? refused.outcome : pending.outOfService ?? refused?.outcome;
          if (named !== undefined) return this.#end(pending, named);
          mark("client: no replica can be reached");
          return this.#end(pending, { result: fail(unreachable(pending, this.#wayOut)), replica });
        }
        mark("client: turned to another coordinator");
        pending.at++;
        this.#attempt(laterMs, pending);
      },
    );
  }

  #end(pending: Pending, outcome: Outcome): void {
    this.#pending.delete(pending);
    pending.done(outcome);
  }
}

/**
 * The most frequent refusal, if there is any. It is final if all replicas have refused, or if most of them
 * have refused the credentials: a revocation needs only a majority, and must end a watch while the others are
 * down. Otherwise it has `elsewhere`, because a replica that is down now may accept the client later.
 */
function refusalOf(
  { candidates, misses }: Pending,
): { readonly outcome: Outcome; readonly isFinal: boolean } | undefined {
  const refusals = misses.flatMap(({ replica, refusal }) => refusal ? [{ replica, refusal }] : []);
  if (refusals.length === 0) return undefined;
  const count = (field: "code" | "message", text: string): number =>
    refusals.filter(({ refusal }) => refusal[field] === text).length;
  const isFinal = refusals.length === candidates.length ||
    2 * count("code", "unauthorized") > candidates.length;
  const { replica, refusal: { elsewhere: _, ...failure } } = refusals.reduce((most, each) =>
    count("message", each.refusal.message) > count("message", most.refusal.message) ? each : most
  );
  return { outcome: { result: fail(isFinal ? failure : { ...failure, elsewhere: true }), replica }, isFinal };
}

function unreachable({ request, candidates, at, misses, isSticky }: Pending, wayOut: string): Failure {
  const reasons = misses.map(({ replica, reason }) => isSticky ? `${replica}: ${reason}` : reason).join(
    "; ",
  );
  const untried = candidates.slice(at + 1);
  const rest = untried.length === 0 ? "" : `; no time was left for ${untried.join(" ")}`;
  // With --connect, the id of a replica is its address.
  const running = reasons.includes(candidates[at]!) ? "a replica running there" : `${candidates[at]} running`;
  const unsent = isWrite(request) ? " Nothing was sent." : "";
  return {
    code: "unavailable",
    ...isSticky
      ? advised(`no replica can be reached (${reasons}${rest})`, `is the cluster running?${wayOut}${unsent}`)
      : advised(reasons, `is ${running}?${unsent}`),
    definite: true,
  };
}

function timedOut({ request, timeoutMs, candidates, at }: Pending): Failure {
  return {
    code: "timeout",
    message: `no answer from ${candidates[at]} within ${timeoutMs} ms (paused?)` +
      (isWrite(request) ? `; the ${request.op} may have happened, or may still happen` : ""),
    definite: !isWrite(request),
  };
}
