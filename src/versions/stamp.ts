/**
 * Stamps are the timestamps of a hybrid logical clock, each stored as one safe integer (Kulkarni et al.,
 * "Logical Physical Clocks", 2014).
 * @module
 */

/** A stamp is `wallMs * 2048 + logical`. Stamps order writes; equal stamps are ordered by origin. */
export type Stamp = number;

/** Logical steps within one millisecond. */
const LOGICAL_STEPS = 2048;

/** The first stamp of a wall-clock millisecond. */
export function stampOf(wallMs: number): Stamp {
  return wallMs * LOGICAL_STEPS;
}

/** The wall-clock millisecond a stamp belongs to. */
export function wallMsOf(stamp: Stamp): number {
  return Math.floor(stamp / LOGICAL_STEPS);
}

/**
 * Stamps in untrusted input must be below this limit (the year 2105), so that a clock can always advance past
 * them.
 */
export const STAMP_MAX = Number.MAX_SAFE_INTEGER - 2 ** 48;

/** Whether an untrusted value is a valid stamp. */
export function isStamp(value: unknown): value is Stamp {
  return typeof value === "number" && Number.isSafeInteger(value) && value > 0 && value < STAMP_MAX;
}
