/**
 * Resolves conflicts by merging the versions of a key. The merge is commutative, associative and idempotent,
 * so that replicas that merge the same versions get the same bytes, in whatever order the versions arrive.
 * @module
 */
import { compareBytes } from "../base/bytes.ts";
import { encodeRecord } from "./record.ts";
import { compareVersions, descends, type Version } from "./version.ts";

/** The stored versions of one key, greatest first; empty if there are none. */
export type Versions = readonly Version[];

/** The rule for concurrent versions. */
export interface Resolution {
  /** Whether to keep all concurrent versions. If false, only the greatest is kept (the last write wins). */
  readonly siblings: boolean;
}

/** Merges two sets of versions. */
export function resolve(a: Versions, b: Versions, resolution: Resolution): Versions {
  const candidates = [...a];
  for (const version of b) {
    const index = candidates.findIndex((other) => compareVersions(version, other) === 0);
    if (index < 0) candidates.push(version);
    else candidates[index] = settleEqualDots(candidates[index]!, version);
  }
  candidates.sort((x, y) => compareVersions(y, x));
  if (!resolution.siblings) return candidates.slice(0, 1);
  return candidates.filter((version) =>
    !candidates.some((other) => other !== version && descends(other, version))
  );
}

/** The greatest version, or undefined if there is none. */
export function winner(versions: Versions): Version | undefined {
  return versions[0];
}

/**
 * Chooses between two versions with the same origin and stamp: the version whose encoding sorts last wins on
 * every replica.
 *
 * Such versions differ if one replica has removed the expired value; the version without the value sorts
 * last. They differ if a replica has replaced a provisional deadline; the later deadline sorts last. They
 * also differ if a disk lost data and the replica reused a stamp (HAZARD H6). In that case, a replica that
 * receives both usually logs an error.
 */
function settleEqualDots(a: Version, b: Version): Version {
  // Compares the values before encoding. Why: the values are almost always equal, and encoding a large value
  // is much slower.
  const isPlain = !a.seen && !b.seen && !a.deps && !b.deps && a.expires === b.expires && a.extra === b.extra;
  if (isPlain && a.value === b.value) return a;
  return compareBytes(encodeRecord([a]), encodeRecord([b])) >= 0 ? a : b;
}
