/**
 * Leaves a slow coordinator. A late request is also sent to a second replica, and if that one answers in less than half
 * the time, the client stays there. An eventual write must not happen twice, so a `status` stands in for it.
 *
 * Requests that remain at the former coordinator are *stranded*. Those that may be repeated follow the client. A
 * stranded write may still happen, and would undo later writes of its key, so these wait for its end.
 *
 * `lateness.ts` says what is late, and `own_writes.ts` protects the writes that were acknowledged before.
 * @module
 */
import { fail } from "../../base/failure.ts";
import { mark } from "../../base/mark.ts";
import { PassingMap } from "../../base/passing_map.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import { isWrite, type PutManyRequest, type Request } from "../../protocol/request.ts";
import type { Outcome } from "../client.ts";
import type { Clock } from "../clock.ts";
import { sendEachPut } from "../each_put.ts";
import { TICK_MS, TICK_MS_MAX } from "../patience.ts";
import { LATE_MS_MIN, Lateness } from "./lateness.ts";
import { OwnWrites } from "./own_writes.ts";
import { SessionToken } from "./session_token.ts";

type Done = (outcome: Outcome) => void;

/** What is steered; see `Caller`. */
export interface Steered {
  readonly clock: Pick<Clock, "nowMs" | "after">;
  /** The coordinator, and then the other replicas that may be asked. */
  readonly candidates: readonly string[];
  send(request: Request, timeoutMs: number, done: Done, stretch: number): void;
  sendTo(replica: string, request: Request, timeoutMs: number, done: Done): void;
  turnTo(replica: string, choice: { readonly stays: boolean }): void;
  /** See `Link.flowedMs`. */
  flowedMs(replica: string): number;
}

/** The limits of one attempt. */
export interface Terms {
  readonly timeoutMs: number;
  /** See `Client.request`. */
  readonly stretch: number;
  /** For a renewal: when the get of its value began. */
  readonly readMs?: number | undefined;
  /** Counts the second requests of a write that may take effect, whatever the first one says. */
  readonly seconds?: { openCount: number };
}

interface Flight {
  readonly request: Request;
  readonly terms: Terms;
  readonly done: Done;
  readonly isWrite: boolean;
  readonly endMs: number;
  sentMs: number;
  /** The coordinator, and then those that were asked second. Empty while the request is held back. */
  asked: readonly string[];
  isStranded: boolean;
}

const STEERED: ReadonlySet<Request["op"]> = new Set(
  ["get", "get_many", "scan", "put", "put_many", "delete", "increment", "txn", "register"] as const,
);
const STAND_IN = { op: "status", brief: true } as const;
const NONE: readonly string[] = [];

/** After a request has waited this long, any client turns to another replica, whatever may still happen at the first. */
const STALE_MS = 2500;

const HELD: Failure = {
  code: "timeout",
  message: "the write was not sent, because an earlier write of its key still waits for a slow replica",
  definite: true,
};
const REREAD: Failure = { code: "conflict", message: "the coordinator has changed since the value was read" };

export class Steering {
  readonly own: OwnWrites;
  readonly #caller: Steered;
  readonly #lateness = new Lateness();
  /** In the order in which they were sent. */
  readonly #flights = new PassingMap<Flight, Flight>();
  #held: Flight[] = [];
  /** The keys of the writes that are stranded or held back. Keyspaces are not told apart, since one has two names. */
  readonly #blocked = new Set<string>();
  /** The replicas that have a second request, and the last one that got one. */
  readonly #trying = new Set<string>();
  #lastTried = "";
  #stopTick: (() => void) | undefined;
  /** The end of the last stall of this process, for which no replica is to blame. */
  #stalledMs = -Infinity;
  /** When the latest eventual write that has succeeded was sent. */
  #writtenMs = -Infinity;

  constructor(caller: Steered) {
    this.#caller = caller;
    this.own = new OwnWrites(() => caller.candidates.length);
  }

  /** Like `Caller.send`. */
  send(request: Request, terms: Terms, done: Done): void {
    if (!STEERED.has(request.op)) return this.#caller.send(request, terms.timeoutMs, done, terms.stretch);
    const nowMs = this.#caller.clock.nowMs();
    const endMs = nowMs + terms.timeoutMs;
    const flight = {
      request,
      terms,
      done,
      isWrite: isWrite(request),
      endMs,
      sentMs: nowMs,
      asked: NONE,
      isStranded: false,
    };
    this.#lateness.onSent(nowMs, callsIn(request));
    this.#admit(nowMs, flight);
    this.#tickLater(nowMs);
  }

  /** Stops the timer for good. */
  close(): void {
    this.#stopTick?.();
    this.#stopTick = () => {};
  }

  #admit(nowMs: number, flight: Flight): void {
    const { request, terms } = flight;
    if (!flight.isWrite) {
      return this.#fly(
        nowMs,
        flight,
        this.own.hasLeftLately(nowMs) ? this.own.overlapping(nowMs, request) : request,
      );
    }
    const isBlocked = this.#blocked.size > 0 && keysOf(request).some((key) => this.#blocked.has(key));
    const session = "once" in request ? undefined : this.own.sessionAt(nowMs);
    if (request.op === "put_many" && (isBlocked || session !== undefined)) {
      return this.#sendEach(request, flight);
    }
    if (isBlocked) {
      this.#held.push(flight);
      return this.#block(flight);
    }
    // Only the coordinator of a delete is sure to refuse a renewal that would undo it.
    if (request.op === "put" && request.renews && this.own.hasLeftSince(terms.readMs ?? Infinity)) {
      return flight.done({ result: fail(REREAD), replica: "" });
    }
    this.#fly(nowMs, flight, session === undefined ? request : withSession(request, session));
  }

  #sendEach(request: PutManyRequest, { terms, done }: Flight): void {
    let failedAt: string | undefined;
    sendEachPut(request, (put, then) =>
      this.send(put, terms, ({ result, replica }) => {
        if (!result.ok) failedAt ??= replica;
        then(result);
      }), (result) => done({ result, replica: failedAt ?? this.#caller.candidates[0]! }));
  }

  #fly(nowMs: number, flight: Flight, sent: Request): void {
    const { clock, candidates } = this.#caller;
    flight.sentMs = nowMs;
    flight.asked = [candidates[0]!];
    this.#flights.set(flight, flight);
    // Some time is kept for the read at its own level.
    const share = sent === flight.request || flight.isWrite ? 1 : 3 / 4;
    this.#caller.send(sent, Math.max(1, Math.round(share * (flight.endMs - nowMs))), (outcome) => {
      const [{ result }, endedMs] = [outcome, clock.nowMs()];
      if (flight.isStranded) this.#lateness.onStranded(flight.asked[0]!, endedMs - nowMs);
      if (!this.#flights.has(flight)) return;
      // The program has not asked for a higher level or a session, so they must not make its call fail.
      if (
        sent !== flight.request && !flight.isStranded &&
        failuresIn(result).some((each) => isRefusalOfAddition(each, flight))
      ) {
        return this.#fly(endedMs, flight, flight.request);
      }
      if (!flight.isStranded) this.#lateness.onAnswer(sent.op, endedMs - nowMs);
      this.#end(endedMs, flight, sent, outcome);
    }, flight.terms.stretch);
  }

  #end(nowMs: number, flight: Flight, sent: Request, outcome: Outcome): void {
    const { result } = outcome;
    this.#flights.delete(flight);
    if (result.ok && !isRepeatable(flight)) this.#writtenMs = Math.max(this.#writtenMs, flight.sentMs);
    if (result.ok && flight.isWrite) this.own.onWritten(nowMs, sent, result.value);
    else if (result.ok) this.own.onRead(sent, result.value);
    if (flight.isStranded && flight.isWrite) {
      if (result.ok) this.own.onLeft(nowMs);
      const mayRun = !isRepeatable(flight) && isUnheard(outcome) && nowMs - flight.sentMs < STALE_MS;
      if (mayRun) this.#failBehind(flight, outcome);
      this.#release(nowMs);
    }
    if (result.ok && "once" in sent && "receipt" in result.value) {
      this.#lateness.onLeader(result.value.receipt.keyspace, result.value.receipt.coordinator);
    }
    flight.done(outcome);
  }

  /** The writes that wait for this one end as they would have ended behind it, on its connection. */
  #failBehind({ request }: Flight, outcome: Outcome): void {
    const keys = new Set(keysOf(request));
    const behind = new Set(this.#held.filter((each) => keysOf(each.request).some((key) => keys.has(key))));
    this.#held = this.#held.filter((each) => !behind.has(each));
    for (const { done } of behind) done(outcome);
  }

  #block({ request }: Flight): void {
    for (const key of keysOf(request)) this.#blocked.add(key);
  }

  /** Sends the writes that need not be held back any longer, and ends those whose time is over. */
  #release(nowMs: number): void {
    this.#blocked.clear();
    for (const [flight] of this.#flights) if (flight.isStranded && flight.isWrite) this.#block(flight);
    for (const flight of this.#held.splice(0)) {
      if (nowMs < flight.endMs) this.#admit(nowMs, flight);
      else flight.done({ result: fail(HELD), replica: "" });
    }
  }

  #tickLater(scheduledMs: number): void {
    if (this.#stopTick !== undefined || this.#flights.size === 0) return;
    const { clock } = this.#caller;
    this.#stopTick = clock.after(TICK_MS, () => {
      const nowMs = clock.nowMs();
      this.#stopTick = undefined;
      if (nowMs - scheduledMs > 2 * TICK_MS_MAX) this.#stalledMs = nowMs;
      if (this.#held.some(({ endMs }) => nowMs >= endMs)) this.#release(nowMs);
      if (this.own.hasLeftLately(nowMs)) this.#fetchStranded(nowMs);
      if (this.#lateness.hasSaved) this.#lookForLate(nowMs);
      this.#tickLater(nowMs);
    }, { isIdle: true });
  }

  /** Sends at most one second request. */
  #lookForLate(nowMs: number): void {
    const [coordinator = "", ...others] = this.#caller.candidates;
    const silentMs = nowMs - Math.max(this.#stalledMs, this.#caller.flowedMs(coordinator));
    const after = others.indexOf(this.#lastTried) + 1;
    const free = [...others.slice(after), ...others.slice(0, after)].filter((id) => !this.#trying.has(id));
    const written = new Set<string>();
    let mayLeave: boolean | undefined;
    for (const [flight] of this.#flights) {
      const { request, asked, isStranded, sentMs } = flight;
      if (isStranded || asked[0] !== coordinator) continue;
      const waitedMs = Math.min(silentMs, nowMs - sentMs);
      if (waitedMs < this.#lateness.leastMs || !(mayLeave ??= this.#mayLeave(nowMs))) return;
      // A write must not overtake an earlier one of its key.
      const keys = "once" in request ? keysOf(request) : NONE;
      const isBehind = keys.some((key) => written.has(key));
      for (const key of keys) written.add(key);
      if (isBehind) continue;
      // A stand-in wins even if all replicas are slow, so a read is the better test.
      if (!isRepeatable(flight) && this.#hasWaitingRead(nowMs)) continue;
      // If later writes succeed, this one waits for another replica of its key.
      if (!isRepeatable(flight) && sentMs < this.#writtenMs) continue;
      const second = this.#lateness.bestOf(
        free.filter((id) => !asked.includes(id)),
        nowMs,
        request.op,
        waitedMs,
      );
      if (second !== undefined && this.#lateness.takeSecond(request.op, waitedMs)) {
        return this.#try(nowMs, flight, second);
      }
    }
  }

  #mayLeave(nowMs: number): boolean {
    for (const [flight] of this.#flights) {
      if (!isRepeatable(flight) && this.own.mayBeWeak(flight.request)) return false;
    }
    return this.own.mayLeave(nowMs);
  }

  #hasWaitingRead(nowMs: number): boolean {
    for (const [{ isWrite, isStranded, sentMs }] of this.#flights) {
      if (!isWrite && !isStranded) return nowMs - sentMs >= LATE_MS_MIN / 2;
    }
    return false;
  }

  #try(askedMs: number, flight: Flight, replica: string): void {
    mark("steering: a second replica asked");
    this.#trying.add(this.#lastTried = replica);
    this.#askSecond(askedMs, flight, replica, (nowMs, hasWon) => {
      this.#trying.delete(replica);
      const isBetter = hasWon && flight.asked[0] === this.#caller.candidates[0] && this.#mayLeave(nowMs);
      if (!isBetter) return;
      if (2 * (nowMs - askedMs) < nowMs - flight.sentMs) this.#turnTo(nowMs, replica, flight);
      // The time may have gone into a handshake.
      else flight.asked = flight.asked.filter((id) => id !== replica);
    });
  }

  #askSecond(
    askedMs: number,
    flight: Flight,
    replica: string,
    then?: (nowMs: number, hasWon: boolean) => void,
  ): void {
    const sent = isRepeatable(flight) ? this.own.overlapping(askedMs, flight.request) : STAND_IN;
    const seconds = "once" in sent ? flight.terms.seconds : undefined;
    if (seconds) seconds.openCount++;
    flight.asked = [...flight.asked, replica];
    this.#caller.sendTo(replica, sent, Math.max(1, Math.round(flight.endMs - askedMs)), (outcome) => {
      const nowMs = this.#caller.clock.nowMs();
      if (seconds && !outcome.result.ok && isDefinite(outcome.result.failure)) seconds.openCount--;
      const hasWon = this.#flights.has(flight) && isGood(outcome);
      then?.(nowMs, hasWon);
      if (!hasWon || sent === STAND_IN) return;
      // The coordinator may not have applied a write that has taken another way.
      if (flight.isWrite) this.own.onLeft(nowMs);
      this.#end(nowMs, flight, sent, outcome);
    });
  }

  #turnTo(nowMs: number, replica: string, winner: Flight): void {
    mark("steering: a slow coordinator left");
    const former = winner.asked[0]!;
    this.#lateness.onLeft(nowMs, former);
    this.#lateness.onStranded(former, nowMs - winner.sentMs);
    this.own.onLeft(nowMs);
    this.#caller.turnTo(replica, { stays: false });
    for (const [flight] of this.#flights) {
      flight.isStranded ||= flight.asked[0] === former;
      if (flight.isStranded && flight.isWrite) this.#block(flight);
    }
  }

  /** Sends stranded requests to the present coordinator once they are late. Writes keep their order. */
  #fetchStranded(nowMs: number): void {
    const coordinator = this.#caller.candidates[0]!;
    let hasEarlierWrite = false;
    for (const [flight] of this.#flights) {
      const { request, asked, isStranded, isWrite, sentMs } = flight;
      if (!isStranded) continue;
      this.#lateness.onStranded(asked[0]!, nowMs - sentMs);
      if (!isRepeatable(flight) || asked.includes(coordinator) || isWrite && hasEarlierWrite) continue;
      if (this.#lateness.isLate(request.op, nowMs - sentMs)) this.#askSecond(nowMs, flight, coordinator);
      else hasEarlierWrite ||= isWrite;
    }
  }
}

function callsIn(request: Request): number {
  if (request.op === "put_many") return request.entries.length;
  return request.op === "get_many"
    ? request.keys.length
    : request.op === "txn"
    ? request.then.length || 1
    : 1;
}

function isRepeatable({ isWrite, request }: Flight): boolean {
  return !isWrite || "once" in request;
}

/** Whether a second answer is as good as any that the coordinator may give. */
function isGood({ result }: Outcome): boolean {
  if (!result.ok) {
    return ["not_found", "conflict"].includes(result.failure.code) && !result.failure.maybe_stale;
  }
  const reply = result.value;
  if (reply.kind === "values") return failuresIn(result).length === 0;
  if (reply.kind !== "status") return !("receipt" in reply && reply.receipt.maybe_stale);
  const { ready, recovering, peers } = reply.status;
  return ready && !recovering && 2 * peers.filter(({ alive }) => alive).length >= peers.length;
}

/** Also those of single keys. */
function failuresIn(result: Outcome["result"]): Failure[] {
  if (!result.ok) return [result.failure];
  if (result.value.kind === "answers") {
    return result.value.answers.flatMap((each) => typeof each === "number" || each.ok ? [] : each.failure);
  }
  const values = result.value.kind === "values" ? result.value.values : [];
  return values.filter((value) => typeof value === "object" && value !== null);
}

/** Whether a write has ended without a word from its replica. */
function isUnheard({ result }: Outcome): boolean {
  return failuresIn(result).some((failure) => !isDefinite(failure) && failure.coordinator === undefined);
}

function isRefusalOfAddition({ code }: Failure, { isWrite }: Flight): boolean {
  return code === "malformed_request" || !isWrite && ["unavailable", "no_leader", "timeout"].includes(code);
}

/** The request may come from a program without type checks. */
function keysOf(request: Request): string[] {
  if (request.op === "put_many") return request.entries.map(([key]) => String(key));
  const parts = request.op === "txn" ? [request.if, request.then, request.else].flat() : [request];
  return parts.map((part) => String((part as { readonly key?: unknown })?.key));
}

function withSession(request: Request, session: string): Request {
  if (request.op !== "put" && request.op !== "delete") return request;
  const token = new SessionToken(request.session ?? "");
  token.add(session);
  return { ...request, session: token.token };
}
