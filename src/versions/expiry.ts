/** Treats versions whose values have expired as deletes. @module */
import { decodeOutline, hasValue, mayExpire } from "./record.ts";
import type { Held } from "./resolve.ts";
import type { Version } from "./version.ts";

/**
 * Returns the wall-clock time that decides whether values have expired. The time is read on demand. Why: most
 * versions never expire, so the time is rarely needed.
 */
export type WallClock = () => number;

/** Whether a version has a value that has expired at this time. */
export function hasExpiredValue({ value, expires }: Version, nowMs: number): boolean {
  return value !== undefined && expires !== undefined && expires <= nowMs;
}

/**
 * Returns the version without its value. A replica that receives both forms keeps the one without a value.
 */
export function asDelete({ value: _, ...version }: Version): Version {
  return version;
}

/** Replaces each expired version with a delete. Returns `held` itself if no version has expired. */
export function withoutExpired(held: Held, clock: WallClock): Held {
  for (let i = 0; i < held.length; i++) {
    if (held[i]!.expires === undefined) continue;
    const nowMs = clock();
    const isAnyExpired = held.some((version) => hasExpiredValue(version, nowMs));
    if (!isAnyExpired) return held;
    return held.map((version) => hasExpiredValue(version, nowMs) ? asDelete(version) : version);
  }
  return held;
}

/** Whether a stored record has a value that has not expired. */
export function hasLiveValue(record: Uint8Array | undefined, clock: WallClock): boolean {
  if (record === undefined || !hasValue(record)) return false;
  if (!mayExpire(record)) return true;
  return withoutExpired(decodeOutline(record), clock).some(({ value }) => value !== undefined);
}
