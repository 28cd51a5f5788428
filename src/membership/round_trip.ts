/**
 * Measures the round-trip time to a peer with the ordinary heartbeats, as RTCP does. Each heartbeat has its
 * sender's time. It also echoes the last time received from the other side, plus how long ago that time was
 * received. Subtracting the echo from the local time gives the round trip, so the two clocks need not agree.
 * @module
 */

/** The round-trip time is the minimum of this many samples, so that one pause of a process does not distort it. */
const TRIPS = 3;

/** The round-trip time to one peer. Times are monotonic milliseconds. */
export class RoundTrip {
  /** The peer's clock in its last heartbeat, minus the time at which that arrived. */
  #offsetMs: number | undefined;
  readonly #tripsMs: number[] = [];

  get ms(): number | undefined {
    return this.#tripsMs.length === 0 ? undefined : rounded(Math.min(...this.#tripsMs));
  }

  get lastMs(): number | undefined {
    return this.#tripsMs.at(-1);
  }

  /** Whether the last trip took more than twice as long as those before it. */
  get hasJumped(): boolean {
    return this.#tripsMs.length > 1 && this.lastMs! > 2 * Math.max(...this.#tripsMs.slice(0, -1));
  }

  tell(nowMs: number): readonly number[] {
    return (this.#offsetMs === undefined ? [nowMs] : [nowMs, nowMs + this.#offsetMs]).map(rounded);
  }

  hear([sentMs, returnedMs]: readonly number[], nowMs: number): void {
    this.#offsetMs = sentMs === undefined ? undefined : sentMs - nowMs;
    // Ignore an echo that lies in the future: it refers to this process's monotonic clock before a restart.
    if (returnedMs === undefined || returnedMs > nowMs + 1) return;
    if (this.#tripsMs.push(Math.max(0, nowMs - returnedMs)) > TRIPS) this.#tripsMs.shift();
  }
}

function rounded(ms: number): number {
  return Math.round(100 * ms) / 100;
}
