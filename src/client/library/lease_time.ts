/** Measures how much of a lease's time has passed, on a machine that may sleep and whose wall clock may step. @module */
import type { Clock } from "../clock.ts";

/** The accuracy of `Clock.uptimeMs`. */
const UPTIME_ERROR_MS = 1000;

/**
 * At most this much of a step of the wall clock is ignored. A larger step may be the only sign that a virtual machine
 * was suspended, because its uptime stands still meanwhile.
 */
const STEP_MS_MAX = 10_000;

/** What the clocks showed at one moment. */
export interface ClockReading {
  readonly nowMs: number;
  readonly wallMs: number;
  readonly uptimeMs: number | undefined;
}

export function readClocks(clock: Clock): ClockReading {
  return { nowMs: clock.nowMs(), wallMs: clock.wallMs(), uptimeMs: clock.uptimeMs?.() };
}

/**
 * The longest time that may have passed since a reading. The monotonic clock stops while the machine sleeps, so the
 * wall clock counts too, except for what the uptime shows to be a step.
 */
export function elapsedMs(clock: Clock, since: ClockReading): number {
  const monotonicMs = clock.nowMs() - since.nowMs;
  const wallMs = clock.wallMs() - since.wallMs;
  const uptimeMs = wallMs - monotonicMs > UPTIME_ERROR_MS ? clock.uptimeMs?.() : undefined;
  if (uptimeMs === undefined || since.uptimeMs === undefined) return Math.max(monotonicMs, wallMs);
  const stepMs = wallMs - (uptimeMs - since.uptimeMs + UPTIME_ERROR_MS);
  return Math.max(monotonicMs, wallMs - Math.min(Math.max(0, stepMs), STEP_MS_MAX));
}
