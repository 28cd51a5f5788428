/**
 * Times the *leases* of a strong keyspace on the monotonic clock. A lease is a value whose writer relies on its whole
 * time to live, such as the key of a lock. It must not expire early when the wall clocks step forward (HAZARD H34).
 *
 * Each member counts the time to live from the moment at which it applies the write. That is after the holder has sent
 * the write, so whichever member leads, the lease lasts at least as long as its holder believes.
 *
 * These times are no part of the replicated state. They only delay the leader's `expire` entry, so all members still
 * apply each entry alike.
 * @module
 */
import type { LogEntry } from "../../../consensus/messages.ts";
import type { Command, StoredValue } from "../../../messages/command.ts";
import type { WireKey } from "../../../protocol/request.ts";
import type { Stamp } from "../../../versions/stamp.ts";
import type { Core } from "../../core/core.ts";

/** The write of a lease. */
export interface LeaseWrite {
  readonly key: WireKey;
  readonly stamp: Stamp;
  readonly expires: number;
  readonly leaseMs: number;
}

/** The leases that a command writes in either of its branches. */
export function leasesIn(command: Command | undefined): LeaseWrite[] {
  if (command?.op !== "txn") return [];
  const { stamp } = command;
  return [...command.then, ...command.else].flatMap((put) => {
    if (put.op !== "put" || put.lease_ms === undefined || put.expires === undefined) return [];
    return { key: put.key, stamp, expires: put.expires, leaseMs: put.lease_ms };
  });
}

/** The leases in one state, each with the monotonic time before which it must not expire. */
export class HeldLeases {
  readonly #core: Pick<Core, "queue" | "config">;
  readonly #endsMs = new Map<WireKey, number>();
  /** The stamp of the last lease that was in the log at the start of this replica. */
  #recoveredStamp: Stamp = 0;

  constructor(core: Pick<Core, "queue" | "config">) {
    this.#core = core;
  }

  /** Finds the leases again after a restart. `get` reads the stored state. */
  recover(entries: readonly LogEntry<Command>[], get: (key: WireKey) => StoredValue | undefined): void {
    for (const lease of entries.flatMap(({ command }) => leasesIn(command))) {
      this.#recoveredStamp = lease.stamp;
      if (this.#lastsMs(lease) > 0 && get(lease.key)?.stamp === lease.stamp) this.add(lease);
    }
  }

  /** Starts the time of a lease that has just been applied. */
  add(lease: LeaseWrite): void {
    this.#endsMs.set(lease.key, this.#core.queue.now.monotonicMs + this.#lastsMs(lease));
  }

  /** Forgets the lease of a key that has changed, if it had one. */
  delete(key: WireKey): void {
    if (this.#endsMs.size > 0) this.#endsMs.delete(key);
  }

  /** How long a key must not expire yet, whatever the wall clocks show; 0 if it is no lease, or its time is over. */
  leftMs(key: WireKey): number {
    return Math.max(0, (this.#endsMs.get(key) ?? -Infinity) - this.#core.queue.now.monotonicMs);
  }

  /** The keys that must not expire yet. */
  keys(): Set<WireKey> {
    return new Set(this.#endsMs.keys().filter((key) => this.leftMs(key) > 0));
  }

  #lastsMs({ stamp, expires, leaseMs }: LeaseWrite): number {
    if (stamp > this.#recoveredStamp) return leaseMs;
    // Ask the wall clock for the age of a write from before the start, and allow for a step of `clock_skew_max_ms`.
    // Otherwise each restart would give the lock of a dead holder its whole time again.
    const { queue, config } = this.#core;
    return Math.min(leaseMs, expires + config.settings.clockSkewMaxMs - queue.now.wallMs);
  }
}
