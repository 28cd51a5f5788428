/**
 * After a move, deletes the keys that now belong to other replicas. Requires: those replicas have all the
 * writes that this replica stores. The last step of the move ensures this (`config/agreed.ts`).
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { dataRange, groupKey, groupRange } from "../../placement/store_keys.ts";
import { endOf } from "../../placement/store_pages.ts";
import type { KeyRange, StoreReader, StoreWrite } from "../../ports.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import type { Leaves } from "../merkle/leaves.ts";
import { deletedLogWrite } from "../strong/state/deleted_log.ts";

/** A batch ends after this many keys, but never within a cell. */
const BATCH_COUNT = 256;

/** The limits of a batch of entries. */
const PAGE = { countMax: BATCH_COUNT, bytesMax: 1024 * 1024, passedMax: 2048 };

/**
 * The pause between two searches for keys to delete. Why: a delete may have failed on a full disk, and a key
 * that expires while being deleted may leave a tombstone.
 */
const SEARCH_INTERVAL_MS = 1000;

/**
 * A marker value that removes a record when merged with that record. The marker appears only in the
 * write-ahead log. Disk format: only append.
 */
const DROP = new Uint8Array([3]);

/** A value that removes an entry of a strong keyspace. */
const NOTHING = new Uint8Array();

/** Whether the bytes remove a record when merged with that record. */
export function isDrop(bytes: Uint8Array): boolean {
  return bytes[0] === DROP[0];
}

/** An eventual keyspace, its cells that belong to other replicas, and the index of the next cell to clear. */
interface Place {
  readonly keyspace: Keyspace;
  readonly cells: Uint32Array;
  next: number;
}

/** A range of entries that belong to other replicas, and the key at which the next batch begins. */
interface Stretch extends KeyRange {
  readonly keyspace: string;
  next: ByteString;
}

/** Deletes the local keys that belong to other replicas. */
export class Surplus {
  readonly #queue: EffectQueue;
  readonly #store: StoreReader;
  readonly #leaves: Leaves;
  readonly #places: readonly Place[];
  /** The entries of strong keyspaces. */
  readonly #stretches: readonly Stretch[];
  #isDeleting = false;
  /** The earliest time for a search for keys. */
  #searchMs = -Infinity;

  constructor({ queue, store, leaves, keyspaces, selfId }: {
    readonly queue: EffectQueue;
    readonly store: StoreReader;
    readonly leaves: Leaves;
    /** The keyspaces whose move has ended. */
    readonly keyspaces: readonly Keyspace[];
    readonly selfId: ReplicaId;
  }) {
    this.#queue = queue;
    this.#store = store;
    this.#leaves = leaves;
    this.#places = keyspaces.filter(({ config }) => config.mode === "eventual")
      .map((keyspace) => ({ keyspace, cells: keyspace.foreignCellsOf(selfId), next: 0 }));
    this.#stretches = keyspaces.filter(({ config }) => config.mode === "strong")
      .filter((keyspace) => !keyspace.isHeldBy(selfId))
      .flatMap(({ name }) => {
        // The range ends before "x", which is the last kind of Raft state and must be kept.
        const state = { begin: groupRange(name, "").begin, end: groupKey(name, "x") };
        return [state, dataRange(name)].map((range) => ({ ...range, keyspace: name, next: range.begin }));
      });
  }

  /** Deletes a batch of entries. */
  tick(): void {
    if (this.#isDeleting || this.#queue.isDiskFull || this.#queue.isOverloaded) return;
    const keys = this.#foreignKeys();
    const writes = keys.length > 0 ? keys : this.#entries();
    if (writes.length === 0) return;
    mark("surplus: keys of other replicas deleted");
    this.#isDeleting = true;
    this.#queue.apply(writes, (result) => {
      this.#isDeleting = false;
      if (result.kind === "applied") return;
      // The search restarts from the beginning. Why: some entries before `next` could not be deleted.
      for (const stretch of this.#stretches) stretch.next = stretch.begin;
    });
  }

  /** The deletes for the next batch of keys; empty during the pause between two searches. */
  #foreignKeys(): readonly StoreWrite[] {
    const writes: StoreWrite[] = [];
    const nowMs = this.#queue.now.monotonicMs;
    if (nowMs < this.#searchMs) return writes;
    for (const place of this.#places) {
      const { keyspace, cells } = place;
      const leaves = this.#leaves.of(keyspace.name);
      if (leaves.isBlank) continue;
      for (; place.next < cells.length; place.next++) {
        if (writes.length >= BATCH_COUNT) return writes;
        for (const key of leaves.keysOf(cells[place.next]!)) {
          writes.push({ key: keyspace.storeKey(key), value: DROP });
        }
      }
    }
    for (const place of this.#places) place.next = 0;
    this.#searchMs = nowMs + SEARCH_INTERVAL_MS;
    return writes;
  }

  #entries(): readonly StoreWrite[] {
    for (const stretch of this.#stretches) {
      const { next: begin, end } = stretch;
      if (begin === end) continue;
      const logEnd = begin === stretch.begin ? deletedLogWrite(this.#store, stretch.keyspace) : undefined;
      if (logEnd !== undefined) return [logEnd];
      const page = this.#store.scan({ begin, end, ...PAGE });
      // The next batch continues after this page. Why: a scan from the beginning would read past all deleted
      // keys again.
      stretch.next = endOf(page, end);
      if (page.more || page.entries.length > 0) {
        return page.entries.map(({ key }) => ({ key, value: NOTHING }));
      }
    }
    return [];
  }
}
