/**
 * Times the *leases* of a strong keyspace on the monotonic clock. A lease is a value whose writer relies on its whole
 * time to live, such as the key of a lock. It must not expire early when the wall clocks step forward (HAZARD H34).
 *
 * Each member counts the time to live from the moment at which it applies the write. That is after the holder has sent
 * the write, so whichever member leads, the lease lasts at least as long as its holder believes.
 *
 * A member may apply a write long after it was made, or find a lock in its state after a start or a snapshot. It then
 * does not know the age of the write. So no lease lasts more than `clock_skew_max_ms` beyond its expiry time on the
 * *steady clock*: the wall clock without the forward steps that it has made since that start or snapshot.
 *
 * These times are no part of the replicated state. They only delay the leader's `expire` entry, so all members still
 * apply each entry alike.
 * @module
 */
import type { ByteString } from "../../../base/bytes.ts";
import type { LogEntry } from "../../../consensus/messages.ts";
import type { Command, StoredValue } from "../../../messages/command.ts";
import { isInRange } from "../../../placement/store_pages.ts";
import type { KeyRange } from "../../../ports.ts";
import type { Operation, WireKey } from "../../../protocol/request.ts";
import { type Stamp, wallMsOf } from "../../../versions/stamp.ts";
import type { Core } from "../../core/core.ts";

/** Matches the key of a lock's holder or waiter (`client/library/lock_line.ts`), which is always a lease. */
const LOCK_KEY = /^lock\/.*\/~\d{16}(@|$)/s;

export function isLockKey(key: WireKey): boolean {
  return LOCK_KEY.test(String(key));
}

type Expiring = Pick<StoredValue, "stamp" | "expires">;

/** Whether the value of a key must not expire yet. */
export type IsHeld = (key: WireKey, value: Expiring) => boolean;

/** The write of a lease. */
export interface LeaseWrite {
  readonly key: WireKey;
  readonly stamp: Stamp;
  readonly expires: number;
  readonly leaseMs: number;
  /** The stamp of the lease's first write, which tells it from other leases of the key. */
  readonly leaseStamp: Stamp;
}

/** Whether `leasesIn` may find any. It allocates nothing, and so is cheap enough for a search of the log. */
export function writesLease(command: Command | undefined): boolean {
  return command?.op === "txn" && (command.then.some(isLeasePut) || command.else.some(isLeasePut));
}

function isLeasePut(operation: Operation): boolean {
  return operation.op === "put" && operation.lease_ms !== undefined;
}

/** The leases that a command writes in either of its branches. */
export function leasesIn(command: Command | undefined): LeaseWrite[] {
  if (command?.op !== "txn") return [];
  const { stamp } = command;
  return [...command.then, ...command.else].flatMap((put) => {
    if (put.op !== "put" || put.lease_ms === undefined || put.expires === undefined) return [];
    return {
      key: put.key,
      stamp,
      expires: put.expires,
      leaseMs: put.lease_ms,
      leaseStamp: put.lease_stamp ?? stamp,
    };
  });
}

interface Held {
  readonly storeKey: ByteString;
  /** The monotonic time before which the lease must not expire. */
  readonly endMs: number;
  readonly leaseStamp: Stamp;
}

/** The leases in one state. */
export class HeldLeases {
  readonly #core: Pick<Core, "queue" | "config">;
  readonly #held = new Map<WireKey, Held>();
  #begunMs = 0;
  /** The wall clock minus the monotonic clock, at `#begunMs`. */
  #firstOffsetMs = 0;
  /** The steady clock minus the monotonic clock. */
  #offsetMs = 0;

  constructor(core: Pick<Core, "queue" | "config">) {
    this.#core = core;
    this.begin();
  }

  /** Sets the steady clock by the wall clock. Call this again in the replica's first step, which first has the time. */
  begin(): void {
    const { wallMs, monotonicMs } = this.#core.queue.now;
    this.#begunMs = monotonicMs;
    this.#firstOffsetMs = wallMs - monotonicMs;
    this.#offsetMs = this.#firstOffsetMs;
  }

  /** The leases in the log whose time may not be over after a restart. */
  foundIn(entries: readonly LogEntry<Command>[]): LeaseWrite[] {
    const leases = entries.flatMap(({ command }) => leasesIn(command));
    return leases.filter(({ expires }) => this.#latestEndMs(expires, this.#offsetMs) > this.#begunMs);
  }

  /** Starts the time of a lease that has just been applied. */
  add({ key, expires, leaseMs, leaseStamp }: LeaseWrite, storeKey: ByteString): void {
    const { wallMs, monotonicMs } = this.#core.queue.now;
    // Follow a forward step once the log has a lease from after it, because all later leases are from after it too.
    // Otherwise the steady clock would stay behind for good, and limit nothing.
    const writtenOffsetMs = expires - leaseMs - monotonicMs;
    this.#offsetMs = Math.min(wallMs - monotonicMs, Math.max(this.#offsetMs, writtenOffsetMs));
    const endMs = Math.min(monotonicMs + leaseMs, this.#latestEndMs(expires, this.#offsetMs));
    this.#held.set(key, { storeKey, endMs, leaseStamp });
  }

  /** Forgets the lease of a key that has changed, if it had one. */
  delete(key: WireKey): void {
    if (this.#held.size > 0) this.#held.delete(key);
  }

  /** Forgets the leases of a range that was deleted. Looks at all leases, and so is only for large ranges. */
  deleteRange(range: KeyRange): void {
    for (const [key, { storeKey }] of this.#held) if (isInRange(range, storeKey)) this.#held.delete(key);
  }

  /** The `leaseStamp` of the key's lease; undefined if it has none, or this member has not seen its last write. */
  leaseStampOf(key: WireKey): Stamp | undefined {
    return this.#held.get(key)?.leaseStamp;
  }

  /** How long a value must not expire yet, whatever the wall clocks show; 0 if it is no lease, or its time is over. */
  leftMs(key: WireKey, value: Expiring | undefined): number {
    const endMs = this.#held.get(key)?.endMs ?? this.#foundEndMs(key, value);
    return Math.max(0, endMs - this.#core.queue.now.monotonicMs);
  }

  /** Tells which values of the present state must not expire at this moment, also after the state has changed. */
  freeze(): IsHeld {
    const { monotonicMs } = this.#core.queue.now;
    const held = new Map(this.#held);
    return (key, value) => (held.get(key)?.endMs ?? this.#foundEndMs(key, value)) > monotonicMs;
  }

  /** The end of a value whose write this member has not seen. Only a lock can then be told from other values. */
  #foundEndMs(key: WireKey, value: Expiring | undefined): number {
    if (value?.expires === undefined || !isLockKey(key)) return -Infinity;
    // Count from the stamp if that is later than the clock was. Otherwise a start with a clock that is far behind would
    // keep the lock for that much longer, even after the clock is corrected.
    const offsetMs = Math.max(this.#firstOffsetMs, wallMsOf(value.stamp) - this.#begunMs);
    return this.#latestEndMs(value.expires, offsetMs);
  }

  /** The monotonic time at which a clock with this offset has passed `expires` by `clock_skew_max_ms`. */
  #latestEndMs(expires: number, offsetMs: number): number {
    return expires + this.#core.config.settings.clockSkewMaxMs - offsetMs;
  }
}
