/** Versions as clients see them. @module */
import { wallMsOf } from "../versions/stamp.ts";

/** Describes a version by its stamp, origin and wall-clock time, and its expiry time, if any. */
export function versionName(
  { stamp, origin, expires }: { readonly stamp: number; readonly origin: string; readonly expires?: number },
): VersionName {
  const name = { stamp, origin, wall_ms: wallMsOf(stamp) };
  return expires === undefined ? name : { ...name, expires_ms: expires };
}

/**
 * Identifies a write by its `stamp`, which is its time on a hybrid logical clock, and its `origin`, which names the
 * replica that gave it the stamp.
 */
export interface VersionName {
  readonly stamp: number;
  readonly origin: string;
  /** The time of the stamp, which may be ahead of the writer's wall clock. */
  readonly wall_ms: number;
  /** The wall-clock time at which the value expires or has expired; absent if the value never expires. */
  readonly expires_ms?: number;
}
