/**
 * Periodic work that runs with the ticks of the replica. Waking up costs an idle process more than such work does,
 * so the work gets no timers of its own.
 * @module
 */
import type { Repeat } from "../transport/repeat.ts";

export class Chores {
  readonly #chores = new Set<{ readonly intervalMs: number; readonly run: () => void; waitedMs: number }>();
  #tickedMs: number | undefined;

  readonly repeat: Repeat = (intervalMs, run) => {
    const chore = { intervalMs, run, waitedMs: 0 };
    this.#chores.add(chore);
    return () => this.#chores.delete(chore);
  };

  /** Runs the chores that would be overdue at the next tick, if that is as far away as the last one. */
  tick(nowMs: number): void {
    const passedMs = nowMs - (this.#tickedMs ?? nowMs);
    this.#tickedMs = nowMs;
    for (const chore of this.#chores) {
      chore.waitedMs += passedMs;
      if (chore.waitedMs + passedMs <= chore.intervalMs) continue;
      chore.waitedMs = 0;
      chore.run();
    }
  }
}
