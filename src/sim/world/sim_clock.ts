/**
 * The monotonic clock and the wall clock of a simulated machine. Both clocks run at the machine's own rate. The
 * wall clock can be set, and the monotonic clock stands still while the machine sleeps.
 * @module
 */
import type { Now } from "../../ports.ts";

/** The time of a correct wall clock at the start of every run. */
export const SIM_EPOCH_MS = 1_750_000_000_000;

/** The clocks of one machine. */
export class SimClock {
  readonly #driftPpm: number;
  #skewMs: number;
  #sleptMs = 0;
  /** The value at which the monotonic clock is frozen while the machine sleeps; undefined while it is awake. */
  #stoppedMs: number | undefined;
  /** Invariant: the minimum and maximum of all skews sampled so far. */
  #leastMs: number;
  #greatestMs: number;

  constructor({ skewMs, driftPpm }: { readonly skewMs: number; readonly driftPpm: number }) {
    this.#driftPpm = driftPpm;
    this.#skewMs = skewMs;
    this.#leastMs = skewMs;
    this.#greatestMs = skewMs;
  }

  /** The readings of both clocks at the true time `trueMs`. */
  now(trueMs: number): Now {
    const passedMs = trueMs + trueMs * this.#driftPpm / 1_000_000;
    return {
      monotonicMs: this.#stoppedMs ?? passedMs - this.#sleptMs,
      wallMs: Math.floor(SIM_EPOCH_MS + passedMs + this.#skewMs),
    };
  }

  sleep(trueMs: number): void {
    this.#stoppedMs = this.now(trueMs).monotonicMs;
  }

  /** Ends a sleep, if there is one. */
  wake(trueMs: number): void {
    const stoppedMs = this.#stoppedMs;
    if (stoppedMs === undefined) return;
    this.#stoppedMs = undefined;
    this.#sleptMs += this.now(trueMs).monotonicMs - stoppedMs;
  }

  /** Sets the wall clock to `skewMs` ahead of true time. */
  set(trueMs: number, skewMs: number): void {
    this.#note(trueMs);
    this.#skewMs = skewMs - trueMs * this.#driftPpm / 1_000_000;
    this.#note(trueMs);
  }

  /** The minimum and maximum skew up to the true time `trueMs`. */
  bounds(trueMs: number): { readonly leastMs: number; readonly greatestMs: number } {
    this.#note(trueMs);
    return { leastMs: this.#leastMs, greatestMs: this.#greatestMs };
  }

  #note(trueMs: number): void {
    const offMs = this.#skewMs + trueMs * this.#driftPpm / 1_000_000;
    this.#leastMs = Math.min(this.#leastMs, offMs);
    this.#greatestMs = Math.max(this.#greatestMs, offMs);
  }
}
