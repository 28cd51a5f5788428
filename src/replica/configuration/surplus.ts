/**
 * Deletes the data that a finished move has given to other replicas (`replica/configuration/mover.ts`), and the
 * keyspaces that a person has purged.
 *
 * A configuration only says who holds a key, not that the holder has it: this replica may have been silent during the
 * move, or all directories may be copies from different times. So a former replica needs evidence of its own:
 * - this process has done its part of every step, and had no surplus before the move; or
 * - it offers its keys to all their replicas once more, and deletes those that they confirm; and
 * - it keeps its member of a Raft group running, until a replica of the keyspace reports the same group without it.
 *
 * The first is the usual case, and costs nothing. It is not stored, because a copy of the directory would have it too.
 *
 * A keyspace that is dropped and created again is no longer among those that have moved. An old copy may still have a
 * member of it, which no leader calls. That member always needs the report.
 * @module
 */
import type { ByteString } from "../../base/bytes.ts";
import { mark } from "../../base/mark.ts";
import type { ClusterConfig } from "../../config/cluster.ts";
import { kindRemoval } from "../../placement/key_kinds.ts";
import { type Keyspace, keyspacesOf } from "../../placement/keyspace.ts";
import { dataRange, groupKey, groupRange, indexRange, KEYS_KEY } from "../../placement/store_keys.ts";
import { endOf } from "../../placement/store_pages.ts";
import type { KeyRange, StoreReader, StoreWrite } from "../../ports.ts";
import { BATCH_READ_BYTES } from "../../protocol/limits.ts";
import type { Core } from "../core/core.ts";
import type { EffectQueue } from "../core/effect_queue.ts";
import type { Leaves } from "../merkle/leaves.ts";
import type { Offers } from "../repair/offers.ts";
import { deletedLogWrite, hasDeletedLog } from "../strong/state/deleted_log.ts";

/** A batch ends after this many keys, but never within a cell. */
const BATCH_COUNT = 256;

/**
 * Keys of eventual keyspaces are scattered, so that each costs a read. They are deleted in smaller batches, and each
 * batch is followed by a rest that is several times as long as it took, so that clients hardly notice.
 */
const KEYS_COUNT = 64;
const REST_FACTOR = 4;
const REST_MS_MAX = 250;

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
interface SurplusCursor {
  readonly keyspace: Keyspace;
  readonly cells: Uint32Array;
  next: number;
  /** The `changeCount` of the leaves when a search of all cells last found no key. */
  cleanAt?: number;
}

interface Foreign {
  readonly keyspace: Keyspace;
  readonly key: ByteString;
}

/** A range of entries that belong to other replicas, and the key at which the next batch begins. */
interface Stretch extends KeyRange {
  readonly keyspace: string;
  /** The value that removes an entry. */
  readonly value: Uint8Array;
  next: ByteString;
}

interface SurplusOptions {
  readonly core: Pick<Core, "selfId" | "queue" | "warnings"> & { readonly store: StoreReader };
  readonly leaves: Leaves;
  readonly config: ClusterConfig;
  /** Absent if the new owners have confirmed every key since this process started. */
  readonly offers?: Offers | undefined;
  /** Whether the directory has missed the purge, and so has also forgotten what its Raft members did afterwards. */
  readonly isLate?: boolean;
}

/** Deletes the local keys that belong to other replicas. */
export class Surplus {
  readonly #options: SurplusOptions;
  readonly #queue: EffectQueue;
  readonly #store: StoreReader;
  readonly #leaves: Leaves;
  readonly #places: readonly SurplusCursor[];
  /** The entries of strong keyspaces and of purged ones. */
  readonly #stretches: Stretch[];
  readonly #purging: readonly string[];
  /** The strong keyspaces that have moved away, and whose copies stay until `release`. */
  readonly #kept: Set<string>;
  /** Those that have moved away before the present move, which puts off the decision about their copies. */
  readonly #undecided: readonly string[];
  /** The keys that wait for the confirmation of their replicas. */
  #offered: readonly Foreign[] = [];
  #isChecked = false;
  #isDeleting = false;
  /** The earliest time for a search for keys. */
  #searchMs = -Infinity;
  #restUntilMs = -Infinity;

  constructor(options: SurplusOptions) {
    const { core: { queue, store, selfId }, leaves, config, offers } = options;
    const { moved = [], purging = [], dropped = {} } = config;
    const keyspaces = [...keyspacesOf(config).values()].filter(({ name }) => moved.includes(name));
    this.#options = options;
    this.#queue = queue;
    this.#store = store;
    this.#leaves = leaves;
    this.#purging = purging;
    this.#places = keyspaces.filter(({ config }) => config.mode === "eventual")
      .map((keyspace) => ({ keyspace, cells: keyspace.foreignCellsOf(selfId), next: 0 }));
    const left = options.isLate ? [] : leftGroups(options);
    const isConfirmed = (name: string): boolean => offers === undefined && moved.includes(name);
    // The end of a log is recorded first, so a deletion that has begun goes on.
    this.#kept = new Set(
      left.filter((name) => !isConfirmed(name) && deletedLogWrite(store, name) !== undefined),
    );
    this.#undecided = [...keyspacesOf(config).values()].filter((keyspace) =>
      config.formerMembers !== undefined && keyspace.config.mode === "strong" && !keyspace.isHeldBy(selfId) &&
      !keyspace.formerReplicas.includes(selfId) && store.get(groupKey(keyspace.name, "m")) !== undefined
    ).map(({ name }) => name);
    this.#stretches = [
      ...left.filter((name) => !this.#kept.has(name)).flatMap((name) =>
        stretchesOf(name, { isStrong: true })
      ),
      ...purging.flatMap((name) => stretchesOf(name, { isStrong: dropped[name]!.startsWith("strong") })),
    ];
  }

  get kept(): readonly string[] {
    return [...this.#kept];
  }

  /** All strong keyspaces that have moved away, and whose copies are still here. */
  get remaining(): readonly string[] {
    // A purge that the directory had missed may have deleted a member since the constructor ran.
    const isStored = (name: string): boolean => this.#store.get(groupKey(name, "m")) !== undefined;
    return [...this.#kept, ...this.#undecided.filter(isStored)];
  }

  /** Deletes the copy of a strong keyspace. Requires: its member has ended. */
  release(keyspace: string): void {
    mark("surplus: a group has gone on without this replica");
    this.#kept.delete(keyspace);
    this.#stretches.push(...stretchesOf(keyspace, { isStrong: true }));
  }

  /** Ends the work under this configuration. Returns whether nothing is left that would need a confirmation. */
  close(): boolean {
    this.#options.offers?.close();
    this.#options.core.warnings.clear("surplus");
    if (this.#kept.size > 0) return false;
    return this.#options.offers === undefined ||
      !this.#places.some(({ keyspace, cells }) => this.#leaves.of(keyspace.name).hasKeysIn(cells));
  }

  /**
   * Goes on with the purge, and returns a keyspace that has not disappeared yet. Requires: nothing writes to these
   * keyspaces any more.
   */
  unpurged(): string | undefined {
    const kinds = this.#store.get(KEYS_KEY);
    const name = this.#purging.find((name) => kindRemoval(kinds, name) !== undefined);
    const stretches = this.#stretches.filter(({ keyspace }) => keyspace === name);
    if (name === undefined || this.#isDeleting || stretches.some(({ next, end }) => next !== end)) {
      return name;
    }
    // A write may have been under way when its key was passed.
    if (!this.#isChecked) { for (const stretch of this.#stretches) stretch.next = stretch.begin; }
    else if (!this.#queue.isDiskFull) {
      this.#isDeleting = true;
      this.#queue.apply([kindRemoval(kinds, name)!], () => this.#isDeleting = false);
      this.#queue.compact(() => {});
    }
    this.#isChecked = true;
    return name;
  }

  /** Deletes a batch of entries. */
  tick(): void {
    if (this.#isDeleting || this.#queue.isDiskFull || this.#queue.isOverloaded) return;
    if (this.#queue.now.monotonicMs < this.#restUntilMs) return;
    const { offers } = this.#options;
    if (this.#offered.length > 0) return this.#deleteOffered(offers!);
    const keys = this.#foreignKeys();
    if (keys.length > 0 && offers !== undefined) return this.#offer(keys, offers);
    this.#delete(keys.length > 0 ? dropsOf(keys) : this.#entries(), { isPaced: keys.length > 0 });
  }

  #offer(keys: readonly Foreign[], offers: Offers): void {
    this.#offered = keys;
    for (const { keyspace, key } of keys) {
      const record = this.#store.get(keyspace.storeKey(key));
      if (record === undefined) continue;
      for (const id of keyspace.replicasOf(key)) offers.add(id, keyspace, key, record);
    }
    offers.tick();
  }

  /** Deletes the offered keys when all their replicas have confirmed them. */
  #deleteOffered(offers: Offers): void {
    const { warnings } = this.#options.core;
    offers.tick();
    const { failing, awaited } = offers;
    if (failing.length > 0) {
      warnings.set(
        "surplus",
        `keys that have moved away stay here until ${failing.join(" ")} has stored them`,
        { replicas: failing },
      );
    }
    if (awaited.length > 0) return;
    mark("surplus: keys given to their replicas once more");
    warnings.clear("surplus");
    this.#delete(dropsOf(this.#offered), { isPaced: true });
    this.#offered = [];
  }

  #delete(writes: readonly StoreWrite[], { isPaced }: { readonly isPaced: boolean }): void {
    if (writes.length === 0) return;
    mark("surplus: keys of other replicas deleted");
    this.#isDeleting = true;
    const beginMs = this.#queue.now.monotonicMs;
    this.#queue.apply(writes, (result) => {
      this.#isDeleting = false;
      const { monotonicMs } = this.#queue.now;
      if (isPaced) {
        this.#restUntilMs = monotonicMs + Math.min(REST_MS_MAX, REST_FACTOR * (monotonicMs - beginMs));
      }
      if (result.kind === "applied") return;
      // The search restarts from the beginning. Why: some entries before `next` could not be deleted.
      for (const stretch of this.#stretches) stretch.next = stretch.begin;
    });
  }

  /** The next batch of keys; empty during the pause between two searches. */
  #foreignKeys(): readonly Foreign[] {
    const found: Foreign[] = [];
    const nowMs = this.#queue.now.monotonicMs;
    if (nowMs < this.#searchMs) return found;
    let bytes = 0;
    for (const place of this.#places) {
      const { keyspace, cells } = place;
      const leaves = this.#leaves.of(keyspace.name);
      if (leaves.isBlank || leaves.changeCount === place.cleanAt) continue;
      const isWhole = place.next === 0;
      const foundBefore = found.length;
      for (; place.next < cells.length; place.next++) {
        if (found.length >= KEYS_COUNT || bytes >= BATCH_READ_BYTES) return found;
        for (const key of leaves.keysOf(cells[place.next]!)) {
          found.push({ keyspace, key });
          bytes += this.#store.get(keyspace.storeKey(key))?.length ?? 0;
        }
      }
      if (isWhole && found.length === foundBefore) place.cleanAt = leaves.changeCount;
    }
    for (const place of this.#places) place.next = 0;
    this.#searchMs = nowMs + SEARCH_INTERVAL_MS;
    return found;
  }

  #entries(): readonly StoreWrite[] {
    for (const stretch of this.#stretches) {
      const { next: begin, end } = stretch;
      if (begin === end) continue;
      const logEnd = begin === stretch.begin && !this.#options.isLate
        ? deletedLogWrite(this.#store, stretch.keyspace)
        : undefined;
      if (logEnd !== undefined) return [logEnd];
      const page = this.#store.scan({ begin, end, ...PAGE });
      // The next batch continues after this page. Why: a scan from the beginning would read past all deleted
      // keys again.
      stretch.next = endOf(page, end);
      if (page.more || page.entries.length > 0) {
        return page.entries.map(({ key }) => ({ key, value: stretch.value }));
      }
    }
    return [];
  }
}

/** The strong keyspaces that belong to other replicas, and of which this directory may have a copy. */
function leftGroups({ core: { store, selfId }, config }: SurplusOptions): string[] {
  if (config.formerMembers !== undefined) return [];
  const mayHaveCopy = (name: string): boolean =>
    config.moved?.includes(name) || hasDeletedLog(store, name) ||
    store.get(groupKey(name, "m")) !== undefined;
  return [...keyspacesOf(config).values()]
    .filter((keyspace) => keyspace.config.mode === "strong" && !keyspace.isHeldBy(selfId))
    .map(({ name }) => name)
    .filter(mayHaveCopy);
}

function dropsOf(keys: readonly Foreign[]): StoreWrite[] {
  return keys.map(({ keyspace, key }) => ({ key: keyspace.storeKey(key), value: DROP }));
}

/** All entries of a keyspace. */
function stretchesOf(keyspace: string, { isStrong }: { readonly isStrong: boolean }): Stretch[] {
  // The range ends before "x", which is the last kind of Raft state and must be kept.
  const state = { begin: groupRange(keyspace, "").begin, end: groupKey(keyspace, "x") };
  const stretchOf = (range: KeyRange, value: Uint8Array): Stretch => ({
    ...range,
    keyspace,
    value,
    next: range.begin,
  });
  if (isStrong) return [state, dataRange(keyspace)].map((range) => stretchOf(range, NOTHING));
  // Deleting a record misses its index entries if the key has changed its cell, or the keyspace has no leaves any more.
  return [
    stretchOf(dataRange(keyspace), DROP),
    ...indexRange(keyspace).map((range) => stretchOf(range, NOTHING)),
  ];
}
