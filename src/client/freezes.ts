/**
 * Detects freezes of this process. A freeze is a period of more than `FREEZE_MS_MIN` in which timers could not run,
 * because the process was suspended, the machine slept, or the program blocked the event loop. Shorter delays count
 * as ordinary running time.
 * @module
 */
import type { Clock } from "./clock.ts";

export const FREEZE_MS_MIN = 300;

const TICK_MS = 100;
const REMEMBERED_MAX = 16;

const byClock = new WeakMap<Clock, Freezes>();

/** Detects the freezes on one clock. All callers of `watch` share one timer, which stops when the last has left. */
export class Freezes {
  readonly #clock: Clock;
  readonly #users = new Set<object>();
  /** The recent freezes, the oldest first. */
  #recent: readonly { readonly endMs: number; readonly ms: number }[] = [];
  #last: { readonly sinceMs: number; readonly count: number; readonly ms: number } | undefined;
  #count = 0;
  #ranMs = Infinity;
  #ranWallMs = Infinity;
  #stop = (): void => {};

  private constructor(clock: Clock) {
    this.#clock = clock;
  }

  static of(clock: Clock): Freezes {
    if (!byClock.has(clock)) byClock.set(clock, new Freezes(clock));
    return byClock.get(clock)!;
  }

  /**
   * The number of possible freezes so far. They are counted by the wall clock, which advances while the machine
   * sleeps.
   */
  count(): number {
    const wallMs = this.#clock.wallMs();
    if (wallMs - this.#ranWallMs > FREEZE_MS_MIN) this.#count++;
    this.#ranWallMs = wallMs;
    return this.#count;
  }

  /** The total length of the `count` longest freezes after `sinceMs`, by the monotonic clock. */
  longestSince(sinceMs: number, nowMs: number, count: number): number {
    this.#onRunning(nowMs);
    if ((this.#recent.at(-1)?.endMs ?? -Infinity) <= sinceMs) return 0;
    // Reuse the last result, because thousands of queued calls may ask with the same arguments in one sweep of their
    // queue.
    if (this.#last?.sinceMs === sinceMs && this.#last.count === count) return this.#last.ms;
    const lengths = this.#recent.map(({ endMs, ms }) => Math.max(0, Math.min(ms, endMs - sinceMs)));
    const ms = lengths.sort((a, b) => b - a).slice(0, count).reduce((sum, each) => sum + each);
    this.#last = { sinceMs, count, ms };
    return ms;
  }

  /** Notices freezes until the returned function is called. */
  watch(): () => void {
    const user = {};
    if (this.#users.add(user).size === 1) {
      this.#ranMs = this.#clock.nowMs();
      this.#tick();
    }
    return () => {
      if (this.#users.delete(user) && this.#users.size === 0) this.#stop();
    };
  }

  /**
   * Notes that the process is running, and records a freeze if it was last seen long ago. Queries call this too,
   * because after a freeze the program may run before the timer does.
   */
  #onRunning(nowMs: number): void {
    if (nowMs <= this.#ranMs) return;
    // Subtract one tick, because the process may have been running for that long after it was last seen.
    const ms = nowMs - this.#ranMs - TICK_MS;
    this.#ranMs = nowMs;
    if (ms <= FREEZE_MS_MIN) return;
    this.#recent = [...this.#recent.slice(1 - REMEMBERED_MAX), { endMs: nowMs, ms }];
    this.#last = undefined;
  }

  #tick(): void {
    this.count();
    this.#onRunning(this.#clock.nowMs());
    this.#stop = this.#clock.after(TICK_MS, () => this.#tick(), { isIdle: true });
  }
}
