/**
 * Measures the round trip to a peer with the heartbeats that go there anyway, as RTCP does. Each has its sender's
 * time, and returns the other side's last time plus how long the sender has kept it. The clocks need not agree.
 * @module
 */

/** The shortest of this many trips counts, so that one pause of a process does not. */
const TRIPS = 3;

/** Times are monotonic milliseconds. */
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
    // A time in the future is from before a restart.
    if (returnedMs === undefined || returnedMs > nowMs + 1) return;
    if (this.#tripsMs.push(Math.max(0, nowMs - returnedMs)) > TRIPS) this.#tripsMs.shift();
  }
}

function rounded(ms: number): number {
  return Math.round(100 * ms) / 100;
}
