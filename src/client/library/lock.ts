/**
 * Locks, from keys that expire, transactions and watches.
 *
 * Each contender keeps a key `lock/NAME/ID` alive. The stamp with which the key was created is its place in the line;
 * renewals change the stamp, and so store that place as the value. The first in line has the lock. Each other
 * contender watches the key before its own, so a release wakes one of them, and nobody is overtaken.
 *
 * A key that is gone never returns, because renewals are conditional and ids are not used again. So once a contender
 * has seen nobody before it, nobody else has the lock for as long as its own key exists.
 * @module
 */
import type { Failure } from "../../protocol/failure.ts";
import { WATCH_MS_DEFAULT } from "../../protocol/limits.ts";
import type { PageEntry } from "../../protocol/reply.ts";
import { onAbort, unlessAborted } from "../abort.ts";
import { pause } from "../clock.ts";
import { scanPages } from "../pages.ts";
import { watchKeys } from "../watch.ts";
import { aborted, type CallOptions, CLOSED, isTemporary } from "./calls.ts";
import { watchPorts } from "./changes.ts";
import { type Lease, type LeasePlace, RenewedKey } from "./lease.ts";
import { orThrow, QuartetError } from "./quartet_error.ts";

/** The pause after a request has failed temporarily. */
const RETRY_MS = 100;

/** How long a caller that gives up waits for its key to be deleted. */
const LEAVE_MS = 400;

/** A lock that this program holds. */
export interface Lock extends Lease {
  /** The stamp of the acquisition. It is greater than that of every earlier holder. */
  readonly fencing: number;
}

/** Options of a lock. */
export interface LockOptions {
  /** How long the lock outlives a holder that has died, in milliseconds. The default is 10,000. */
  readonly ttl_ms?: number;
  /** The same time as a duration, such as "30s". */
  readonly ttl?: string;
  /** The longest wait for the lock, in milliseconds. By default there is no limit. */
  readonly timeout_ms?: number;
  /** Ends the wait. It has no effect on a lock that is held. */
  readonly signal?: AbortSignal;
}

/** Waits for a lock. Throws `QuartetError`. */
export async function acquire(
  place: LeasePlace,
  name: string,
  { ttlMs, timeout_ms, signal }: CallOptions & { readonly ttlMs: number },
): Promise<Lock> {
  const { clock, closed } = place.calls;
  const wait = new AbortController();
  let cause = "others hold it, or wait for it";
  const giveUp = (failure: Failure): void => wait.abort(new QuartetError(failure));
  const onTimeout = (): void => {
    const message = `the lock ${JSON.stringify(name)} was not acquired within ${timeout_ms} ms: ${cause}`;
    giveUp({ code: "timeout", message, definite: true });
  };
  const stops = [
    onAbort(signal, () => giveUp(aborted(signal!))),
    onAbort(closed, () => giveUp(CLOSED)),
    timeout_ms === undefined ? () => {} : clock.after(timeout_ms, onTimeout),
  ];
  let contender: Contender | undefined;
  try {
    while (!wait.signal.aborted) {
      try {
        // A write that has failed may have left its key in the line, where it would stay for a whole time to live.
        await contender?.withdraw(wait.signal);
        contender = new Contender(place, `lock/${name}/`, ttlMs);
        const lock = await contender.contend(wait.signal);
        if (lock !== undefined) return lock;
      } catch (error) {
        if (wait.signal.aborted) break;
        if (!(error instanceof QuartetError && mayPass(error.failure))) throw error;
        cause = error.message;
        await pause(clock, RETRY_MS);
      }
    }
    throw wait.signal.reason;
  } finally {
    for (const stop of stops) stop();
  }
}

/** One place in the line for a lock. */
class Contender {
  readonly #place: LeasePlace;
  readonly #prefix: string;
  readonly #ttlMs: number;
  readonly #lease: RenewedKey;
  /** Aborted when the caller gives up, or the lease is lost. */
  readonly #end = new AbortController();
  #leader: string | undefined;

  constructor(place: LeasePlace, prefix: string, ttlMs: number) {
    this.#place = place;
    this.#prefix = prefix;
    this.#ttlMs = ttlMs;
    const key = prefix + place.calls.clock.uniqueName();
    this.#lease = new RenewedKey(place, { condition: { key, exists: true }, ttlMs });
  }

  /** Resolves to the lock; undefined if the signal was aborted or the place was lost. */
  async contend(signal: AbortSignal): Promise<Lock | undefined> {
    const lease = this.#lease;
    // Without the signal, because an aborted write would leave a key in the line until it expires.
    const begun = lease.begin(Infinity, undefined);
    const ticket = await unlessAborted(begun, signal);
    if (ticket === undefined) return void begun.then(() => lease.release(), () => {});
    lease.value = String(ticket);
    const stops = [signal, lease.signal].map((each) => onAbort(each, () => this.#end.abort()));
    let fencing: number | undefined;
    try {
      for (let key; (key = await this.#ahead(ticket)) !== undefined;) {
        await this.#untilGone(key);
      }
      if (!this.#end.signal.aborted) fencing = await unlessAborted(lease.renew(), signal);
    } finally {
      for (const stop of stops) stop();
      if (fencing === undefined) await this.#leave();
    }
    return fencing === undefined ? undefined : Object.assign(lease, { fencing });
  }

  /** Releases the key, but does not keep the caller waiting if the cluster does not answer. */
  #leave(): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.#place.calls.clock.after(LEAVE_MS, resolve);
      this.#lease.release().then(() => resolve(cancel()));
    });
  }

  /** Deletes the key after `contend` has ended without the lock. Throws `QuartetError`. */
  async withdraw(signal: AbortSignal): Promise<void> {
    const result = await this.#lease.delete(Infinity, signal);
    if (!result.ok) throw new QuartetError(result.failure);
  }

  /** The key of the contender just before this one; undefined if there is none, or the wait has ended. */
  async #ahead(ticket: number): Promise<string | undefined> {
    const { calls, keyspace } = this.#place;
    const { signal } = this.#end;
    let nearest: PageEntry | undefined;
    const pages = scanPages(async (after) => {
      const request = { op: "scan", keyspace, prefix: this.#prefix, after, level: "LINEARIZABLE" } as const;
      for (;;) {
        const result = await calls.send(request, calls.begin({ signal }));
        if (signal.aborted || result.ok || !isTemporary(result.failure)) return result;
      }
    });
    for await (const page of pages) {
      if (signal.aborted) return undefined;
      const { entries, coordinator } = orThrow(page);
      for (const entry of entries) {
        // Keys with a further slash belong to locks with longer names.
        const isAhead = !String(entry.key).includes("/", this.#prefix.length) && ticketOf(entry) < ticket;
        if (isAhead && (nearest === undefined || ticketOf(entry) > ticketOf(nearest))) nearest = entry;
      }
      this.#leader = coordinator;
    }
    return nearest && String(nearest.key);
  }

  async #untilGone(key: string): Promise<void> {
    const { calls, keyspace } = this.#place;
    // Followers learn of a release only with the next message of the leader.
    const own = calls.apart(this.#leader);
    // A replica that has stopped answering is noticed only when this time is over.
    const waitMs = Math.min(WATCH_MS_DEFAULT, this.#ttlMs);
    const batches = watchKeys(watchPorts(own), {
      keyspace,
      key,
      after: "0",
      waitMs,
      signal: this.#end.signal,
    });
    for (;;) {
      const { done, value } = await batches.next();
      if (done && value !== undefined) throw new QuartetError(value);
      if (done) return;
      const { changes, isReset, isStale } = value;
      if (isReset && changes.length === 0 || changes.some(({ value }) => value === undefined)) return;
      // A replica without a leader learns nothing new.
      if (isStale) own.turnAway();
    }
  }
}

function ticketOf({ value, version }: PageEntry): number {
  return value === "" ? version!.stamp : Number(value);
}

function mayPass(failure: Failure): boolean {
  return isTemporary(failure) || failure.code === "session_expired";
}
