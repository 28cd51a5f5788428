/**
 * The snapshots from which clients read a strong keyspace page by page, at one index of its log (HAZARD H22).
 *
 * The first page of a scan takes the snapshot, under a name that the client has chosen. The snapshot exists
 * only on this replica. If the request for the first page is repeated, another replica may take a different
 * snapshot under the same name. So clients must check that all pages have the same index.
 * @module
 */
import { fail, ok, type Result } from "../../base/failure.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import type { Failure } from "../../protocol/failure.ts";
import { SCAN_SNAPSHOT_IDLE_MS, SCAN_SNAPSHOTS_MAX } from "../../protocol/limits.ts";
import type { Page } from "../../protocol/reply.ts";
import { hasExpiredValue } from "../../versions/expiry.ts";
import type { Core } from "../core/core.ts";
import * as failures from "../core/failures.ts";
import { pageBounds, pageEntry, readPage, type ScanRange, type StoredEntry } from "../core/pages.ts";
import type { Group } from "./group.ts";
import type { IsHeld } from "./state/held_leases.ts";
import type { FrozenValues } from "./state/frozen_values.ts";

interface Snapshot {
  readonly values: FrozenValues;
  readonly index: number;
  readonly total: number | undefined;
  /** Values that expire up to this time are left out, except for leases that are held. */
  readonly wallMs: number;
  readonly isHeld: IsHeld;
  usedMs: number;
}

export class PageSnapshots {
  readonly #core: Core;
  readonly #open = new Map<string, Snapshot>();

  constructor(core: Core) {
    this.#core = core;
  }

  has(keyspace: Keyspace, name: string): boolean {
    return this.#open.has(`${keyspace.name} ${name}`);
  }

  /** Takes a snapshot of the applied state, unless one with this name exists. */
  take(group: Group, name: string): Failure | undefined {
    const { selfId, queue, peers } = this.#core;
    if (this.has(group.keyspace, name)) return undefined;
    if (this.#open.size >= SCAN_SNAPSHOTS_MAX) {
      return failures.overloaded(selfId, `${this.#open.size} scans of snapshots`, SCAN_SNAPSHOTS_MAX);
    }
    this.#open.set(`${group.keyspace.name} ${name}`, {
      values: group.state.freezeValues(),
      index: group.appliedIndex,
      total: group.state.valuesRecord?.count,
      wallMs: peers.clocks.agreedWallMs(),
      isHeld: group.state.leases?.freeze() ?? (() => false),
      usedMs: queue.now.monotonicMs,
    });
  }

  /** Reads a page. The last page ends the snapshot. */
  page(
    keyspace: Keyspace,
    name: string,
    range: ScanRange,
  ): Result<Pick<Page, "entries" | "more" | "last" | "index" | "total">, Failure> {
    const { selfId, queue, config } = this.#core;
    const id = `${keyspace.name} ${name}`;
    const snapshot = this.#open.get(id);
    if (snapshot === undefined) {
      const message =
        `${selfId} does not have this snapshot: it has ended, or the leader has changed; scan again`;
      return fail({ code: "compacted", message });
    }
    snapshot.usedMs = queue.now.monotonicMs;
    const bounds = pageBounds(range, config.settings.valueBytesMax);
    const { entries, more } = readPage(snapshot.values.stored, keyspace, range, bounds);
    if (!more) this.#end(id);
    const isLive = ({ key, versions }: StoredEntry): boolean =>
      !hasExpiredValue(versions[0]!, snapshot.wallMs) || snapshot.isHeld(keyspace.wireKey(key), versions[0]!);
    return ok({
      entries: entries.filter(isLive).map((entry) => pageEntry(keyspace, entry, range)),
      more,
      ...(more && { last: keyspace.wireKey(entries.at(-1)!.key) }),
      index: snapshot.index,
      total: snapshot.total,
    });
  }

  /** Ends the snapshots that have not been read for a while, because they hold on to memory and files. */
  tick(): void {
    for (const [id, { usedMs }] of this.#open) {
      if (this.#core.queue.now.monotonicMs - usedMs >= SCAN_SNAPSHOT_IDLE_MS) this.#end(id);
    }
  }

  #end(id: string): void {
    this.#open.get(id)!.values.end();
    this.#open.delete(id);
  }
}
