/** Measures how much of a lease's time has passed, on a machine that may sleep and whose wall clock may step. @module */
import type { Clock } from "../clock.ts";

/** The accuracy of `Clock.uptimeMs`. */
const UPTIME_ERROR_MS = 1000;

/**
 * At most this much of a step of the wall clock is ignored. A larger step may be the only sign that a virtual machine
 * was suspended, because its uptime stands still meanwhile.
 */
const STEP_MS_MAX = 10_000;

/** The wall clock is checked this often, and a smaller change against the monotonic clock is no jump. */
const POLL_MS = 500;
const JUMP_MS_MIN = 10;

/** What the clocks showed at one moment. */
export interface ClockReading {
  readonly nowMs: number;
  readonly wallMs: number;
  readonly uptimeMs: number | undefined;
}

export function readClocks(clock: Clock): ClockReading {
  return { nowMs: clock.nowMs(), wallMs: clock.wallMs(), uptimeMs: clock.uptimeMs?.() };
}

/** The reading that the clocks gave `ms` later, unless the machine slept meanwhile. */
export function readingAfter({ nowMs, wallMs, uptimeMs }: ClockReading, ms: number): ClockReading {
  return {
    nowMs: nowMs + ms,
    wallMs: wallMs + ms,
    uptimeMs: uptimeMs === undefined ? undefined : uptimeMs + ms,
  };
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

/**
 * Timers that also run when the wall clock has jumped. Ordinary timers would not do, because they stop while the machine
 * sleeps. All leases of a client share one poll of the wall clock, because thousands of polls would keep it busy.
 */
export class LeaseTimers {
  readonly #clock: Clock;
  readonly #runs = new Set<() => void>();
  /** The wall clock minus the monotonic clock, at the last jump or when the polls began. */
  #offsetMs = 0;
  #stopPolling: () => void = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `run` once, after `ms` or after a jump. Returns a function that cancels that. */
  after(ms: number, run: () => void): () => void {
    const cancel = (): void => {
      stopTimer();
      if (this.#runs.delete(fire) && this.#runs.size === 0) this.#stopPolling();
    };
    const fire = (): void => {
      cancel();
      run();
    };
    const stopTimer = this.#clock.after(ms, fire);
    if (this.#runs.size === 0) {
      this.#offsetMs = this.#clock.wallMs() - this.#clock.nowMs();
      this.#pollLater();
    }
    this.#runs.add(fire);
    return cancel;
  }

  #pollLater(): void {
    this.#stopPolling = this.#clock.after(POLL_MS, () => {
      this.#pollLater();
      const offsetMs = this.#clock.wallMs() - this.#clock.nowMs();
      if (Math.abs(offsetMs - this.#offsetMs) < JUMP_MS_MIN) return;
      this.#offsetMs = offsetMs;
      for (const fire of [...this.#runs]) if (this.#runs.has(fire)) fire();
    });
  }
}
