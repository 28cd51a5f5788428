/** The contents of a simulated file, in the page cache and on disk. @module */
import type { Random } from "../../base/random.ts";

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

/**
 * The sectors that a sync writes, with their contents when the sync started. The contents are undefined for a
 * sector that has not changed since. Why: few sectors change, so most sectors need not be copied and
 * compared.
 */
export interface Captured {
  /** The sequence number of the sync, so that a sync that completes late does not overwrite newer data. */
  readonly number: number;
  readonly size: number;
  readonly sectors: Map<number, Uint8Array<ArrayBuffer> | undefined>;
}

/** The contents of one file. */
export class SimInode {
  #cache: Uint8Array<ArrayBuffer> = new Uint8Array();
  #size = 0;
  #durable: Uint8Array<ArrayBuffer> = new Uint8Array();
  #durableSize = 0;
  /** Unsynced sectors, each with its earlier contents since the last sync. */
  readonly #dirty = new Map<number, Uint8Array<ArrayBuffer>[]>();
  #captureCount = 0;
  /** The syncs in progress. */
  #syncs: Captured[] = [];
  /** For each sector, the number of the last sync that wrote it to disk. */
  readonly #durableSync = new Map<number, number>();
  #settledCount = 0;
  /** For each sector, the count of completed syncs when the sector was last synced. */
  readonly #settledAt = new Map<number, number>();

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
    buffer.set(this.#cache.subarray(offset, offset + count));
    return count;
  }

  /** Whether all sectors of [begin, end) are unsynced. */
  isDirty(begin: number, end: number): boolean {
    for (let sector = Math.floor(begin / SECTOR_BYTES); sector * SECTOR_BYTES < end; sector++) {
      if (!this.#dirty.has(sector)) return false;
    }
    return true;
  }

  /** The cached byte at an offset. */
  byteAt(offset: number): number {
    return this.#cache[offset]!;
  }

  /**
   * Sectors that were synced several syncs ago and not written since. Why: WAL recovery can tell that a sync
   * completed only from later data, so damage to the last frames looks like an incomplete write. In a file
   * that was synced only once, all synced sectors count as old.
   */
  oldSectors(): number[] {
    const settled = [...this.#settledAt].filter(([sector]) => !this.#dirty.has(sector));
    if (this.#settledCount === 1) return settled.map(([sector]) => sector);
    return settled.filter(([, at]) => at <= this.#settledCount - OLD_SYNCS).map(([sector]) => sector);
  }

  /** Writes to the cache. */
  write(bytes: Uint8Array, offset: number): void {
    const end = offset + bytes.length;
    this.#cache = grown(this.#cache, end);
    for (let sector = Math.floor(offset / SECTOR_BYTES); sector * SECTOR_BYTES < end; sector++) {
      const kept = this.#keep(sector);
      const older = this.#dirty.get(sector);
      if (older) older.push(kept ?? sectorOf(this.#cache, sector));
      else this.#dirty.set(sector, []);
    }
    this.#cache.set(bytes, offset);
    this.#size = Math.max(this.#size, end);
  }

  /** Starts a sync: captures the unsynced sectors. */
  capture(): Captured {
    const sectors = new Map<number, undefined>();
    for (const sector of this.#dirty.keys()) sectors.set(sector, undefined);
    const captured = { number: ++this.#captureCount, size: this.#size, sectors };
    this.#syncs.push(captured);
    return captured;
  }

  /** Completes a sync. */
  settle(captured: Captured): void {
    this.#syncs = this.#syncs.filter((other) => other !== captured);
    this.#durableSize = Math.max(this.#durableSize, captured.size);
    this.#durable = grown(this.#durable, captured.size);
    this.#settledCount++;
    for (const [sector, bytes] of captured.sectors) {
      this.#settledAt.set(sector, this.#settledCount);
      if (this.#isReplaced(sector, captured)) continue;
      this.#bring(sector, bytes, captured);
      this.#clean(sector, bytes);
    }
  }

  /** Fails a sync: any part of the data may be on disk, and the cache marks all of it as clean. */
  failSync(captured: Captured, random: Random): void {
    this.#syncs = this.#syncs.filter((other) => other !== captured);
    for (const [sector, bytes] of captured.sectors) {
      if (this.#isReplaced(sector, captured)) continue;
      if (random.chance(500)) this.#bring(sector, bytes, captured);
      this.#clean(sector, bytes);
    }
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
    for (const [sector, older] of this.#dirty) {
      if (!random.chance(keptPerMille)) continue;
      this.#putDurable(sector, older[random.below(older.length + 1)] ?? sectorOf(this.#cache, sector));
    }
    this.#dirty.clear();
    this.#syncs = [];
    this.#durable = grown(this.#durable, size);
    // Data past the end of the file must not reappear when the file grows.
    this.#durable.fill(0, size);
    this.#durableSize = size;
    this.#cache = this.#durable.slice();
    this.#size = size;
  }

  /** Flips one bit, in the cache and on disk. */
  flipBit(offset: number, bit: number): void {
    this.#keep(Math.floor(offset / SECTOR_BYTES));
    this.#cache[offset]! ^= 1 << bit;
    if (offset < this.#durable.length) this.#durable[offset]! ^= 1 << bit;
  }

  /** Truncates the file, in the cache and on disk. */
  truncate(bytes: number): void {
    for (const { sectors } of this.#syncs) for (const sector of sectors.keys()) this.#keep(sector);
    this.#size = Math.min(this.#size, bytes);
    this.#durableSize = Math.min(this.#durableSize, bytes);
    this.#cache.fill(0, this.#size);
    this.#durable.fill(0, this.#durableSize);
  }

  /** Overwrites the file with zeros from `begin` on, in the cache and on disk. */
  blank(begin: number): void {
    const { size } = this;
    this.truncate(begin);
    this.#size = size;
    this.#durableSize = size;
  }

  /** Whether a later sync has already written this sector to disk. */
  #isReplaced(sector: number, { number }: Captured): boolean {
    return (this.#durableSync.get(sector) ?? 0) > number;
  }

  #bring(sector: number, bytes: Uint8Array<ArrayBuffer> | undefined, { number }: Captured): void {
    this.#durableSync.set(sector, number);
    this.#putDurable(sector, bytes ?? sectorIn(this.#cache, sector));
  }

  /** Copies a sector before a change, for syncs in progress that must write the old contents. */
  #keep(sector: number): Uint8Array<ArrayBuffer> | undefined {
    let kept: Uint8Array<ArrayBuffer> | undefined;
    for (const { sectors } of this.#syncs) {
      if (!sectors.has(sector) || sectors.get(sector) !== undefined) continue;
      kept ??= sectorOf(this.#cache, sector);
      sectors.set(sector, kept);
    }
    return kept;
  }

  #putDurable(sector: number, bytes: Uint8Array<ArrayBuffer>): void {
    this.#durable = grown(this.#durable, (sector + 1) * SECTOR_BYTES);
    this.#durable.set(bytes, sector * SECTOR_BYTES);
  }

  #clean(sector: number, bytes: Uint8Array<ArrayBuffer> | undefined): void {
    if (bytes === undefined || isSector(this.#cache, sector, bytes)) this.#dirty.delete(sector);
    else this.#dirty.set(sector, []);
  }
}

/** A view of one sector. */
function sectorIn(bytes: Uint8Array<ArrayBuffer>, sector: number): Uint8Array<ArrayBuffer> {
  return bytes.subarray(sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES);
}

/** A copy of one sector. */
function sectorOf(bytes: Uint8Array<ArrayBuffer>, sector: number): Uint8Array<ArrayBuffer> {
  return bytes.slice(sector * SECTOR_BYTES, (sector + 1) * SECTOR_BYTES);
}

function isSector(bytes: Uint8Array, sector: number, expected: Uint8Array): boolean {
  const begin = sector * SECTOR_BYTES;
  for (let i = 0; i < SECTOR_BYTES; i++) if (bytes[begin + i] !== expected[i]) return false;
  return true;
}

/** Grows a buffer, in whole sectors, to hold at least `length` bytes. New bytes are zero. */
function grown(bytes: Uint8Array<ArrayBuffer>, length: number): Uint8Array<ArrayBuffer> {
  if (length <= bytes.length) return bytes;
  const whole = Math.ceil(length / SECTOR_BYTES) * SECTOR_BYTES;
  const larger = new Uint8Array(Math.max(whole, 2 * bytes.length, 8 * SECTOR_BYTES));
  larger.set(bytes);
  return larger;
}
