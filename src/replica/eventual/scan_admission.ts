/**
 * Limits the scans that a replica coordinates at a time, by the memory that they need.
 *
 * A scan keeps one page from every peer in memory, and a page may be as small as a few bytes or as large as
 * the largest value. So a scan reserves the size that it expects, and sends this size to the peers as a
 * limit. A peer whose page exceeds the limit sends no entries. The scan then starts again, and reserves
 * enough for the largest possible page.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { READ_BYTES_IN_FLIGHT_MAX, SCAN_COUNT_MAX, SCANS_MAX } from "../../protocol/limits.ts";
import { type PageBounds, pageBounds, type StoredEntry } from "../core/pages.ts";

/** The margin that every scan reserves on top of the page size that it expects. */
const SPARE_BYTES = 16 * 1024;

/** The approximate memory of a decoded version, without its value and origin. */
const VERSION_BYTES = 100;

/**
 * One reservation covers the pages of this many peers. A scan that asks more peers reserves proportionally
 * more.
 */
const USUAL_PEERS = 3;

/**
 * A scan that has to wait is refused unless, when it starts, the time left until its deadline will exceed the usual
 * duration of a scan by this factor.
 */
const TIME_FACTOR = 2;

/**
 * The weight with which a slower scan raises the moving average `#usualMs`. A faster scan replaces the
 * average at once, so that a single stall does not cause later scans to be refused.
 */
const WEIGHT = 1 / 8;

export class ScanAdmission {
  readonly #pageBytesMax: number;
  readonly #bytesMax: number;
  #bytes = 0;
  #count = 0;
  #usualMs: number | undefined;

  constructor(valueBytesMax: number) {
    this.#pageBytesMax = Math.max(
      valueBytesMax,
      pageBounds({ limit: SCAN_COUNT_MAX }, valueBytesMax).bytesMax,
    );
    const count = Math.max(1, Math.min(SCANS_MAX, Math.floor(READ_BYTES_IN_FLIGHT_MAX / valueBytesMax)));
    this.#bytesMax = count * this.#pageBytesMax;
  }

  get hasRoom(): boolean {
    return this.#bytes < this.#bytesMax;
  }

  /**
   * Reserves memory for a scan. Returns the reserved `bytes`, to be passed to `release`, and the size `limit`
   * for each peer's page. `limit` is undefined if the reservation is enough for the largest possible page.
   */
  reserve(
    expectedBytes: number,
    peerCount: number,
  ): { readonly bytes: number; readonly limit: number | undefined } {
    const limit = expectedBytes + SPARE_BYTES;
    const bytes = Math.min(this.#pageBytesMax, Math.ceil(limit * Math.max(1, peerCount / USUAL_PEERS)));
    this.#bytes += bytes;
    this.#count++;
    return { bytes, limit: bytes < this.#pageBytesMax ? limit : undefined };
  }

  release(bytes: number): void {
    this.#bytes -= bytes;
    this.#count--;
    assert(
      this.#count > 0 ? this.#bytes > 0 : this.#bytes === 0,
      "a scan has released more room than it had",
    );
  }

  onAnswered(tookMs: number): void {
    const usualMs = this.#usualMs ?? tookMs;
    this.#usualMs = Math.min(tookMs, usualMs + WEIGHT * (tookMs - usualMs));
  }

  /**
   * Whether a scan that has `leftMs` until its deadline would probably time out, given that it can start only
   * after `endCount` other scans have ended. Always false while there is room to start a scan.
   */
  isTooLate(leftMs: number, endCount: number): boolean {
    return !this.hasRoom && leftMs <= (endCount / this.#count + TIME_FACTOR) * (this.#usualMs ?? 0);
  }
}

/** The size of a full page without siblings, as `bytesOfPage` counts it. */
export function bytesOfFullPage({ countMax, bytesMax }: PageBounds): number {
  return bytesMax + VERSION_BYTES * countMax;
}

/**
 * The approximate memory that a page takes. The coordinator and its peers must compute the same size, so the
 * formula is part of the wire format.
 */
export function bytesOfPage(entries: readonly StoredEntry[]): number {
  let bytes = 0;
  for (const { key, versions } of entries) {
    bytes += key.length;
    for (const { value = "", origin } of versions) bytes += VERSION_BYTES + value.length + origin.length;
  }
  return bytes;
}
