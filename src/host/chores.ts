/**
 * Runs periodic tasks (chores) during the ticks of the replica. The tasks get no timers of their own, because
 * waking an idle process costs more than the tasks themselves.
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

  /**
   * Runs each chore that would be overdue by the next tick. Assumes that the time until the next tick equals
   * the time since the previous tick.
   */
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
