/**
 * Treats versions whose values have expired as deletes.
 *
 * Releases up to 0.14.0 stored a *provisional* deadline, together with the TTL, if the coordinator knew too few
 * clocks to tell when the TTL ends (HAZARD H34). Such a guess may be too early, so its value does not expire. When
 * that deadline has passed, each replica that can trust its clock starts the TTL again, which gives the final deadline.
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

/** Whether a version has a value whose expiry time has passed, even if that time is only a guess (`isProvisional`). */
export function isDue({ value, expires }: Version, nowMs: number): boolean {
  return value !== undefined && expires !== undefined && expires <= nowMs;
}

/**
 * Whether a version's expiry time is only the guess of a coordinator that could not trust its clock. The value does not
 * expire until `withFinalDeadline` has replaced that guess.
 */
export function isProvisional(version: Version): boolean {
  return (ttlOf(version) ?? 0) > 0;
}

/**
 * Replaces a provisional deadline with the final one. The TTL starts again at `startMs`, or at the provisional
 * deadline if that is later.
 *
 * The `ttl` field is set to 0 instead of being removed, so that the record keeps its length. Merges compare two
 * forms of a version by their bytes (`resolve.ts`), and with equal lengths the later deadline always wins.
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
 * Returns the version without its value. A replica that receives a version both with and without its value
 * keeps the form without the value.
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
