/**
 * Decides whether a replica has disk space for new writes. Puts stop first, so that the reserve of the store is left
 * for deletes and for the work that frees their space.
 *
 * The replica's own records are never refused here. They are small, and deletes depend on them: a Raft group needs
 * stored votes to elect a leader, and tombstones are removed only after the replica has stored up to which stamp it has
 * every write.
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { ByteString } from "../../base/bytes.ts";
import type { DiskSpace, StoreReader } from "../../ports.ts";

/**
 * The fraction of the margin that each kind of write may take.
 *
 * The margin is the space that writes may still use once `spareBytes` has reached zero. No put is accepted after that
 * point, so only the last puts before it extend into the margin. Replicated writes (`copy`) may take more, because a
 * put that one replica accepts must fit on the others, which fill up at the same time.
 */
const SHARES = { put: 0.25, copy: 0.6, tombstone: 1 } as const;

/** An upper bound for the size of a tombstone and its index entry, without their keys. */
const TOMBSTONE_BYTES = 128;

/** Checks writes against the disk space of one replica. */
export class DiskGuard {
  #space: DiskSpace = { spareBytes: Infinity, marginBytes: 0, pinnedBytes: 0 };
  #store: StoreReader | undefined;
  readonly #waitingBytes: () => number;
  #reservedBytes = 0;

  /** `waitingBytes` returns the size of the writes that the store has not finished. */
  constructor(waitingBytes: () => number) {
    this.#waitingBytes = waitingBytes;
  }

  /** Starts to guard a store. Until then, no write is refused. */
  attach(space: DiskSpace, store: StoreReader): void {
    this.#space = space;
    this.#store = store;
  }

  /** Reserves space for writes that were accepted, but not yet passed to the store. Negative `bytes` release it. */
  reserve(bytes: number): void {
    this.#reservedBytes += bytes;
    assert(this.#reservedBytes >= 0, "more disk space was given back than was reserved");
  }

  get reservedBytes(): number {
    return this.#reservedBytes;
  }

  /** The space beyond `spareBytes`, for writes that must succeed on a full disk; see `DiskSpace`. */
  get marginBytes(): number {
    return this.#space.marginBytes;
  }

  /** See `DiskSpace`. */
  get pinnedBytes(): number {
    return this.#space.pinnedBytes;
  }

  /** Whether all puts are refused. */
  get isFull(): boolean {
    return this.#space.spareBytes <= 0;
  }

  /** A put must be smaller than this many bytes to be accepted; 0 if the disk is full. */
  get putBytes(): number {
    return this.isFull ? 0 : Math.max(0, this.#roomFor("put"));
  }

  /** Whether there is no room for a put. */
  refusesPut(bytes: number): boolean {
    return bytes >= this.putBytes;
  }

  /** Whether there is no room for values that another replica has accepted. */
  refusesCopy(bytes: number): boolean {
    return bytes >= this.#roomFor("copy");
  }

  /** Whether there is room for the tombstone of any key. */
  get takesTombstones(): boolean {
    return this.#roomFor("tombstone") > 0;
  }

  /**
   * Whether there is no room for tombstones under these store keys. A tombstone can be larger than the value that it
   * replaces. So once the space that is kept for a full disk (`marginBytes`) is used up too, deletes are accepted only
   * if together they free at least as much as they take.
   */
  refusesDeletes(keys: readonly ByteString[]): boolean {
    if (this.takesTombstones) return false;
    const gainOf = (key: ByteString): number =>
      (this.#store?.get(key)?.length ?? 0) - TOMBSTONE_BYTES - 2 * key.length;
    return keys.reduce((sum, key) => sum + gainOf(key), 0) < 0;
  }

  #roomFor(need: keyof typeof SHARES): number {
    const takenBytes = this.#waitingBytes() + this.#reservedBytes;
    return this.#space.spareBytes + SHARES[need] * this.marginBytes - takenBytes;
  }
}
