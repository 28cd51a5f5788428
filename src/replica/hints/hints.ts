/**
 * The durable hints that this replica keeps for other replicas, limited in number and size. Each hint names a
 * key and a replica that may have missed a write of that key; `HintedHandoff` delivers the hints.
 * @module
 */
import { type ByteString, equalBytes } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import type { Settings } from "../../config/cluster.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import {
  HINT_RANGE,
  hintKey,
  OWED_RANGE,
  partsOfHintKey,
  stampOfOwedKey,
} from "../../placement/store_keys.ts";
import { entriesOf } from "../../placement/store_pages.ts";
import type { StoreChange, StoreReader, StoreResult, StoreWrite } from "../../ports.ts";
import type { Stamp } from "../../versions/stamp.ts";
import type { Counters } from "../core/counters.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import { decodeHint, encodeDelivered, encodeHint } from "./hint_record.ts";
import { decodeOwed } from "./owed_record.ts";

const NOTHING = new Uint8Array(0);

/** The hints for one replica. Invariant: the store holds `count` hints whose values total `bytes` bytes. */
interface Target {
  count: number;
  bytes: number;
}

/** A write that a replica has missed. */
export interface Missed {
  readonly request: { readonly keyspace: { readonly name: string }; readonly key: ByteString };
  readonly version: { readonly stamp: Stamp };
}

/** The hints on one replica. */
export class Hints {
  readonly #queue: EffectQueue;
  readonly #store: StoreReader;
  readonly #settings: Settings;
  readonly #counters: Counters;
  readonly #onDropped: (id: ReplicaId) => void;
  readonly #targets: ReadonlyMap<ReplicaId, Target>;
  /** Owed records (see `owed_record.ts`) from before the restart that are not yet converted to hints. */
  #owed: StoreWrite[] = [];
  /** The number of owed records that are being replaced by hints. */
  #restoringCount = 0;

  constructor(options: {
    readonly queue: EffectQueue;
    readonly store: StoreReader;
    readonly settings: Settings;
    readonly counters: Counters;
    readonly peerIds: readonly ReplicaId[];
    /**
     * Called when a hint for a replica is not stored or is dropped, although the replica may lack the write.
     */
    readonly onDropped: (id: ReplicaId) => void;
  }) {
    this.#queue = options.queue;
    this.#store = options.store;
    this.#settings = options.settings;
    this.#counters = options.counters;
    this.#onDropped = options.onDropped;
    this.#targets = new Map(options.peerIds.map((id) => [id, { count: 0, bytes: 0 }]));
  }

  /**
   * Counts the hints on disk, and removes those for former members. Replaces owed records with hints, because
   * some replicas may not have acknowledged these writes before the restart (HAZARD H8).
   */
  recover(): void {
    for (const { key, value } of entriesOf(this.#store, HINT_RANGE)) {
      mark("hints: found after a restart");
      const target = this.#targets.get(partsOfHintKey(key).target);
      if (target === undefined) {
        mark("hints: removed for a former member");
        this.#queue.apply([{ key, value: encodeDelivered(decodeHint(value).stamp) }], () => {});
      } else {
        target.count++;
        target.bytes += value.length;
      }
    }
    this.#owed = [...entriesOf(this.#store, OWED_RANGE)];
    this.tick();
  }

  /** The replicas for which this replica may keep hints. */
  get targets(): Iterable<ReplicaId> {
    return this.#targets.keys();
  }

  /** The number of hints for a replica, and the size of their values. */
  waiting(id: ReplicaId): { readonly count: number; readonly bytes: number } {
    return this.#targets.get(id) ?? { count: 0, bytes: 0 };
  }

  /** Whether there are hints for a replica, or owed records from before the restart. */
  isOwed(id: ReplicaId): boolean {
    return this.#isRestoring || this.waiting(id).count > 0;
  }

  /** Whether there are hints for any replica, or owed records from before the restart. */
  get isAnyOwed(): boolean {
    if (this.#isRestoring) return true;
    for (const { count } of this.#targets.values()) if (count > 0) return true;
    return false;
  }

  /**
   * Stores hints for the writes that a replica has missed, as many as the limits allow. Returns the writes
   * that got no hint because of the limits. `done` is called when the hints are on disk or could not be
   * stored, or at once if there is nothing to store.
   */
  keep<Write extends Missed>(
    id: ReplicaId,
    missed: readonly Write[],
    done: (result: StoreResult["kind"]) => void,
  ): readonly Write[] {
    const room = this.#roomOf(id);
    const kept = missed.length <= room ? missed : missed.slice(0, room);
    this.#noteDropped(id, missed.length - kept.length);
    if (kept.length === 0) {
      done("applied");
      return missed;
    }
    const sinceMs = this.#queue.now.wallMs;
    const writes = kept.map(({ request: { keyspace, key }, version: { stamp } }) => ({
      key: hintKey(id, keyspace.name, key),
      value: encodeHint({ sinceMs, stamp }),
    }));
    this.#queue.apply(writes, (result) => {
      if (result.kind === "applied") {
        this.#counters.add("hints_kept", kept.length);
        for (const change of result.changes) this.#count(id, change);
      } else mark("hints: hints could not be stored");
      done(result.kind);
    });
    return missed.slice(kept.length);
  }

  /** Removes each of these hints, unless its stored stamp is later than `stamp`. */
  remove(id: ReplicaId, hints: readonly { readonly name: ByteString; readonly stamp: Stamp }[]): void {
    for (const { name, stamp } of hints) {
      this.#change(id, { key: name, value: encodeDelivered(stamp) }, (result) => {
        if (result.kind !== "applied") mark("hints: delivered hint could not be removed");
        else if (result.changes[0]!.new) mark("hints: hint for a later write kept after a delivery");
      });
    }
  }

  /** Removes a hint although its target may lack the write. */
  drop(id: ReplicaId, hint: { readonly name: ByteString; readonly stamp: Stamp }): void {
    this.#noteDropped(id, 1);
    this.remove(id, [hint]);
  }

  /** Replaces owed records with hints. Does nothing while the disk is full. */
  tick(): void {
    if (this.#owed.length === 0 || this.#queue.isDiskFull) return;
    for (const owed of this.#owed.splice(0)) this.#restore(owed);
  }

  get #isRestoring(): boolean {
    return this.#owed.length > 0 || this.#restoringCount > 0;
  }

  #restore(owed: StoreWrite): void {
    mark("hints: made from an owed record after a restart");
    const { writes, targets, record } = decodeOwed(owed.value);
    const hint = encodeHint({ sinceMs: this.#queue.now.wallMs, stamp: stampOfOwedKey(owed.key), record });
    this.#restoringCount++;
    let openCount = 1;
    let isStored = true;
    const close = (result: StoreResult): void => {
      if (result.kind !== "applied") isStored = false;
      if (--openCount > 0) return;
      this.#restoringCount--;
      if (!isStored) return void this.#owed.push(owed);
      this.#queue.apply([{ key: owed.key, value: NOTHING }], ({ kind }) => {
        if (kind !== "applied") this.#owed.push(owed);
      });
    };
    for (const id of targets) {
      if (!this.#targets.has(id)) continue;
      const kept = writes.slice(0, this.#roomOf(id));
      this.#noteDropped(id, writes.length - kept.length);
      openCount += kept.length;
      for (const { keyspace, key } of kept) {
        this.#change(id, { key: hintKey(id, keyspace, key), value: hint }, close);
      }
    }
    close({ kind: "applied", changes: [] });
  }

  /** Changes a single hint. Why: several hints together may not fit into a log segment. */
  #change(id: ReplicaId, write: StoreWrite, done: (result: StoreResult) => void): void {
    this.#queue.apply([write], (result) => {
      if (result.kind === "applied") this.#count(id, result.changes[0]!);
      done(result);
    });
  }

  /** The number of hints that may still be added for a replica. */
  #roomOf(id: ReplicaId): number {
    const target = this.#targets.get(id);
    const { hintCountMax, hintBytesMax } = this.#settings;
    return target === undefined || target.bytes >= hintBytesMax
      ? 0
      : Math.max(0, hintCountMax - target.count);
  }

  #noteDropped(id: ReplicaId, count: number): void {
    if (count === 0) return;
    mark("hints: dropped because of the limits");
    this.#counters.add("hints_dropped", count);
    this.#onDropped(id);
  }

  #count(id: ReplicaId, change: StoreChange): void {
    const target = this.#targets.get(id)!;
    if (change.old && change.new && equalBytes(change.old, change.new)) {
      return mark("hints: same hint stored again");
    }
    target.count += (change.new ? 1 : 0) - (change.old ? 1 : 0);
    target.bytes += (change.new?.length ?? 0) - (change.old?.length ?? 0);
  }
}
