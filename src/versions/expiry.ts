/**
 * Treats versions whose values have expired as deletes.
 *
 * A coordinator that has heard too few clocks cannot know when a TTL ends (HAZARD H34). It writes its best
 * guess as a *provisional* deadline, together with the TTL. Such a value does not expire. When the guess has
 * passed, each replica that knows the time starts the TTL again, which gives the final deadline.
 * @module
 */
import type { ByteString } from "../base/bytes.ts";
import { decodeOutline, hasValue, mayExpire, ttlField, ttlOf } from "./record.ts";
import type { Versions } from "./resolve.ts";
import type { Version } from "./version.ts";

/**
 * Returns the wall-clock time that decides whether values have expired. The time is read on demand. Why: most
 * versions never expire, so the time is rarely needed.
 */
export type WallClock = () => number;

/** Whether a version has a value that has expired at this time. */
export function hasExpiredValue(version: Version, nowMs: number): boolean {
  return isDue(version, nowMs) && !isProvisional(version);
}

/** Whether a version has a value whose deadline, final or provisional, has passed at this time. */
export function isDue({ value, expires }: Version, nowMs: number): boolean {
  return value !== undefined && expires !== undefined && expires <= nowMs;
}

/** Whether the deadline of a version is provisional. */
export function isProvisional(version: Version): boolean {
  return (ttlOf(version) ?? 0) > 0;
}

/**
 * Replaces a provisional deadline with the end of a TTL that starts at `startMs`. The `ttl` field stays, as 0.
 * The record thus keeps its length, and the later deadline wins every merge (`resolve.ts`).
 */
export function withFinalDeadline(version: Version, startMs: number): Version {
  const field = ttlField(0);
  return {
    ...version,
    expires: Math.max(startMs, version.expires!) + Math.ceil(ttlOf(version)!),
    extra: field + version.extra!.slice(field.length) as ByteString,
  };
}

/**
 * Returns the version without its value. A replica that receives both forms keeps the one without a value.
 */
export function asDelete({ value: _, ...version }: Version): Version {
  return version;
}

/** Replaces each expired version with a delete. Returns `versions` itself if no version has expired. */
export function withoutExpired(versions: Versions, clock: WallClock): Versions {
  for (let i = 0; i < versions.length; i++) {
    if (versions[i]!.expires === undefined) continue;
    const nowMs = clock();
    const isAnyExpired = versions.some((version) => hasExpiredValue(version, nowMs));
    if (!isAnyExpired) return versions;
    return versions.map((version) => hasExpiredValue(version, nowMs) ? asDelete(version) : version);
  }
  return versions;
}

/** Whether a stored record has a value that has not expired. */
export function hasLiveValue(record: Uint8Array | undefined, clock: WallClock): boolean {
  if (record === undefined || !hasValue(record)) return false;
  if (!mayExpire(record)) return true;
  return withoutExpired(decodeOutline(record), clock).some(({ value }) => value !== undefined);
}
