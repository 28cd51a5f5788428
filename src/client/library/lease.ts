/** Keeps a key of a strong keyspace alive, by writing it again before it expires. @module */
import type { Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Reply } from "../../protocol/reply.ts";
import type { Condition, Operation, WireKey } from "../../protocol/request.ts";
import { wrongField } from "../../protocol/fields.ts";
import { onAbort } from "../abort.ts";
import { pause } from "../clock.ts";
import { type Calls, isTemporary } from "./calls.ts";
import type { OnceWrites } from "./once_writes.ts";
import { QuartetError } from "./quartet_error.ts";

/** A renewal begins when this part of the time to live has passed. */
const RENEWAL_PART = 1 / 3;

/** A replica gets this part of the time to live for its answer, before another one is asked. */
const ATTEMPT_PART = 1 / 4;

/** The pause after a renewal has failed, although there is time left. */
const RETRY_MS = 50;

/** The longest time to live of a lease, and the longest limit of a wait for a lock. */
export const DAY_MS = 86_400_000;

/** Checks the time to live of a lease, and supplies the default. Throws `QuartetError`. */
export function leaseTtlMs(ttlMs: number = 10_000): number {
  if (Number.isInteger(ttlMs) && ttlMs >= 100 && ttlMs <= DAY_MS) return ttlMs;
  throw new QuartetError(wrongField("ttl_ms", ttlMs, `milliseconds from 100 to ${DAY_MS} (one day)`));
}

/** A key that exists for as long as this program renews it. */
export interface Lease extends AsyncDisposable {
  readonly key: WireKey;
  /**
   * Aborted when the key may have expired, by this machine's monotonic clock and counted from the sending of the last
   * successful renewal. Also aborted when the key is found deleted, by `release`, and when the client is closed.
   */
  readonly signal: AbortSignal;
  /** For the `if` of a transaction, which then writes only while the key is there. */
  readonly condition: Condition;
  /** Stops renewing, and deletes the key. False if it was lost before, or is left to expire. */
  release(): Promise<boolean>;
}

/** Where a lease is kept. Its requests do not wait behind other calls of the client. */
export interface LeasePlace {
  readonly calls: Calls;
  readonly writes: OnceWrites;
  readonly keyspace: string | undefined;
}

/** The key of a lease, and how to know that it is still this one. */
export interface LeaseTerms {
  readonly condition: Condition;
  readonly ttlMs: number;
}

export class RenewedKey implements Lease {
  readonly key: WireKey;
  readonly condition: Condition;
  /** What the next write stores. */
  value = "";
  readonly #place: LeasePlace;
  readonly #ttlMs: number;
  readonly #end = new AbortController();
  /** The key exists at least until then. */
  #safeUntilMs = Infinity;
  #stopTimers: () => void = () => {};

  constructor(place: LeasePlace, { condition, ttlMs }: LeaseTerms) {
    this.key = condition.key;
    this.condition = condition;
    this.#place = place;
    this.#ttlMs = ttlMs;
  }

  get signal(): AbortSignal {
    // After a pause of the process, the program may run before the timer.
    if (this.#place.calls.clock.nowMs() >= this.#safeUntilMs) this.#expire();
    return this.#end.signal;
  }

  /** Creates the key, and begins to renew it. Resolves to the stamp of the write. Throws `QuartetError`. */
  async begin(timeoutMs: number, signal: AbortSignal | undefined): Promise<number> {
    const stamp = await this.#write([], Math.min(timeoutMs, this.#ttlMs), signal);
    if (typeof stamp !== "number") throw new QuartetError(stamp);
    const stopListening = onAbort(this.#place.calls.closed, () => this.#lose("the client was closed"));
    onAbort(this.#end.signal, stopListening);
    return stamp;
  }

  /** Writes the key again, until that succeeds. Resolves to the stamp; undefined if the lease has ended. */
  async renew(): Promise<number | undefined> {
    const { clock } = this.#place.calls;
    while (!this.signal.aborted) {
      const stamp = await this.#write([this.condition], this.#safeUntilMs - clock.nowMs(), this.#end.signal);
      if (typeof stamp === "number") return this.signal.aborted ? undefined : stamp;
      if (!isTemporary(stamp) && stamp.code !== "session_expired") this.#lose(stamp.message);
      else if (!this.signal.aborted) await pause(clock, RETRY_MS);
    }
    return undefined;
  }

  async release(): Promise<boolean> {
    // The key may belong to a later lease by now.
    if (this.signal.aborted) return false;
    this.#lose("it was released");
    const leftMs = this.#safeUntilMs - this.#place.calls.clock.nowMs();
    const result = await this.delete(leftMs, undefined);
    return result.ok && result.value.kind === "transacted" && result.value.succeeded;
  }

  /** Deletes the key if it meets the condition, even if the lease has ended or has never begun. */
  delete(timeoutMs: number, signal: AbortSignal | undefined): Promise<Result<Reply, Failure>> {
    return this.#transact([this.condition], { op: "delete", key: this.key }, timeoutMs, signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.release();
  }

  async #write(
    conditions: readonly Condition[],
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<number | Failure> {
    const sentMs = this.#place.calls.clock.nowMs();
    const put = { op: "put", key: this.key, value: this.value, ttl_ms: this.#ttlMs } as const;
    const result = await this.#transact(conditions, put, timeoutMs, signal);
    if (!result.ok) return result.failure;
    const stamp = result.value.kind === "transacted" ? result.value.results[0]?.version?.stamp : undefined;
    if (stamp === undefined) return { code: "conflict", message: "it has expired, or was deleted" };
    if (!this.signal.aborted) this.#onWritten(sentMs);
    return stamp;
  }

  #onWritten(sentMs: number): void {
    const { clock } = this.#place.calls;
    const after = (part: number, run: () => void): () => void =>
      clock.after(Math.max(0, sentMs + part * this.#ttlMs - clock.nowMs()), run);
    this.#stopTimers();
    this.#safeUntilMs = sentMs + this.#ttlMs;
    const timers = [after(RENEWAL_PART, () => void this.renew()), after(1, () => this.#expire())];
    this.#stopTimers = () => timers.forEach((cancel) => cancel());
  }

  #transact(
    conditions: readonly Condition[],
    operation: Operation,
    leftMs: number,
    signal: AbortSignal | undefined,
  ): Promise<Result<Reply, Failure>> {
    const { calls, writes, keyspace } = this.#place;
    const limits = calls.begin({ timeout_ms: Math.max(1, Math.min(leftMs, calls.timeoutOf({}))), signal });
    const attemptMs = Math.min(limits.attemptMs, Math.ceil(ATTEMPT_PART * this.#ttlMs));
    const request = { op: "txn", keyspace, if: conditions, then: [operation], else: [] } as const;
    return writes.send(request, { ...limits, attemptMs }, undefined);
  }

  #expire(): void {
    this.#lose(`no renewal has succeeded for ${this.#ttlMs} ms`);
  }

  #lose(reason: string): void {
    if (this.#end.signal.aborted) return;
    this.#stopTimers();
    this.#end.abort(new Error(`the key ${JSON.stringify(this.key)} is no longer kept: ${reason}`));
  }
}
