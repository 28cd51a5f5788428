/**
 * Decides how many scans a replica coordinates at a time. Each holds a page of every peer in memory, and a page may have a
 * few bytes or the largest value. So a scan reserves what it expects, and tells the peers. A peer with a larger page sends
 * none, and the scan starts again with room for any page.
 * @module
 */
import { assert } from "../../base/assert.ts";
import { READ_BYTES_IN_FLIGHT_MAX, SCAN_COUNT_MAX, SCANS_MAX } from "../../protocol/limits.ts";
import { type PageBounds, pageBounds, type StoredEntry } from "../core/pages.ts";

/** Every scan gets this much beyond what it expects. */
const SPARE_BYTES = 16 * 1024;

/** The approximate memory of a decoded version, without its texts. */
const VERSION_BYTES = 100;

/** The room suffices for the pages of this many peers. A scan that asks more of them reserves more. */
const USUAL_PEERS = 3;

/** A scan starts only with this many times its usual duration left. */
const TIME_FACTOR = 2;

/** The weight of a slower scan in the usual duration. A faster one sets it, so that one stall refuses nothing. */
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

  /** Returns the bytes to release, and the limit for the page of each peer, unless any page fits. */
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

  /** Whether a scan cannot finish in this time, if it must wait until this many running scans have ended. */
  isTooLate(leftMs: number, endCount: number): boolean {
    return !this.hasRoom && leftMs <= (endCount / this.#count + TIME_FACTOR) * (this.#usualMs ?? 0);
  }
}

/** The size of a full page without siblings, as `bytesOfPage` counts it. */
export function bytesOfFullPage({ countMax, bytesMax }: PageBounds): number {
  return bytesMax + VERSION_BYTES * countMax;
}

/** The memory of a page, as both sides count it. Wire format. */
export function bytesOfPage(entries: readonly StoredEntry[]): number {
  let bytes = 0;
  for (const { key, versions } of entries) {
    bytes += key.length;
    for (const { value = "", origin } of versions) bytes += VERSION_BYTES + value.length + origin.length;
  }
  return bytes;
}
