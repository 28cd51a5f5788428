/**
 * The changes of an eventual keyspace on one replica: the keys whose stored versions have changed. If a key
 * changes several times, a watcher may get only the key's latest state.
 *
 * A client may watch any key. For keys that are not stored locally, this replica follows other replicas that
 * store them. A followed replica reports only changes to its own data, so changes are never forwarded in a
 * loop.
 * @module
 */
import { equalBytes, utf8ByteString } from "../../base/bytes.ts";
import { hash64, hexOf } from "../../base/hash64.ts";
import type { ReplicaId } from "../../membership/replica_id.ts";
import type { Keyspace } from "../../placement/keyspace.ts";
import { dataRange, keyOfDataKey } from "../../placement/store_keys.ts";
import type { StoreChange, StoreWrite } from "../../ports.ts";
import type { Failure } from "../../protocol/failure.ts";
import { versionName } from "../../protocol/version_name.ts";
import { withoutExpired } from "../../versions/expiry.ts";
import { decodeRecord, hasValue } from "../../versions/record.ts";
import type { Core } from "../core/core.ts";
import { shownFirst, siblingsOf } from "../eventual/siblings.ts";
import { Following } from "./following.ts";
import { type HistoryMemory, WatchHistory } from "./history.ts";
import type { ChangedState, KeptChange } from "./kept_change.ts";
import type { ChangeSource } from "./source.ts";

/**
 * Watchers are told that this replica may be stale after it has been cut off from most members for this long. A
 * shorter partition is not reported, because a watcher that switches to another replica must read all its keys
 * again.
 */
const APART_MS = 2000;

/** Reports the changes of one eventual keyspace. */
export class StoredChanges implements ChangeSource {
  readonly history: WatchHistory;
  /** The time of the last watch from a client. `askedMs` also counts watches from other replicas. */
  clientMs = -Infinity;
  askedMs = -Infinity;
  readonly #core: Core;
  #keyspace: Keyspace;
  readonly #begin: string;
  #following: Following | undefined;
  /**
   * The history name in client cursors. Invariant: the name changes whenever changes may have been missed.
   */
  #clientName = "";
  /** The last time at which this replica reached at least half of the members, counting itself. */
  #joinedMs: number | undefined;

  constructor(core: Core, keyspace: Keyspace, memory: HistoryMemory) {
    this.#core = core;
    this.#keyspace = keyspace;
    this.#begin = dataRange(keyspace.name).begin;
    this.history = new WatchHistory(memory);
    this.history.name = this.#newName();
    // Start the history at revision 1, not 0, because it lacks the changes from before the first watch. A cursor
    // with revision 0 is then refused as too old, like any cursor from before changes that the history lacks.
    this.history.reset(1);
  }

  /** See `ChangeSource`. */
  nameFor(from: ReplicaId | undefined): string | undefined {
    if (from !== undefined) return this.history.name;
    return this.#following?.isReady === true ? this.#clientName : undefined;
  }

  /** See `ChangeSource`. */
  get problem(): Failure | undefined {
    return this.#following?.problem;
  }

  /**
   * Switches to the keyspace of a new configuration. Returns whether the history stays valid: the placement is
   * unchanged, or both before and after the change this replica stores all keys and its answers count towards
   * consistency levels.
   */
  goesOnIn(keyspace: Keyspace): boolean {
    const hasAll = (each: Keyspace): boolean =>
      each.cellsCountedOn(this.#core.selfId).length === each.cellCount;
    const before = this.#keyspace;
    this.#keyspace = keyspace;
    if (keyspace.countingName === before.countingName) return true;
    return hasAll(before) && hasAll(keyspace);
  }

  /**
   * See `ChangeSource`. True if a majority of the members has been unreachable for `APART_MS`, because that
   * majority may be accepting writes that this replica does not see.
   */
  isStale(nowMs: number): boolean {
    const { peers } = this.#core;
    const others = peers.ids();
    if (2 * others.filter((id) => !peers.isAlive(id)).length <= others.length + 1) this.#joinedMs = nowMs;
    this.#joinedMs ??= nowMs;
    return nowMs - this.#joinedMs > APART_MS;
  }

  /** The replicas that this replica watches on behalf of its clients, for the keys that it does not store. */
  get followed(): readonly ReplicaId[] {
    return this.#following?.replicas ?? [];
  }

  /** Starts watching other replicas for changes to the keys not stored here, so that clients can watch all keys. */
  follow(): void {
    if (this.#following !== undefined) return;
    this.#clientName = this.#newName();
    this.#following = new Following(this.#core, this.#keyspace, {
      onChange: (storeKey, state) => this.#add(storeKey, state),
      onReady: () => this.history.onReset(),
      onLost: () => {
        this.#following = undefined;
        this.history.onReset();
      },
    });
    this.#following.begin();
  }

  /** Stops watching other replicas for changes to the keys not stored here. */
  unfollow(): void {
    this.#following?.end();
    this.#following = undefined;
  }

  /** Adds the stored writes that changed this keyspace to the history. */
  onStored(writes: readonly StoreWrite[], changes: readonly StoreChange[]): void {
    for (let i = 0; i < writes.length; i++) {
      const { key } = writes[i]!;
      if (!key.startsWith(this.#begin) || !isChange(changes[i]!)) continue;
      // Only keys that belong to this replica are reported. Why: during a move, a replica also stores keys
      // that do not belong to it yet, and deletes keys that no longer belong to it.
      const replicas = this.#keyspace.replicasOf(keyOfDataKey(key));
      if (replicas.includes(this.#core.selfId)) this.#add(key, undefined);
    }
  }

  /**
   * See `ChangeSource`. A watching replica gets only changes to local data, and only for keys that the
   * watching replica does not store.
   */
  isFor(from: ReplicaId | undefined, { storeKey, state }: KeptChange): boolean {
    if (from === undefined) return true;
    return state === undefined && !this.#keyspace.replicasOf(keyOfDataKey(storeKey)).includes(from);
  }

  /** See `ChangeSource`. */
  stateOf({ storeKey, state }: KeptChange): ChangedState {
    if (state !== undefined) return state;
    const record = this.#core.store.get(storeKey);
    const { agreedWallMs } = this.#core.peers.clocks;
    const versions = record === undefined ? [] : withoutExpired(decodeRecord(record), agreedWallMs);
    const shown = shownFirst(versions);
    if (shown === undefined) return {};
    return {
      ...(shown.value === undefined ? {} : { value: shown.value }),
      ...siblingsOf(versions),
      version: versionName(shown),
    };
  }

  #add(storeKey: KeptChange["storeKey"], state: ChangedState | undefined): void {
    this.history.begin(this.history.revision + 1);
    this.history.add(storeKey, state);
  }

  #newName(): string {
    const { selfId, epoch, nextRequestNumber } = this.#core;
    return hexOf(hash64(utf8ByteString(`${this.#keyspace.name} ${selfId} ${epoch} ${nextRequestNumber()}`)));
  }
}

/** Whether a store change may be visible to clients. The removal of a tombstone is not visible. */
function isChange({ old, new: newRecord }: StoreChange): boolean {
  if (newRecord === undefined) return old !== undefined && hasValue(old);
  if (old === undefined) return true;
  return old !== newRecord && !equalBytes(old, newRecord);
}
