/**
 * Tracks the requests that the library sends for one call in progress: when, to which replicas, and at which
 * levels.
 * @module
 */
import type { Call } from "../../checker/calls/call.ts";
import type { Result } from "../../base/failure.ts";
import { type Failure, isDefinite } from "../../protocol/failure.ts";
import type { Request } from "../../protocol/request.ts";
import type { KeyRequest } from "../clients/record.ts";
import type { Sent } from "../world/sim_sockets.ts";

type Observed = Pick<Call, "releasedMs" | "sentMs" | "sentTo" | "hasFallenBack">;

export class OpenCall {
  readonly request: KeyRequest;
  readonly #sentTo = new Set<string>();
  #releasedMs = Infinity;
  #sentMs = Infinity;
  #isRaised = false;
  #hasFallenBack = false;
  #hasMetClockSkew = false;
  /** The requests that carry this call, and have neither a reply nor a definite failure. */
  readonly #unsettled = new Set<Sent>();

  constructor(request: KeyRequest) {
    this.request = request;
  }

  get observed(): Observed {
    return {
      releasedMs: this.#releasedMs,
      sentMs: this.#sentMs,
      sentTo: [...this.#sentTo],
      hasFallenBack: this.#hasFallenBack,
    };
  }

  onRelease(nowMs: number, request: Request): void {
    if (!this.#isIn(request) && !this.#isProbedBy(request)) return;
    this.#releasedMs = Math.min(this.#releasedMs, nowMs);
  }

  /** The replica of a request that may still carry out this call; undefined if there is none. */
  get unsettledAt(): string | undefined {
    return [...this.#unsettled][0]?.replica;
  }

  /** Whether a replica has refused an attempt of this call with `clock_skew`. */
  get hasMetClockSkew(): boolean {
    return this.#hasMetClockSkew;
  }

  onAnswer(sent: Sent, answer: Result<unknown, Failure>): void {
    const isSkewed = !answer.ok && answer.failure.code === "clock_skew";
    this.#hasMetClockSkew ||= isSkewed && this.#unsettled.has(sent);
    if (answer.ok || isDefinite(answer.failure)) this.#unsettled.delete(sent);
  }

  onSend(nowMs: number, sent: Sent): void {
    const { request, replica } = sent;
    if (!this.#isIn(request)) return;
    this.#unsettled.add(sent);
    this.#sentMs = Math.min(this.#sentMs, nowMs);
    this.#sentTo.add(replica);
    const isOwnLevel = "level" in request && request.level === this.request.level;
    this.#hasFallenBack ||= this.#isRaised && isOwnLevel;
    this.#isRaised ||= !isOwnLevel;
  }

  /**
   * Whether `request` is an empty transaction that the library sends to wait for a leader on behalf of this write.
   * Such a request sets `releasedMs`, the time at which the library stopped holding the write back.
   */
  #isProbedBy(request: Request): boolean {
    if (this.request.op === "get" || request.op !== "txn") return false;
    const isProbe = request.then.length === 0 && request.else.length === 0;
    return isProbe && request.if.some(({ key }) => key === this.request.key);
  }

  /**
   * Whether `request` carries this call, alone or in a batch. Equal calls cannot be told apart, so the request
   * counts for all of them. Requires: the request is for the keyspace of this call.
   */
  #isIn(request: Request): boolean {
    const { op, key } = this.request;
    const value = this.request.op === "put" ? this.request.value : undefined;
    return partsOf(request).some((part) => part.op === op && part.key === key && part.value === value);
  }
}

function partsOf(request: Request): readonly { op: string; key?: unknown; value?: string }[] {
  if (request.op === "put_many") {
    return request.entries.map(([key, value]) => ({
      op: value === undefined ? "delete" : "put",
      key,
      value,
    }));
  }
  if (request.op === "get_many") return request.keys.map((key) => ({ op: "get", key }));
  if (request.op === "txn") return request.then;
  return request.op === "get" || request.op === "put" || request.op === "delete" ? [request] : [];
}
