/**
 * Gives each write to a strong keyspace a unique id (`once`), so that a retried write is applied at most
 * once. The client registers before its first write to a keyspace, which also reveals the keyspace's mode,
 * because eventual keyspaces refuse the registration.
 * @module
 */
import type { Result } from "../../base/failure.ts";
import type { Failure } from "../../protocol/failure.ts";
import type { Level } from "../../protocol/level.ts";
import { ONCE_OUTCOMES_MAX } from "../../protocol/limits.ts";
import { OnceWindow } from "../../protocol/once_window.ts";
import type { Reply } from "../../protocol/reply.ts";
import {
  type IncrementRequest,
  isWrite,
  type KeyRequest,
  type TransactionRequest,
} from "../../protocol/request.ts";
import type { Calls, Limits } from "./calls.ts";

/**
 * A keyspace remembers a limited number of clients. A client that has not written for this time may have been
 * forgotten, and so registers again under a new name.
 */
const IDLE_MS_MAX = 60_000;

/** A put, a delete, an increment or a transaction. */
export type WriteRequest = Exclude<KeyRequest, { op: "get" }> | IncrementRequest | TransactionRequest;

/** The registration of this client with one keyspace. */
interface Registration {
  readonly window: OnceWindow;
  /** Undefined until a registration has succeeded, or was refused because the keyspace is eventual. */
  isStrong: boolean | undefined;
  usedMs: number;
}

/** Sends writes so that each write happens at most once. */
export class OnceWrites {
  readonly #calls: Calls;
  /** The registration for each keyspace. The key "" means the default keyspace. */
  readonly #registrations = new Map<string, Registration>();

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /**
   * Sends a write. In strong keyspaces the write may be repeated even while its outcome is unknown. `level`
   * is the default for eventual keyspaces.
   */
  send(request: WriteRequest, limits: Limits, level: Level | undefined): Promise<Result<Reply, Failure>> {
    return new Promise((resolve) => this.start(request, limits, level, resolve));
  }

  /** Like `send`, with a callback. */
  start(
    request: WriteRequest,
    limits: Limits,
    level: Level | undefined,
    done: (answer: Result<Reply, Failure>) => void,
  ): void {
    // A transaction that only reads may happen twice, and needs no right to write.
    if (!isWrite(request)) return this.#calls.start(request, limits, done);
    const registration = this.#registrationIn(request.keyspace ?? "");
    if (registration.isStrong === false) this.#calls.start(atLevel(request, level), limits, done);
    else void this.#sendOnce(registration, request, limits, level).then(done);
  }

  async #sendOnce(
    registration: Registration,
    request: WriteRequest,
    limits: Limits,
    level: Level | undefined,
  ): Promise<Result<Reply, Failure>> {
    const { keyspace } = request;
    const { window } = registration;
    // The sequence number is taken before the registration. Why: the window has room now, but other writes
    // may fill it in the meantime.
    const sequence = window.begin()!;
    if (registration.isStrong === undefined) {
      // If the first writes are concurrent, each of them sends a registration. Why: each write has its own
      // time limit, and registering is idempotent.
      const result = await this.#calls.send({ op: "register", keyspace, client: window.client }, limits);
      if (!result.ok && result.failure.code !== "malformed_request") {
        window.end(sequence);
        if (result.failure.code === "unknown_keyspace") this.#forget(registration, keyspace);
        return result;
      }
      registration.isStrong = result.ok;
      limits = this.#calls.remainingOf(limits);
    }
    if (!registration.isStrong) return await this.#calls.send(atLevel(request, level), limits);
    const result = await this.#calls.send({ ...request, once: window.once(sequence) }, limits);
    window.end(sequence);
    // `malformed_request` may mean that the default keyspace has changed to an eventual keyspace.
    const isForgotten = !result.ok && ["session_expired", "malformed_request"].includes(result.failure.code);
    if (isForgotten) this.#forget(registration, keyspace);
    return result;
  }

  #forget(registration: Registration, keyspace = ""): void {
    if (this.#registrations.get(keyspace) === registration) this.#registrations.delete(keyspace);
  }

  #registrationIn(keyspace: string): Registration {
    const nowMs = this.#calls.clock.nowMs();
    const known = this.#registrations.get(keyspace);
    const isUsable = known !== undefined &&
      (known.isStrong === false || nowMs - known.usedMs < IDLE_MS_MAX && !known.window.isFull);
    if (isUsable) {
      known.usedMs = nowMs;
      return known;
    }
    const window = new OnceWindow(`client/${this.#calls.clock.uniqueName()}`, ONCE_OUTCOMES_MAX / 2);
    const registration = { window, isStrong: undefined, usedMs: nowMs };
    this.#registrations.set(keyspace, registration);
    return registration;
  }
}

function atLevel(request: WriteRequest, level: Level | undefined): WriteRequest {
  return level !== undefined && request.level === undefined ? { ...request, level } : request;
}
