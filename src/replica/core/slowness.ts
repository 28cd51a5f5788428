/**
 * Finds out whether this replica is much slower than the others. Each replica measures its own delays, and reports
 * them in its heartbeats. Only the comparison counts: if all are far apart, or share a busy machine, none is slow.
 * @module
 */
import type { Heartbeat } from "../../messages/heartbeat.ts";

export type Delays = NonNullable<Heartbeat["delays"]>;

/** A pause also lengthens the other two delays, so it comes first. */
export const DELAY_KINDS = ["pause", "disk", "link"] as const;
export type DelayKind = typeof DELAY_KINDS[number];

export const SLOW_MS_MIN = 50;
const SLOW_FACTOR = 4;

/** Pauses and late ticks count for this long. */
export const RECENT_MS = 1500;

/** A working replica has an event at least this often: its tick. */
const TICK_MS_MAX = 25;
const PAUSE_MS_MIN = 75;

/** A long turn is work, and no pause, if it takes up to this time for each of its events. */
const EVENT_MS_MAX = 1;

/** The time of the last write says nothing about the disk after this long. */
const WRITE_KEPT_MS = 5000;

/** Storing this much within `RECENT_MS` may fill a healthy link, or hold up a healthy process. */
const HEAVY_BYTES = 4 * 2 ** 20;

export function isMuchSlower(ms: number, otherMs: number): boolean {
  return ms >= SLOW_MS_MIN && ms > SLOW_FACTOR * otherMs;
}

/** The lower median. Of the round trips to all peers, it is the time in which a replica reaches a majority. */
export function medianOf(timesMs: readonly number[]): number {
  return timesMs.toSorted((a, b) => a - b)[(timesMs.length - 1) >> 1] ?? Infinity;
}

/** The delays of this process and its disk. Times are monotonic milliseconds. */
export class Slowness {
  #nowMs = 0;
  #eventCount = 0;
  #tickedMs = 0;
  #tickDueMs = Infinity;
  readonly #pauses: { readonly endMs: number; readonly ms: number }[] = [];
  /** The longest delay of a tick, and the bytes stored. Both fade within about `RECENT_MS`. */
  #lagMs = 0;
  #bytes = 0;
  /** One write at a time is timed. */
  #write: { readonly ticket: number; readonly beginMs: number } | undefined;
  #written = { endMs: -Infinity, ms: 0 };
  readonly #slowSinceMs = new Map<DelayKind, number>();

  /**
   * Returns the length of the pause that this event ends, or 0. A pause is a time without any event although a tick
   * is due. The events of one turn have the same time.
   */
  onEvent(nowMs: number): number {
    this.#eventCount++;
    if (nowMs === this.#nowMs) return 0;
    const ms = nowMs - Math.max(this.#nowMs + this.#eventCount * EVENT_MS_MAX, this.#tickDueMs);
    this.#eventCount = 0;
    this.#nowMs = nowMs;
    if (ms < PAUSE_MS_MIN) return 0;
    this.#pauses.push({ endMs: nowMs, ms });
    return ms;
  }

  expectTick(restMs: number): void {
    this.#tickDueMs = this.#nowMs + Math.max(0, restMs) + TICK_MS_MAX;
  }

  onWrite(ticket: number, bytes: number): void {
    this.#write ??= { ticket, beginMs: this.#nowMs };
    this.#bytes += bytes;
  }

  onStored(ticket: number): void {
    if (ticket !== this.#write?.ticket) return;
    this.#written = { endMs: this.#nowMs, ms: this.#nowMs - this.#write.beginMs };
    this.#write = undefined;
  }

  get pauseMs(): number {
    return this.#pauses.reduce((sum, { ms }) => sum + ms, 0);
  }

  get diskMs(): number | undefined {
    const lastMs = this.#nowMs - this.#written.endMs < WRITE_KEPT_MS ? this.#written.ms : undefined;
    return this.#write === undefined ? lastMs : Math.max(lastMs ?? 0, this.#nowMs - this.#write.beginMs);
  }

  /** `usualMs` returns the delay that is usual among the peers. */
  tick(own: Delays, usualMs: (kind: DelayKind) => number): void {
    const nowMs = this.#nowMs;
    const fading = Math.max(0, 1 - (nowMs - this.#tickedMs) / RECENT_MS);
    this.#lagMs = Math.max(fading * this.#lagMs, nowMs - this.#tickDueMs);
    this.#bytes *= fading;
    this.#tickedMs = nowMs;
    if (this.#tickDueMs < Infinity) this.expectTick(0);
    while (nowMs - (this.#pauses[0]?.endMs ?? nowMs) > RECENT_MS) this.#pauses.shift();
    for (const kind of DELAY_KINDS) {
      const ms = own[kind] ?? 0;
      if (!this.#isSuspect(kind, ms) || !isMuchSlower(ms, usualMs(kind))) this.#slowSinceMs.delete(kind);
      else if (!this.#slowSinceMs.has(kind)) this.#slowSinceMs.set(kind, nowMs);
    }
  }

  /** For how long this delay has been much longer than that of the peers; 0 if it is not. */
  slowForMs(kind: DelayKind): number {
    return this.#nowMs - (this.#slowSinceMs.get(kind) ?? this.#nowMs);
  }

  /** False for a delay that load explains. A leader has more work than its followers, and so would the next one. */
  #isSuspect(kind: DelayKind, ms: number): boolean {
    if (this.#bytes >= HEAVY_BYTES) return false;
    if (kind === "pause") return this.#pauses.length > 1 && ms >= RECENT_MS / 3;
    return isMuchSlower(ms, this.#lagMs);
  }
}
