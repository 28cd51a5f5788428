/** The contents of a simulated file, in the page cache and on disk. @module */
import type { Random } from "../../base/random.ts";
import { SparseBytes } from "./sparse_bytes.ts";

/** Size of a sector. The disk writes a sector completely or not at all. */
export const SECTOR_BYTES = 512;

/**
 * Possible chances, in thousandths, that changes to an unsynced sector survive a power cut. Each file gets
 * one of these chances at random.
 */
const KEPT_PER_MILLE = [900, 500, 500, 100];

/**
 * Number of syncs after which a sector is old. Damage to newer sectors may look like an incomplete write
 * (HAZARD H3).
 */
const OLD_SYNCS = 3;

/** A sync in progress. It writes the sectors that were unsynced when it started, with their contents at that time. */
export interface Captured {
  /** The sequence number of the sync, so that a sync that completes late does not overwrite newer data. */
  readonly number: number;
  readonly size: number;
  readonly sectors: readonly number[];
  /**
   * The contents that sectors had when the sync started, for the few sectors that have been overwritten since.
   * For all other sectors, the page cache still has the right contents.
   */
  readonly overwritten: Map<number, Uint8Array>;
}

/**
 * Maps each sector to a number, which is 0 at first. It uses a typed array, because a `Map` is too costly for
 * the many sectors of a log segment.
 */
class SectorNumbers {
  #numbers = new Int32Array(16);

  get(sector: number): number {
    return sector < this.#numbers.length ? this.#numbers[sector]! : 0;
  }

  set(sector: number, number: number): void {
    if (sector >= this.#numbers.length) {
      const longer = new Int32Array(4 * sector);
      longer.set(this.#numbers);
      this.#numbers = longer;
    }
    this.#numbers[sector] = number;
  }
}

/** The contents of one file. */
export class SimInode {
  readonly #cache = new SparseBytes();
  #size = 0;
  readonly #durable = new SparseBytes();
  #durableSize = 0;
  /** The unsynced sectors, in the order of their first writes. `#isDirty` is 1 for each of them. */
  #dirty: number[] = [];
  #isDirty = new SectorNumbers();
  /** The earlier contents of the sectors that were written more than once since their last sync. */
  readonly #older = new Map<number, Uint8Array[]>();
  #captureCount = 0;
  /** The syncs in progress. */
  #syncs: Captured[] = [];
  /** For each sector, the number of the last sync that wrote it to disk. */
  readonly #durableSync = new SectorNumbers();
  #settledCount = 0;
  /** The sectors that were ever synced, in the order of their first syncs. */
  readonly #settled: number[] = [];
  /** For each sector, the count of completed syncs when the sector was last synced. */
  readonly #settledAt = new SectorNumbers();

  /** The size of the cached file. */
  get size(): number {
    return this.#size;
  }

  /** Returns a copy of the cached file. */
  read(): Uint8Array<ArrayBuffer> {
    return this.#cache.slice(0, this.#size);
  }

  /** Copies cached bytes into `buffer`, and returns how many were copied. */
  readInto(buffer: Uint8Array, offset: number): number {
    const count = Math.max(0, Math.min(buffer.length, this.#size - offset));
    this.#cache.readInto(buffer.subarray(0, count), offset);
    return count;
  }

  /** Whether all sectors of [begin, end) are unsynced. */
  isDirty(begin: number, end: number): boolean {
    for (let sector = Math.floor(begin / SECTOR_BYTES); sector * SECTOR_BYTES < end; sector++) {
      if (!this.#isDirty.get(sector)) return false;
    }
    return true;
  }

  /** The cached byte at an offset. */
  byteAt(offset: number): number {
    return this.#cache.at(offset);
  }

  /**
   * Sectors that were synced several syncs ago and not written since. Why: WAL recovery can tell that a sync
   * completed only from later data, so damage to the last frames looks like an incomplete write. In a file
   * that was synced only once, all synced sectors count as old.
   */
  oldSectors(): number[] {
    const settled = this.#settled.filter((sector) => !this.#isDirty.get(sector));
    if (this.#settledCount === 1) return settled;
    return settled.filter((sector) => this.#settledAt.get(sector) <= this.#settledCount - OLD_SYNCS);
  }

  /** Writes to the cache. */
  write(bytes: Uint8Array, offset: number): void {
    const end = offset + bytes.length;
    for (let sector = Math.floor(offset / SECTOR_BYTES); sector * SECTOR_BYTES < end; sector++) {
      if (this.#syncs.length > 0) this.#keepForSyncs(sector);
      if (this.#isDirty.get(sector)) this.#keepOlder(sector);
      else this.#markDirty(sector);
    }
    this.#cache.write(bytes, offset);
    this.#size = Math.max(this.#size, end);
  }

  /** Starts a sync: captures the unsynced sectors. */
  capture(): Captured {
    const sectors = this.#dirty.slice();
    const captured = { number: ++this.#captureCount, size: this.#size, sectors, overwritten: new Map() };
    this.#syncs.push(captured);
    return captured;
  }

  /** Completes a sync. */
  settle(captured: Captured): void {
    this.#durableSize = Math.max(this.#durableSize, captured.size);
    this.#settledCount++;
    for (const sector of captured.sectors) {
      if (this.#settledAt.get(sector) === 0) this.#settled.push(sector);
      this.#settledAt.set(sector, this.#settledCount);
    }
    this.#endSync(captured, () => true);
  }

  /** Fails a sync: any part of the data may be on disk, and the cache marks all of it as clean. */
  failSync(captured: Captured, random: Random): void {
    this.#endSync(captured, () => random.chance(500));
  }

  /** Drops all syncs in progress, which then never complete. */
  forgetSyncs(): void {
    this.#syncs = [];
  }

  /**
   * Applies a power cut. Each unsynced sector ends up with its synced contents, or with any contents written
   * since the last sync. The new size is between the synced size and the cached size.
   */
  powerCut(random: Random): void {
    let size = this.#durableSize;
    if (this.#size > size) {
      const whole = Math.floor((this.#size - size) / SECTOR_BYTES);
      size = random.pick([size, this.#size, size + random.between(0, whole) * SECTOR_BYTES]);
    }
    // The chance is picked for each file. Why: with a fixed 50% chance and many sectors, a power cut would
    // hardly ever keep or lose just one sector.
    const keptPerMille = random.pick(KEPT_PER_MILLE);
    for (const sector of this.#dirty) {
      if (!random.chance(keptPerMille)) continue;
      const older = this.#older.get(sector) ?? [];
      this.#putDurable(sector, older[random.below(older.length + 1)]);
    }
    this.#dirty = [];
    this.#isDirty = new SectorNumbers();
    this.#older.clear();
    this.#syncs = [];
    // Data past the end of the file must not reappear when the file grows.
    this.#durable.clear(size);
    this.#durableSize = size;
    this.#cache.copyFrom(this.#durable, 0, size);
    this.#cache.clear(size);
    this.#size = size;
  }

  /** Flips one bit, in the cache and on disk. */
  flipBit(offset: number, bit: number): void {
    this.#keepForSyncs(Math.floor(offset / SECTOR_BYTES));
    this.#cache.flipBit(offset, bit);
    this.#durable.flipBit(offset, bit);
  }

  /** Truncates the file, in the cache and on disk. */
  truncate(bytes: number): void {
    for (const { sectors } of this.#syncs) for (const sector of sectors) this.#keepForSyncs(sector);
    this.#size = Math.min(this.#size, bytes);
    this.#durableSize = Math.min(this.#durableSize, bytes);
    this.#cache.clear(this.#size);
    this.#durable.clear(this.#durableSize);
  }

  /** Overwrites the file with zeros from `begin` on, in the cache and on disk. */
  blank(begin: number): void {
    const { size } = this;
    this.truncate(begin);
    this.#size = size;
    this.#durableSize = size;
  }

  /**
   * Ends a sync, and writes to the disk each of its sectors for which `reachesDisk` returns true. Either way
   * the sector counts as synced, unless it was changed while the sync was in progress.
   */
  #endSync(captured: Captured, reachesDisk: () => boolean): void {
    const { number, sectors, overwritten } = captured;
    this.#syncs = this.#syncs.filter((other) => other !== captured);
    for (const sector of sectors) {
      // Skip a sector that a later sync has already written, so that old contents do not replace newer ones.
      if (this.#durableSync.get(sector) > number) continue;
      const contents = overwritten.size > 0 ? overwritten.get(sector) : undefined;
      if (reachesDisk()) {
        this.#durableSync.set(sector, number);
        this.#putDurable(sector, contents);
      }
      if (this.#older.size > 0) this.#older.delete(sector);
      if (contents === undefined || this.#isCached(sector, contents)) this.#isDirty.set(sector, 0);
      else if (!this.#isDirty.get(sector)) this.#markDirty(sector);
    }
    this.#dirty = this.#dirty.filter((sector) => this.#isDirty.get(sector));
  }

  #markDirty(sector: number): void {
    this.#isDirty.set(sector, 1);
    this.#dirty.push(sector);
  }

  /** Copies a sector before a change, for the syncs in progress, which must write the old contents. */
  #keepForSyncs(sector: number): void {
    for (const { overwritten } of this.#syncs) {
      if (!overwritten.has(sector)) overwritten.set(sector, this.#copyOf(sector));
    }
  }

  /** Copies an unsynced sector before a change, because a power cut may leave these contents. */
  #keepOlder(sector: number): void {
    const older = this.#older.get(sector) ?? [];
    older.push(this.#copyOf(sector));
    this.#older.set(sector, older);
  }

  /** Writes a sector to the disk: `contents`, or else what the cache has. */
  #putDurable(sector: number, contents: Uint8Array | undefined): void {
    const begin = sector * SECTOR_BYTES;
    if (contents === undefined) this.#durable.copyFrom(this.#cache, begin, begin + SECTOR_BYTES);
    else this.#durable.write(contents, begin);
  }

  #copyOf(sector: number): Uint8Array {
    return this.#cache.slice(sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES);
  }

  #isCached(sector: number, contents: Uint8Array): boolean {
    return contents.every((byte, index) => this.#cache.at(sector * SECTOR_BYTES + index) === byte);
  }
}
